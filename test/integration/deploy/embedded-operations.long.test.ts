/** The programs of an operator with an embedded node, as docs/embedded.md shows them. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { silentLogger } from '#base';
import { embedRedis } from '#embedded';
import { freePort, onlyInFullRun, temporaryDirectory } from '#testing';
import { holds, open, skip } from '../support/browser.ts';
import { clientBin, run } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';

const secret = 'the-secret-of-the-application';

async function start(t: TestContext) {
  const redis = await embedRedis({ port: await freePort(), secret, http: true, drainMs: 0, logger: silentLogger });
  t.after(() => redis.stop());
  const output = async (command: string, args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await run(command, args, { env: { DCACHE_TOKEN: secret, REDISCLI_AUTH: secret } });
    assert.equal(code, 0, stderr);
    return stdout.trim();
  };
  const toNode = [clientBin, '--addr', `127.0.0.1:${redis.port}`, '--timeout', '60s'];
  return {
    redis,
    client: (...args: string[]) => output(process.execPath, [...toNode, ...args]),
    cli: (...args: string[]) => output('redis-cli', ['-p', String(redis.port), ...args]),
  };
}

test('dcache-client imports a Redis, and moves the data to another node in a snapshot', {
  skip: onlyInFullRun || noRedis,
}, async (t) => {
  const folder = temporaryDirectory('dcache-operations-');
  const source = await RedisEngine.start(1);
  t.after(() => source.stop());
  const { port, wire } = source.nodes[0]!;
  await wire.pipeline([['RPUSH', 'jobs', 'a', 'b']]);
  const [first, second] = await Promise.all([start(t), start(t)]);
  assert.match(await first.client('import', `redis://127.0.0.1:${port}`), /both sides are equal/);
  await first.client('snapshot-save', join(folder, 'all.dcache'));
  await second.client('snapshot-restore', join(folder, 'all.dcache'));
  assert.equal(await second.cli('LRANGE', 'jobs', '0', '-1'), 'a\nb');
});

test('a browser uses the web UI under a path of the application', { skip }, async (t) => {
  const { redis } = await start(t);
  const server = createServer(redis.nodeHandler('/admin/redis')).listen(0, '127.0.0.1');
  t.after(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const { page, faults } = await open(t, {});
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/admin/redis`);
  await page.fill('#token', secret);
  await page.click('#login button');
  await page.fill('#command', 'INCRBY visits 4711');
  await page.click('#console button');
  await holds(page, "/4711[^]*4711/.test(document.querySelector('#console .log').textContent)");
  assert.deepEqual(
    faults.filter((fault) => !fault.includes('401')),
    [],
  );
});

test('without HTTP, the client port tells a browser how to enable the web UI', async () => {
  await using redis = await embedRedis();
  const response = await fetch(`http://127.0.0.1:${redis.port}/-/`);
  assert.equal(response.status, 501);
  assert.match(await response.text(), /does not serve HTTP; start it with .*http/);
});
