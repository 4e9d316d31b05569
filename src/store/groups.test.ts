import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import type { EvictionPolicy } from './options.ts';
import { Store } from './store.ts';
import { applyToStore, randomOperation } from './test/operation.ts';

const groupOf = (bytes: Uint8Array, at: number, keyBytes: number): number => (keyBytes === 0 ? 2 : bytes[at]! & 1);

/** The number of entries in each group, counted by scans. */
function scanned(store: Store): readonly number[] {
  return [0, 1, 2].map((group) => {
    let count = 0;
    let place = 0;
    do {
      const page = store.scanFrom(place, 50, group);
      count += page.entries.length;
      place = page.next;
    } while (place !== 0);
    return count;
  });
}

for (const eviction of ['sieve', 's3fifo', 'fifo', 'none'] as const satisfies readonly EvictionPolicy[])
  test(`${eviction}: the counts of groups are exact, and replicas that clear and exchange groups stay equal`, () => {
    const random = new SeededRandom(eviction.length);
    const options = { eviction, maxBytes: 150_000, groupOf, segmentBytes: 4096 } as const;
    let stores = [new Store({ ...options, seed: 1 }), new Store({ ...options, seed: 2 })];
    for (let at = 1; at <= 6_000; at++) {
      const operation = randomOperation(random, 600, options.maxBytes);
      for (const store of stores) {
        applyToStore(store, operation, at);
        if (at % 500 === 100) store.deleteGroup(at % 3);
        if (at % 500 === 300) store.exchange([0, 1], (key) => key.with(0, key[0]! ^ 1));
      }
      if (at % 500 !== 100 && at % 500 !== 300) continue;
      const [one, other] = stores as [Store, Store];
      assert.equal(one.stateHash(), other.stateHash(), `after operation ${at}`);
      // A scan does not return expired entries.
      for (const store of stores) store.advance(store.nowMs);
      const counts = [0, 1, 2].map((group) => one.countOf(group).entries);
      assert.deepEqual(counts, scanned(one));
      const { entries, expiringEntries } = one.stats();
      assert.equal(counts[0]! + counts[1]! + counts[2]!, entries);
      assert.equal(
        [0, 1, 2].reduce((sum, group) => sum + one.countOf(group).expiringEntries, 0),
        expiringEntries,
      );
      const sizes = [0, 1, 2].map((group) =>
        one.scanFrom(0, 10_000, group).entries.reduce((sum, { key }) => sum + one.sizeOf(key), 0),
      );
      const copy = new Store({ ...options, seed: at });
      const restorer = copy.restore();
      for (const chunk of one.snapshot().chunks()) restorer.write(chunk);
      restorer.finish();
      assert.deepEqual(
        [0, 1, 2].map((group) => copy.countOf(group).entries),
        counts,
      );
      for (const store of [one, copy])
        assert.deepEqual(
          [0, 1, 2].map((group) => store.bytesOf(group)),
          sizes,
        );
      stores = [other, copy];
    }
  });

test('the size of a group follows keys that get longer in an exchange', () => {
  const store = new Store({ groupOf });
  store.set(Uint8Array.of(0), new Uint8Array(100), { revision: 1 });
  store.exchange([0, 1], () => Uint8Array.of(1, 2, 3));
  assert.deepEqual([store.bytesOf(0), store.bytesOf(1)], [0, store.liveBytes]);
});
