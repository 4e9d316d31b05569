import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, describe, type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { type Cache, type CacheError, type CacheOptions, createCache } from '#bcache';
import { redisBus } from '#bcache/redis';
import { eventually, until } from '#testing';
import { http, Node } from '../support/harness.ts';

const helper = (name: string) => import(new URL(`test/${name}.ts`, import.meta.resolve('#bcache')).href);
const { testBus } = await helper('bus-suite');
const { RedisServer, skipRedis } = await helper('redis');

const clients = {
  ioredis: (port: number, db = 0) => new Redis(`redis://127.0.0.1:${port}/${db}`, { lazyConnect: true }),
  'node-redis': (port: number, db = 0) => createClient({ url: `redis://127.0.0.1:${port}/${db}` }),
};

const node = (await Node.create('bus')).start('--bootstrap', '--resp');
const redis = skipRedis ? undefined : await RedisServer.create();
after(() => Promise.all([node.stop(), redis?.remove()]));
await eventually('dcache is ready', async () => (await http(node.rpcPort, 'GET', '/-/ready')).status === 200);

test('redisBus rejects clients and options that it cannot support', async () => {
  for (const client of [undefined, 'redis://', {}])
    assert.throws(() => redisBus(client as never), { code: 'bad-argument' });
  const bus = redisBus(clients.ioredis(node.rpcPort));
  await assert.rejects(createCache({ bus, keyring: [randomBytes(32).toString('base64')] }), /keyring and bus/);
  await (await createCache({ bus })).close();
  await assert.rejects(createCache({ bus }), /once for each cache/);
});

for (const [name, connect] of Object.entries(clients)) {
  testBus(`${name} on dcache`, async () => async () => redisBus(connect(node.rpcPort)));

  const start = async (context: TestContext, options: CacheOptions = {}): Promise<Cache> => {
    const cache = await createCache({ cluster: 'shop', bus: redisBus(connect(redis.port)), ...options });
    context.after(() => cache.close());
    await cache.on('error', () => {}).ready();
    return cache;
  };

  describe(`${name} on Redis`, { skip: skipRedis }, () => {
    testBus(name, async () => async () => redisBus(connect(redis.port)));

    test('clusters stay apart, and invalid messages are counted', async (context) => {
      const a = (await start(context)).set('k', 1);
      const other = await start(context, { cluster: 'shop:all' });
      for (const message of ['', 'text', '\x01\x04short']) await redis.ask('PUBLISH', 'bcache:shop:all', message);
      const b = await start(context);
      assert.deepEqual([b.get('k'), other.get('k'), a.stats().members, a.stats().refusals], [1, undefined, 2, 3]);
    });

    test('databases stay apart', async (context) => {
      const inDatabase = (db: number) => start(context, { bus: redisBus(connect(redis.port, db)) });
      (await inDatabase(1)).set('k', 1);
      const [same, other] = [await inDatabase(1), await inDatabase(0)];
      assert.deepEqual([same.get('k'), other.get('k'), other.stats().members], [1, undefined, 1]);
    });

    test('caches fill locally while Redis is down, and converge afterward', async (context) => {
      const a = (await start(context)).set('old', 1);
      const b = await start(context);
      await redis.kill();
      const all = [a, b, await start(context)];
      b.delete('old');
      for (const [i, cache] of all.entries()) assert.equal(await cache.getOrSet(`k${i}`, () => i), i);
      await redis.start();
      await until('all agree', () => all.every((cache) => [...cache.keys()].sort().join() === 'k0,k1,k2'));
    });

    test('a burst overflows the bounded queue, and is repaired', async (context) => {
      const a = await start(context, { maxQueueBytes: '1mb' });
      const b = await start(context);
      for (let i = 0; i < 100; i++) a.set(`k${i}`, randomBytes(100_000));
      await until('all keys have arrived', () => b.stats().keys === 100);
      assert.ok(a.stats().overflows > 0);
    });

    test('the newer of two nodes with one id replaces the older', async (context) => {
      (await start(context)).set('k', 1);
      const codes: string[] = [];
      (await start(context, { peerId: 'web.1' })).on('error', (error) => codes.push((error as CacheError).code));
      assert.equal((await start(context, { peerId: 'web.1' })).get('k'), 1);
      await until('the older node knows', () => codes.includes('duplicate-id'));
    });

    test('a late joiner receives 200 MB within the default output buffer limits', async (context) => {
      const count = name === 'ioredis' ? 10 : 2_000;
      const value = randomBytes(200e6 / count);
      const a = await start(context);
      for (let i = 0; i < count; i++) a.set(`k${i}`, value);
      const b = await start(context);
      assert.deepEqual([b.stats().keys, a.stats().overflows], [count, 0]);
      assert.ok(value.equals(b.get('k9') as Buffer));
    });
  });
}
