import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { Store } from '../store.ts';

const mib = 2 ** 20;
const value = utf8('v');

function write(store: Store, from: number, to: number, expiresAtMs: (at: number) => number): void {
  for (let at = from; at < to; at++)
    store.set(utf8(`k${at}`), value, { revision: at + 1, expiresAtMs: expiresAtMs(at) });
}

function expireAndTidy(store: Store): void {
  while (store.stats().expiringEntries > 0) store.advance(2_000, 10_000);
  const hash = store.stateHash();
  for (let call = 0; call < 20; call++) store.tidy();
  assert.equal(store.stateHash(), hash);
}

test('the index shrinks after a mass expiry that leaves some thousand keys', () => {
  const store = new Store({ segmentBytes: 65_536 });
  write(store, 0, 200_000, (at) => (at % 100 === 0 ? 0 : 1_000));
  expireAndTidy(store);
  assert.equal(store.stats().entries, 2_000);
  assert.ok(store.stats().allocatedBytes < mib, `${store.stats().allocatedBytes} bytes remain`);
});

test('the fingerprints of evicted keys do not cause one rebuild after another', (t) => {
  const store = new Store({ segmentBytes: 65_536, maxBytes: 5 * mib });
  write(store, 0, 220_000, () => 1_000);
  expireAndTidy(store);
  const snapshot = t.mock.method(store, 'snapshot');
  store.tidy();
  assert.equal(snapshot.mock.callCount(), 0);
});

test('snapshots stay intact while writes reuse the memory of a large index', () => {
  const store = new Store({ maxBytes: 2 * mib });
  const expiry = (at: number): number => (at % 3_000 === 0 ? 2 ** 40 : 1_000 + at);
  write(store, 0, 90_000, expiry);
  for (let from = 90_000; from < 180_000; from += 30_000) {
    const hash = store.stateHash();
    const snapshot = store.snapshot();
    write(store, from, from + 30_000, expiry);
    const copy = new Store();
    const restorer = copy.restore();
    for (const chunk of snapshot.chunks()) restorer.write(chunk);
    restorer.finish();
    snapshot.close();
    assert.equal(copy.stateHash(), hash);
  }
});
