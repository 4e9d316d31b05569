import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { startRedis, type TestRedis } from './testing.ts';

async function start(t: TestContext): Promise<{ redis: TestRedis; client: Redis }> {
  const redis = await startRedis();
  const client = new Redis(redis.url);
  t.after(() => {
    client.disconnect();
    return redis.stop();
  });
  await client.ping();
  return { redis, client };
}

test('advance counts for the commands before it', async (t) => {
  const { redis, client } = await start(t);
  const waiting = client.blpop('empty', 3_600);
  await redis.advance('61m');
  assert.equal(await waiting, null);
  redis.delay('1h');
  const delayed = client.get('a');
  await redis.advance('1h');
  assert.equal(await delayed, null);
});

test('reset restores the clock, the functions and the settings', async (t) => {
  const { redis, client } = await start(t);
  const settings = await client.config('GET', '*');
  const library = "#!lua name=mine\nredis.register_function('one', function() return 1 end)";
  await client.function('LOAD', library);
  const sha = await client.script('LOAD', 'return 1');
  await client.config('SET', 'notify-keyspace-events', 'KEA', 'maxmemory', '8mb', 'hash-max-listpack-entries', '3');
  await redis.advance('2h');
  await client.set('late', '1');
  await redis.reset();
  assert.deepEqual(await client.config('GET', '*'), settings);
  assert.deepEqual(await client.script('EXISTS', sha as string), [0]);
  assert.equal(await client.function('LOAD', library), 'mine');
  await client.set('token', '1', 'PXAT', Date.now() + 3_600_000);
  assert.deepEqual(await client.keys('*'), ['token']);
});

test('reset ends waiting and delayed commands, whose writes do not reach the next test', async (t) => {
  const { redis, client } = await start(t);
  redis.delay('1h', { command: 'set' });
  const replies = Promise.all([client.set('late', '1'), client.blpop('empty', 0)]);
  await redis.reset();
  assert.deepEqual(await replies, ['OK', null]);
  assert.equal(await client.dbsize(), 0);
});

test('the defaults suit queues', async (t) => {
  const { client } = await start(t);
  assert.match(await client.info(), /maxmemory_policy:noeviction/);
  assert.equal(await client.set('file', Buffer.alloc(2 << 20)), 'OK');
});
