import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { createCache } from '../cache.ts';
import { evictionNames } from './policies.ts';

for (const eviction of evictionNames)
  test(`${eviction}: eviction keeps working in an aged cache whose maxBytes holds few entries`, async () => {
    const random = new SeededRandom(1);
    const cache = await createCache<string>({ eviction, maxBytes: 40_000, random });
    try {
      for (let step = 0; step < 30_000; step++) {
        const key = `key${random.below(100)}`;
        if (cache.get(key) === undefined) cache.set(key, 'x'.repeat(1_000));
      }
      cache.set('large', 'x'.repeat(35_000));
      assert.equal(cache.peek('large')?.length, 35_000);
      const keys = [...cache.keys()];
      assert.ok(keys.length <= 5, `${keys.length} keys exceed maxBytes`);
      assert.equal(cache.stats().keys, keys.length);
    } finally {
      await cache.close();
    }
  });
