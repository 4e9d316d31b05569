import assert from 'node:assert/strict';
import { after, before, type TestContext, test } from 'node:test';
import { isFullRun } from '@dcache/testing';
import { Redis } from 'ioredis';
import { Cluster, clientBin, run } from '../support/harness.js';
import { noRedis, RedisEngine } from '../support/redis-engine.js';
import { contentOf, fill } from './import-sources.js';

let cluster: Cluster;
let source: Redis;

before(async () => {
  if (noRedis) return;
  cluster = await Cluster.start(2, ['--resp']);
  source = new Redis(cluster.nodes[0]!.rpcPort, '127.0.0.1');
});
after(async () => {
  source?.disconnect();
  await cluster?.destroy();
});

async function exportTo(url: string, ...flags: string[]): Promise<string> {
  // Through a follower, as for a one-off command beside the application.
  const args = [clientBin, '--addr', `127.0.0.1:${cluster.nodes[1]!.rpcPort}`, 'export', url, ...flags];
  const { code, stdout, stderr } = await run(process.execPath, args);
  return `${code} ${stdout}${stderr}`;
}

/** Hides commands as managed services do. */
async function managed(t: TestContext, flags: readonly string[], program?: string) {
  const hidden = ['CONFIG', 'REPLICAOF', 'SLAVEOF', 'DEBUG'].flatMap((name) => ['--rename-command', name, '']);
  const engine = await RedisEngine.start(1, [...hidden, ...flags], program);
  const target = new Redis(engine.url);
  t.after(() => {
    target.disconnect();
    engine.stop();
  });
  return { url: engine.url, target };
}

test('an export copies all types, times, groups, functions and databases', { skip: noRedis }, async (t) => {
  await fill(source);
  await source.xgroup('CREATE', 'ambiguous', 'group', '0', 'MKSTREAM');
  await source.xadd('ambiguous', '*', 'field', 'x'.repeat(16_378));
  const programs = [process.env['NEW_REDIS_SERVER'], process.env['VALKEY_SERVER'], 'redis-server'].filter(Boolean);
  for (const program of isFullRun ? programs : programs.slice(0, 1)) {
    const { url, target } = await managed(t, [], program);
    const [hasFieldTimes] = (await target.command('INFO', 'HPEXPIREAT')) as unknown[];
    if (!hasFieldTimes) {
      assert.match(await exportTo(url), /^7 .*left out: 3 keys.*HPEXPIREAT/s);
      await source.del('hash:0', 'hash:1', 'hash:2');
    }
    assert.match(await exportTo(url, '--replace'), /^0 exported \d+ keys and 1 library.*both sides are equal/s);
    assert.deepEqual(await contentOf(target), await contentOf(source));
    assert.equal(await target.call('FCALL', 'answer', 0), 42);
  }
});

test('an export changes no unsuitable target, and needs no RESTORE', { skip: noRedis }, async (t) => {
  const { url, target } = await managed(t, ['--databases', '2', '--rename-command', 'RESTORE', '']);
  await source.pipeline().flushall().select(5).set('k', 'v').select(0).xadd('stream', '1-1', 'f', 'v').exec();
  await target.set('own', 'v');
  assert.match(await exportTo(url), /^4 .*the target has 1 key: --replace/);
  assert.match(await exportTo(url, '--replace'), /^1 .*refuses SELECT 5/);
  assert.match(
    await exportTo(`redis://127.0.0.1:${cluster.nodes[0]!.rpcPort}`, '--replace'),
    /^1 .*is a node of dcache/,
  );
  await source.swapdb(5, 1);
  assert.match(await exportTo(url, '--merge'), /^0 exported 2 keys/);
  assert.deepEqual((await target.keys('*')).sort(), ['own', 'stream']);
});
