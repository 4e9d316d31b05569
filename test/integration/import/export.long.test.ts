import assert from 'node:assert/strict';
import { after, before, type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { eventually, isFullRun, onlyInFullRun } from '#testing';
import { Cluster, clientBin, run } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';
import { Link } from './import-links.ts';
import { contentOf, fill, Importer } from './import-sources.ts';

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

async function follow(t: TestContext, url: string): Promise<Importer> {
  const exporter = new Importer(['--addr', `127.0.0.1:${cluster.nodes[1]!.rpcPort}`, url, '--follow'], {}, 'export');
  t.after(() => exporter.signal('SIGKILL'));
  await exporter.says(/all keys are copied/);
  return exporter;
}

const without = (...names: string[]): string[] => names.flatMap((name) => ['--rename-command', name, '']);
const emptySource = (): Promise<unknown> => source.pipeline().flushall().function('FLUSH').exec();
const library = "#!lua name=tools\nredis.register_function('one', function() return 1 end)";

/** Hides commands as managed services do. */
async function managed(t: TestContext, flags: readonly string[], program?: string) {
  const hidden = without('CONFIG', 'REPLICAOF', 'SLAVEOF', 'DEBUG');
  const engine = await RedisEngine.start(1, [...hidden, ...flags], program);
  const target = new Redis(engine.url).on('error', () => {});
  t.after(() => {
    target.disconnect();
    engine.stop();
  });
  return { url: engine.url, target, engine };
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
      assert.match(await exportTo(url), /^7 .*skipped: 3 keys.*HPEXPIREAT/s);
      await source.del('hash:0', 'hash:1', 'hash:2');
    }
    assert.match(
      await exportTo(url, '--replace'),
      /^0 exported \d+ keys and 1 function library.*both sides are equal/s,
    );
    assert.deepEqual(await contentOf(target), await contentOf(source));
    assert.equal(await target.call('FCALL', 'answer', 0), 42);
  }
});

test('an export changes no unsuitable target, and needs neither RESTORE nor GET', { skip: noRedis }, async (t) => {
  const { url, target } = await managed(t, ['--databases', '2', ...without('RESTORE', 'GET')]);
  await source.pipeline().flushall().select(5).set('k', 'v').select(0).xadd('stream', '1-1', 'f', 'v').exec();
  await target.set('own', 'v');
  assert.match(await exportTo(url), /^4 .*the target has 1 key; use --replace/);
  assert.match(await exportTo(url, '--replace'), /^1 .*rejected SELECT 5/);
  assert.match(await exportTo(`redis://127.0.0.1:${cluster.nodes[0]!.rpcPort}`, '--replace'), /^1 .*is a dcache node/);
  await source.swapdb(5, 1);
  assert.match(await exportTo(url, '--merge'), /^0 exported 2 keys/);
  assert.deepEqual((await target.keys('*')).sort(), ['own', 'stream']);
});

test('--replace deletes only in the databases that the export writes', { skip: noRedis }, async (t) => {
  const { url, target } = await managed(t, []);
  await emptySource();
  await source.set('k', 'v');
  await target.pipeline().set('old', 'v').function('LOAD', library).select(2).set('foreign', 'v').exec();
  for (const path of ['', '/0'])
    assert.match(await exportTo(url + path, '--replace'), /^0 .*target's keys in database 2 are left unchanged/s);
  await source.move('k', 2);
  assert.match(await exportTo(`${url}/0`, '--replace'), /^4 .*also delete 1 key in database 2/);
  assert.deepEqual([await target.keys('*'), await target.fcall('one', 0)], [['foreign'], 1]);

  await Promise.all([emptySource(), target.function('FLUSH')]);
  const exporter = await follow(t, url);
  await source.pipeline().select(2).set('foreign', 'ours').select(0).exec();
  assert.match((await exporter.end('SIGINT')).text, /now uses database 2/);
  assert.equal(await target.get('foreign'), 'v');
});

test('--replace deletes nothing if the target cannot take the data', { skip: noRedis }, async (t) => {
  await emptySource();
  await source.pipeline().xadd('s', '1-1', 'f', 'v').setrange('large', 3_000_000, 'v').function('LOAD', library).exec();
  for (const [flags, refusal] of [
    [without('XADD', 'RESTORE'), /has streams, which the target rejects/],
    [without('FUNCTION'), /has functions, which the target rejects/],
    [without('PEXPIRETIME'), /a command that the export needs.*PEXPIRETIME/],
    [['--user', 'default', 'on', 'nopass', '+@all', '~own'], /NOPERM/],
    [['--maxmemory', '2500kb'], /exceeds the target's maxmemory/],
  ] as const) {
    const { url, target } = await managed(t, flags);
    await target.set('own', 'v');
    assert.match(await exportTo(url, '--replace'), refusal);
    assert.deepEqual(await target.keys('*'), ['own']);
  }
});

test('an export needs no transactions, databases or XSETID', { skip: noRedis }, async (t) => {
  const { url, target } = await managed(
    t,
    without('MULTI', 'WATCH', 'SELECT', 'XSETID', 'RESTORE', 'FUNCTION', 'FLUSHALL'),
  );
  await emptySource();
  const streams = { whole: [], shortened: ['2-1'], emptied: ['1-1', '2-1'] };
  for (const [key, deleted] of Object.entries(streams)) {
    await source
      .pipeline()
      .xadd(key, '1-1', 'f', 'v')
      .xadd(key, '2-1', 'f', 'v')
      .xdel(key, '9-9', ...deleted)
      .exec();
    await source.pipeline().xgroup('CREATE', key, 'g', 0).xreadgroup('GROUP', 'g', 'c', 'STREAMS', key, '>').exec();
  }
  await source.xgroup('CREATE', 'unused', 'g', 0, 'MKSTREAM');
  await target.set('own', 'v');
  assert.match(await exportTo(url, '--replace'), /^0 exported 4 keys.*both sides are equal.*stream counters/s);
  for (const key of Object.keys(streams)) {
    assert.deepEqual(await target.xrange(key, '-', '+'), await source.xrange(key, '-', '+'));
    await assert.rejects(target.xadd(key, '2-1', 'f', 'v'), /equal or smaller/);
  }
});

test('large collections leave in pages, and their changes follow', { skip: onlyInFullRun || noRedis }, async (t) => {
  const { url, target } = await managed(t, []);
  await emptySource();
  const writes = source.pipeline();
  for (let at = 1; at <= 600; at++) {
    const text = String(at).padEnd(4_000, 'x');
    writes
      .rpush('list', text)
      .sadd('set', text)
      .zadd('zset', at / 7, text)
      .hset('hash', at, text)
      .xadd('stream', `${at}-1`, 'f', text);
  }
  writes.expire('set', 1_000).xgroup('CREATE', 'stream', 'group', 0);
  await writes.xreadgroup('GROUP', 'group', 'c', 'COUNT', 200, 'STREAMS', 'stream', '>').exec();
  const link = await Link.to(cluster.nodes[1]!.rpcPort);
  t.after(() => link.close());
  let requests = '';
  link.onRequest = (text) => {
    requests += text;
    return 'pass';
  };
  const exporter = new Importer(['--addr', link.address, url, '--follow'], {}, 'export');
  t.after(() => exporter.signal('SIGKILL'));
  await exporter.says(/all keys are copied/);
  await source.pipeline().lpop('list').hset('hash', 1, 'new').xack('stream', 'group', '7-1').exec();
  assert.match((await exporter.end('SIGINT')).text, /compared 5 keys: both sides are equal/);
  assert.doesNotMatch(requests, /DUMP\r\n\$\d\r\n/);
  assert.deepEqual(await contentOf(target), await contentOf(source));
});

test('an export copies all keys again after the target has restarted', { skip: noRedis }, async (t) => {
  const { url, target, engine } = await managed(t, []);
  await emptySource();
  await source.set('k', 'v');
  const exporter = await follow(t, url);
  await new Promise((resolve) => engine.nodes[0]!.child.once('close', resolve).kill('SIGKILL'));
  await engine.restart(0);
  assert.match((await exporter.end('SIGINT')).text, /both sides are equal/);
  assert.equal(await target.get('k'), 'v');
});

test('an export fills a Redis Cluster with three shards, also while a slot moves', {
  skip: onlyInFullRun || noRedis,
}, async (t) => {
  const engine = await RedisEngine.start(3, [], process.env['NEW_REDIS_SERVER']);
  const shards = engine.nodes.slice(0, 3).map(({ port }) => new Redis(port, '127.0.0.1'));
  t.after(() => {
    for (const shard of shards) shard.disconnect();
    engine.stop();
  });
  // The endpoint of a managed cluster can lead to a replica.
  const url = `redis://127.0.0.1:${engine.nodes[4]!.port}`;
  await emptySource();
  await fill(source);
  await source.del('hash:0', 'hash:1', 'hash:2');
  assert.match(await exportTo(url), /^1 .*rejected SELECT 15.*SWAPDB/);
  await source.pipeline().select(15).flushdb().select(0).exec();
  const exporter = await follow(t, url);

  const [from, , to] = shards as [Redis, Redis, Redis];
  const slot = await from.cluster('KEYSLOT', 'b');
  const toId = await to.cluster('MYID');
  await to.cluster('SETSLOT', slot, 'IMPORTING', await from.cluster('MYID'));
  await from.cluster('SETSLOT', slot, 'MIGRATING', toId);
  await source.rpush('{b}asked', 1, 2);
  await eventually('the key has followed ASK', async () => (await to.cluster('COUNTKEYSINSLOT', slot)) === 1);
  for (const shard of shards.toReversed()) await shard.cluster('SETSLOT', slot, 'NODE', toId);
  await source.rpush('{b}moved', 1, 2);
  assert.match((await exporter.end('SIGINT')).text, /both sides are equal/);

  await to.set('{b}old', 'v');
  assert.match(await exportTo(url), /^4 /);
  assert.match(await exportTo(url, '--replace'), /^0 .*both sides are equal/s);
  const keys = await Promise.all(shards.map((shard) => shard.keys('*')));
  assert.deepEqual(keys.flat().sort(), (await source.keys('*')).sort());
  assert.deepEqual(await to.lrange('{b}asked', 0, -1), ['1', '2']);
  for (const shard of shards) assert.equal(await shard.fcall('answer', 0), 42);
});
