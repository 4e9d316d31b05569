import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '@dcache/base';
import { createCache } from '../cache.js';

async function watched() {
  const warnings: string[] = [];
  const warn = (_: object, message?: string): void => void warnings.push(message!);
  const cache = await createCache<number>({ logger: { ...silentLogger, warn } });
  for (const key of ['a', 'b']) cache.set(key, 1, { tags: [key] });
  return { cache, warnings };
}

for (const [method, given, advice, remaining] of [
  ['clear', ['a'], 'deletePrefix(prefix)', ''],
  ['keys', ['a'], 'startsWith(prefix)', 'ab'],
  ['has', ['a', 'b'], 'every(', 'ab'],
  ['set', ['c', 1, '1h', { tags: ['c'] }], '{ ttl, tags }', 'abc'],
  ['delete', ['a', 'b', 'c'], 'deleteMany([a, b])', 'b'],
  ['deleteMany', [['a'], ['b']], '[...a, ...b]', 'b'],
  ['deletePrefix', ['a', 'b'], 'once for each prefix', 'b'],
  ['deletePrefix', ['a*'], "deletePrefix('user:')", 'ab'],
  ['invalidateTags', ['a', 'b'], 'invalidateTags([a, b])', 'b'],
  ['getOrSetMany', [['1'], () => new Map([[1, 1]])], 'not requested', 'ab'],
] as const)
  test(`${method} with the arguments ${JSON.stringify(given)} keeps its effect, and warns once`, async () => {
    const { cache, warnings } = await watched();
    for (let i = 0; i < 2; i++) await Reflect.apply(cache[method], cache, given);
    assert.equal([...cache.keys()].sort().join(''), remaining);
    assert.deepEqual(
      warnings.map((warning) => warning.includes(advice)),
      [true],
    );
    await cache.close();
  });

test('methods that are callbacks of a collection cause no warning', async () => {
  const { cache, warnings } = await watched();
  assert.deepEqual(['a', 'b'].map(cache.has, cache), [true, true]);
  assert.deepEqual(Array.from(['a', 'b'], cache.has, cache), [true, true]);
  ['a'].forEach(cache.delete, cache);
  new Set(['b']).forEach(cache.invalidateTags, cache);
  assert.deepEqual([...cache.keys(), ...warnings], []);
  await cache.close();
});

test('clear as a listener causes no warning', async () => {
  const { cache, warnings } = await watched();
  for (const given of [[new Event('reload')], ['SIGHUP', 1], [{ id: 'a' }], [0]])
    Reflect.apply(cache.clear, cache, given);
  assert.deepEqual([...cache.keys(), ...warnings], []);
  await cache.close();
});
