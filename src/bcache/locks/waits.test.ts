import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '#testing';
import type { Cache } from '../cache.ts';
import { connected } from '../test/local.ts';
import { decodeWait, encodeWait, type WaitMessage, WaitType } from './wait-message.ts';

// Without the detection, these tests would wait for ever.
const options = { hardTimeout: Infinity } as const;
type Get = (cache: Cache<string>, key: string, call: () => string | Promise<string>) => Promise<string>;
const fill: Get = (cache, key, call) => cache.getOrSet(key, call, options);
const fillMany: Get = async (cache, key, call) =>
  (await cache.getOrSetMany([key], async () => [[key, await call()]], options)).get(key)!;
const update: Get = (cache, key, call) => cache.update(key, call, options);

async function open(names: readonly string[]): Promise<Cache<string>[]> {
  return connected<string>(names);
}

/**
 * The function for key i waits until all functions run, and then asks for key i + 1. Returns the results, or the codes of
 * the errors.
 */
async function ring(caches: readonly Cache<string>[], kinds: readonly Get[]): Promise<unknown[]> {
  const keys = kinds.map((_, index) => `key ${index}`);
  let running = 0;
  const calls = kinds.map((get, index) => {
    const cache = caches[index % caches.length]!;
    const next = (index + 1) % kinds.length;
    return get(cache, keys[index]!, async () => {
      running++;
      await until('all functions run', () => running >= kinds.length);
      return `${index} after ${await kinds[next]!(cache, keys[next]!, () => `own ${next}`)}`;
    });
  });
  const results = await Promise.allSettled(calls);
  for (const cache of caches) {
    // After a timeout, the inner call of a function can end a little later.
    await until('no fill is left', () => cache.stats().fillsInFlight === 0);
    await cache.close();
  }
  return results.map((result) => (result.status === 'fulfilled' ? result.value : result.reason.code));
}

for (const names of [
  ['a', 'b'],
  ['b', 'a'],
  ['a', 'b', 'c'],
  ['c', 'd', 'b', 'a', 'e'],
])
  test(`fills on the nodes ${names} that need each other end with values`, async () => {
    for (const get of [fill, fillMany]) {
      const results = await ring(
        await open(names),
        names.map(() => get),
      );
      for (const [index, result] of results.entries()) assert.match(String(result), new RegExp(`^${index} after `));
    }
  });

for (const names of [['a'], ['a', 'b'], ['c', 'a', 'b']])
  test(`of updates on ${names} that need each other, one fails with recursive-update`, async () => {
    const results = await ring(await open(names), [update, update, update]);
    // The function of the failed update has passed the error on.
    assert.equal(results.filter((result) => result === 'recursive-update').length, 1, results.join());
  });

test('a fill and an update on two nodes that need each other end with values', async () => {
  for (const names of [
    ['a', 'b'],
    ['b', 'a'],
  ]) {
    const results = await ring(await open(names), [fill, update]);
    assert.match(String(results[0]), /^0 after /);
    assert.match(String(results[1]), /^1 after /);
  }
});

test('fillers that ask each other on two nodes without end get recursive-fill', async () => {
  const [a, b] = (await open(['a', 'b'])) as [Cache<string>, Cache<string>];
  const x = (cache: Cache<string>): Promise<string> => fill(cache, 'x', () => y(cache));
  const y = (cache: Cache<string>): Promise<string> => fill(cache, 'y', () => x(cache));
  await Promise.all([x(a), y(b)].map((call) => assert.rejects(call, { code: 'recursive-fill' })));
  await Promise.all([a.close(), b.close()]);
});

test('messages about waits are read as they were written, and others are refused', () => {
  const messages: WaitMessage[] = [
    { type: WaitType.yield, id: 7 },
    {
      type: WaitType.probe,
      isFill: true,
      space: 'users',
      key: 'k',
      from: { node: 'a', id: 1, isFill: true },
      round: 2,
      victim: { node: 'b', id: 3, isFill: false },
      isForHolder: false,
    },
  ];
  for (const message of messages) {
    const bytes = encodeWait(message);
    assert.deepEqual(decodeWait(bytes), message);
    assert.throws(() => decodeWait(bytes.subarray(0, -1)));
    assert.throws(() => decodeWait(Uint8Array.of(...bytes, 0)));
  }
  assert.deepEqual([...encodeWait(messages[0]!)], [65, 7]);
  assert.throws(() => decodeWait(Uint8Array.of(66, 1)), /unknown message type 66/);
});
