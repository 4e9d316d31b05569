import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { startRedis } from './redis.js';

/** More than a function of JavaScript can take. */
const count = 150_000;
const repeated = (words: (at: number) => readonly (string | number)[]): (string | number)[] =>
  Array.from({ length: count }, (_, at) => words(at)).flat();

test('the number of arguments of a command is not limited by the stack', async (context) => {
  const redis = await startRedis();
  const client = new Redis(redis.url);
  context.after(() => {
    client.disconnect();
    return redis.stop();
  });
  await client.call('bitfield', ['bits', ...repeated((at) => ['SET', 'u1', at, 1])]);
  assert.equal(await client.bitcount('bits'), count);
  await client.set('a', 'a');
  assert.equal(await client.call('bitop', ['OR', 'all', ...repeated(() => ['a'])]), 1);
  await client.call('xadd', ['wide', '1-1', ...repeated((at) => [`f${at}`, 'v'])]);
  await client.restore('copy', 0, await client.dumpBuffer('wide'));
  assert.equal((await client.xrange('copy', '-', '+'))[0]![1].length, 2 * count);
});
