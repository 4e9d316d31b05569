import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Registry } from 'prom-client';
import { createCache } from '../cache.ts';

const recipe = new URL('../../../examples/bcache/prometheus/metrics.mjs', import.meta.url);

test('the recipe for Prometheus exports the current statistics at each scrape', async () => {
  const { registerCacheMetrics } = await import(recipe.href);
  await using cache = await createCache();
  const registry = new Registry();
  registerCacheMetrics(cache, registry);
  for (const count of [1, 2]) {
    cache.set(`k${count}`, count).get('k1');
    const lines = (await registry.metrics()).split('\n');
    assert.ok(lines.includes('# TYPE bcache_hits_total counter'));
    // prom-client would count a misspelled field as 1.
    assert.deepEqual(
      lines.filter((line) => /^bcache_\w+ [^0]/.test(line)),
      [
        `bcache_keys ${count}`,
        `bcache_size_bytes ${cache.stats().bytes}`,
        'bcache_members 1',
        `bcache_hits_total ${count}`,
      ],
    );
  }
});
