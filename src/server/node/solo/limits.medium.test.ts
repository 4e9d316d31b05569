import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { startRedis } from './redis.ts';

test('commands that would block the node are refused with advice, and the connection stays usable', async (t) => {
  const redis = await startRedis();
  const client = new Redis(redis.url);
  t.after(() => client.quit().then(() => redis.stop()));
  const many = (count: number): string[] => Array.from({ length: count }, (_, at) => `${at}`);
  const long = '*'.repeat(20_000);
  for (const [name, args, message] of [
    ['CONFIG', ['GET', ...many(10_000)], /more than 16384 bytes/],
    ['CONFIG', ['SET', 'notify-keyspace-events', 'A'.repeat(20_000)], /more than 16384 bytes/],
    ['COMMAND', ['LIST', 'FILTERBY', 'PATTERN', long], /at most 1024/],
    ['FUNCTION', ['LIST', 'LIBRARYNAME', long], /at most 1024/],
    ['CLIENT', ['TRACKING', 'ON', 'BCAST', 'PREFIX', long.repeat(7)], /at most 131072 bytes/],
    ['PUBSUB', ['NUMSUB', ...many(200_000)], /at most 200000 arguments.*split the command/],
    ['SUNION', many(200_001), /at most 200000 keys.*split the command/],
    ['XREAD', ['STREAMS', ...many(200_002)], /at most 100000 keys.*split the command/],
  ] as const)
    await assert.rejects(client.call(name, [...args]), message);
  assert.equal(await client.pfadd('0', 'a'), 1);
  assert.equal(await client.pfcount(many(20_000).fill('0')), 1);
  assert.equal(await client.exists(many(200_001)), 1);
  const sketch = (await client.getBuffer('0'))!;
  await client.mset(many(10_001).flatMap((key) => [key, sketch]));
  await assert.rejects(client.pfcount(many(10_001)), /at most 10000 HyperLogLogs/);
});

test('the commands of a transaction or script do not each keep a copy of the value that they read', async (t) => {
  const redis = await startRedis();
  const client = new Redis(redis.url);
  t.after(() => client.quit().then(() => redis.stop()));
  await client.setbit('filter', 49_999, 1);
  const transaction = client.multi();
  for (let at = 0; at < 25_000; at++) transaction.setbit('filter', at, 1);
  assert.equal((await transaction.exec())!.filter(([error]) => error).length, 0);
  const script = "local n = 0; for at = 0, 24999 do n = n + redis.call('GETBIT', KEYS[1], at) end; return n";
  assert.equal(await client.eval(script, 1, 'filter'), 25_000);
  // One command still holds all of its values in memory.
  const union = client.multi().call('BITOP', 'OR', 'union', ...Array(25_000).fill('filter'));
  assert.match(String(await union.exec().catch((thrown) => thrown)), /more than \d+ bytes/);
  // A reply keeps its values.
  const [[error]] = (await client
    .multi()
    .set('a', 1)
    .mget(Array(25_000).fill('filter'))
    .exec()
    .then(
      (results) => results!.slice(1),
      (thrown) => [[thrown]],
    )) as [[Error]];
  assert.match(error.message, /more than \d+ bytes/);
});
