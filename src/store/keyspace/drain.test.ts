import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, utf8 } from '#base';
import { evictionPolicies } from '../options.ts';
import { Store } from '../store.ts';

test('draining yields each entry once and empties the store, also after a change of the eviction policy', () => {
  for (const eviction of evictionPolicies)
    for (const laterEviction of evictionPolicies) {
      const store = new Store({ eviction, maxBytes: 20_000 });
      for (let i = 0; i < 400; i++) {
        store.set(utf8(`key ${i}`), utf8(`value of key ${i}`), { revision: i + 1, expiresAtMs: (i % 2) * 1_000 });
        store.get(utf8(`key ${i >> 1}`));
      }
      const expected = store.scan({ limit: 400 }).entries.map(({ key }) => `value of ${fromUtf8(key)}`);
      store.setEviction(laterEviction);
      assert.deepEqual([...store.drain()].map(({ value }) => fromUtf8(value)).sort(), expected.sort());
      assert.equal(store.stats().entries, 0);
    }
});

test('draining releases memory before it ends', () => {
  const count = 8_000;
  const store = new Store({ maxBytes: 2 ** 24, segmentBytes: 2 ** 16 });
  for (let i = 0; i < count; i++) store.set(utf8(`key ${i}`), new Uint8Array(1_000), { revision: i + 1 });
  const fullBytes = store.stats().allocatedBytes;
  let lastBytes = fullBytes;
  for (const { revision } of store.drain()) if (revision === count) lastBytes = store.stats().allocatedBytes;
  assert.ok(lastBytes < fullBytes / 2, `${lastBytes} of ${fullBytes} bytes are left`);
});
