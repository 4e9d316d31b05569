import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { createCache } from '../cache.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Fills a cache, and returns references to what only it holds. */
async function fill(cache: Awaited<ReturnType<typeof createCache>>): Promise<WeakRef<object>[]> {
  const tenant = cache.namespace('tenant');
  const refs: WeakRef<object>[] = [];
  for (const space of [cache, tenant]) {
    space.set('set', { a: 1 }, { tags: ['t'], grace: '1h' });
    await space.getOrSet('filled', () => ({ a: 1 }));
    const load = async (): Promise<object> => ({ a: 1 });
    await space.wrap(load)();
    refs.push(new WeakRef(load), ...Array.from(space.keys(), (key) => new WeakRef(space.get(key) as object)));
  }
  return refs;
}

test('after close, a cache that the program still holds keeps no value and no function', async () => {
  // A copy for the reader would be freed anyway.
  const cache = await createCache({ copy: 'freeze' });
  const refs = await fill(cache);
  assert.equal(refs.length, 8);
  await nextTurn();
  collect();
  assert.ok(refs.every((ref) => ref.deref() !== undefined));
  await cache.close();
  for (let i = 0; i < 5; i++) {
    await nextTurn();
    collect();
  }
  assert.deepEqual(
    refs.map((ref) => ref.deref()),
    refs.map(() => undefined),
  );
  assert.deepEqual([cache.stats().keys, cache.stats().fills, cache.stats().namespaces], [0, 4, {}]);
});
