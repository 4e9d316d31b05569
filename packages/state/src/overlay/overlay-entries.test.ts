import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Store } from '@dcache/store';
import { Overlay } from './overlay.js';

test('the very long keys of a transaction are limited, because a map needs quadratic time for them', () => {
  const overlay = new Overlay(() => undefined, 0, new Store());
  const find = (at: number, bytes: number) => overlay.find(Buffer.from(String(at).padEnd(bytes, 'a')));
  for (let at = 0; at < 1_000; at++) find(at, 16_383);
  for (let at = 0; at < 128; at++) find(at, 65_536);
  assert.throws(() => find(128, 65_536), { code: 'too-large' });
  assert.equal(find(0, 65_536), undefined, 'a key that it has used counts once');
});
