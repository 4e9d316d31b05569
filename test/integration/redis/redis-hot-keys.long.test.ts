/** OBJECT FREQ, and `redis-cli --hotkeys`, which uses it. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { Client } from '#client';
import { eventually, onlyInFullRun } from '#testing';
import { Node, ofCluster } from '../support/harness.ts';
import { noRedis } from '../support/redis-engine.ts';

async function start(t: TestContext, ...flags: string[]): Promise<{ port: number; redis: Redis }> {
  const node = (await Node.create('n1', ['--grpc', '--resp', ...flags])).start('--bootstrap');
  t.after(() => node.kill());
  await eventually('it is ready', async () => (await node.status()).isReady);
  const redis = new Redis(node.rpcPort).on('error', () => {});
  t.after(() => redis.disconnect());
  return { port: node.rpcPort, redis };
}

test('redis-cli --hotkeys lists the keys by their uses, in all protocols', {
  ...ofCluster,
  skip: noRedis,
}, async (t) => {
  const { port, redis } = await start(t);
  const client = new Client({ address: [`127.0.0.1:${port}`] });
  t.after(() => client.close());
  const uses: Readonly<Record<string, (key: string) => Promise<unknown>>> = {
    get: (key) => redis.get(key),
    set: (key) => redis.set(key, 1),
    incr: (key) => redis.incr(key),
    mget: (key) => redis.mget('missing', key),
    multi: (key) => redis.multi().strlen(key).exec(),
    script: (key) => redis.eval("return redis.call('GET', KEYS[1])", 1, key),
    http: async (key) => (await fetch(`http://127.0.0.1:${port}/${key}`)).text(),
    grpc: (key) => client.get(key),
  };
  const keys = Object.keys(uses);
  await redis.mset(...[...keys, ...Array.from({ length: 1_000 }, (_, at) => `cold ${at}`)].flatMap((key) => [key, 1]));
  await assert.rejects(redis.object('FREQ', 'get'), /LFU maxmemory policy is not selected/);
  await redis.config('SET', 'maxmemory-policy', 'allkeys-lfu');
  assert.match(await redis.info('memory'), /maxmemory_policy:allkeys-lfu/);
  for (const [at, key] of keys.entries()) for (let left = 20 - at; left > 0; left--) await uses[key]!(key);
  await redis.pipeline().select(1).set('get', 1).get('get').select(0).ttl('get').type('get').exec();

  const { stdout } = spawnSync('redis-cli', ['-p', `${port}`, '--hotkeys'], { encoding: 'utf8' });
  assert.deepEqual(
    [...stdout.matchAll(/^hot key found with counter: (\d+)\tkeyname: "?(\w+)/gm)].map(([, count, key]) => [
      key,
      count,
    ]),
    keys.map((key, at) => [key, `${20 - at}`]),
  );
  await redis.select(1);
  assert.equal(await redis.object('FREQ', 'get'), 2);
  await redis.config('SET', 'maxmemory-policy', 'allkeys-lru');
  await assert.rejects(redis.object('FREQ', 'get'), /not tracked/);
});

test('a cache without eviction counts, and its policy stays noeviction', {
  skip: onlyInFullRun || ofCluster.skip,
}, async (t) => {
  const { redis } = await start(t, '--eviction', 'none');
  await redis.config('SET', 'track-key-frequency', 'yes');
  await redis.rpush('queue', 'job');
  assert.equal(await redis.object('FREQ', 'queue'), 1);
  assert.deepEqual(await redis.config('GET', 'maxmemory-policy'), ['maxmemory-policy', 'noeviction']);
});
