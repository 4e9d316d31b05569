import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryHub } from '../bus/memory-bus.js';
import { createCache } from '../cache.js';
import { openNextCache } from './next-cache.js';

/** A second copy of the module, as in the bundle of a proxy. */
const copy: { openNextCache: typeof openNextCache } = await import(`${import.meta.resolve('./next-cache.js')}?copy`);

test('all copies of the handlers in a process share the cache that has their options', async () => {
  const first = await openNextCache({ cluster: 'shop', maxKeys: 10 });
  for (const open of [openNextCache, copy.openNextCache]) {
    assert.equal(await open({ cluster: 'shop', maxKeys: 10 }), first);
    assert.notEqual(await open({ cluster: 'blog', maxKeys: 10 }), first);
  }
  const withBus = await openNextCache({ bus: new MemoryHub().bus('a') });
  assert.equal(await copy.openNextCache({ bus: new MemoryHub().bus('a') }), withBus);
  assert.notEqual(await openNextCache({ bus: new MemoryHub().bus('a') }), withBus);
  const own = await createCache();
  assert.equal((await copy.openNextCache(own)).cache, own);
});
