import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { LruPolicy } from '../../eviction/lru.ts';
import { createCopier } from '../../value/copy.ts';
import { encodeValue } from '../../value/encode.ts';
import { ChangeKind, noBytes } from '../record/change.ts';
import { merge } from '../store/merge.ts';
import { LocalStore } from '../store/store.ts';
import { HashedTombstones, keyHash, tagHash } from './hashed-tombstones.ts';

test('a table refuses versions that are older than the known ones, and those that may be older than a dropped one', async () => {
  const burial = fc.record({ hash: fc.nat(40), stamp: fc.integer({ min: 1, max: 100 }), rank: fc.nat(3) });
  await fc.assert(
    fc.property(fc.array(burial, { maxLength: 100 }), burial, (tombstones, asked) => {
      const hashedTombstones = new HashedTombstones(8);
      for (const { hash, stamp, rank } of tombstones) hashedTombstones.add(hash, stamp, rank);
      const isOlder = tombstones.some(
        ({ hash, stamp, rank }) =>
          hash === asked.hash && (stamp > asked.stamp || (stamp === asked.stamp && rank > asked.rank)),
      );
      if (isOlder) assert.ok(hashedTombstones.evidence(asked.hash, asked.stamp, asked.rank) !== 'none');
      // Newer than all versions in the table, so it is never refused.
      assert.ok(hashedTombstones.evidence(asked.hash, 101, 0) === 'none');
      assert.ok(hashedTombstones.size <= 8);
    }),
    { numRuns: 2000 },
  );
});

test('hashed tombstones of another node use only free places, and refuse only their own keys', () => {
  const hashedTombstones = new HashedTombstones(4);
  for (let hash = 0; hash < 100; hash++) hashedTombstones.addFromPeer([hash, 50, 1]);
  assert.equal(hashedTombstones.size, 4);
  assert.ok(hashedTombstones.evidence(0, 49, 1) !== 'none');
  assert.ok(hashedTombstones.evidence(99, 1, 1) === 'none');
});

test('a tag and a key with the same name have different hashed tombstones', () => {
  assert.notEqual(keyHash('space', 'name'), tagHash('space', 'name'));
});

test('after an eviction, expiry or deletion, an older version that arrives late is not shown', async () => {
  const copier = createCopier('freeze');
  const step = fc.record({
    key: fc.integer({ min: 0, max: 30 }).map((i) => `k${i}`),
    kind: fc.constantFrom(ChangeKind.set, ChangeKind.set, ChangeKind.set, ChangeKind.delete),
    stamp: fc.integer({ min: 1, max: 1000 }),
    lifeMs: fc.constantFrom(0, 0, 3),
  });
  const steps = fc.uniqueArray(step, { maxLength: 120, selector: ({ stamp }) => stamp });
  await fc.assert(
    fc.property(steps, (list) => {
      let nowMs = 0;
      const store = new LocalStore({
        maxKeys: 5,
        maxBytes: Number.POSITIVE_INFINITY,
        createPolicy: (slots) => new LruPolicy(slots),
        deletionDelayMs: 2,
        // Far fewer than there are keys, so most are dropped.
        hashedTombstones: 8,
        hashSeed: 1,
        codec: copier,
        now: () => nowMs,
        clusterOffset: () => 0,
      });
      const space = store.space('');
      const newest = new Map<string, number>();
      for (const { key, kind, stamp, lifeMs } of list) {
        nowMs++;
        const isSet = kind === ChangeKind.set;
        merge(store, {
          kind,
          space: '',
          key,
          stamp,
          dot: stamp,
          origin: 'a/1',
          graceMs: 0,
          tags: [],
          expiresAtMs: isSet && lifeMs > 0 ? nowMs + lifeMs : 0,
          value: isSet ? encodeValue(stamp) : noBytes,
        });
        store.tick();
        newest.set(key, Math.max(stamp, newest.get(key) ?? 0));
        for (const shown of store.entries.keysOf(space))
          assert.equal(store.entries.valueAt(store.entries.find(space, shown)), newest.get(shown));
      }
    }),
    { numRuns: 500 },
  );
});

test('a tombstone that moves to the overflow keeps its rank', () => {
  // In the first order, a stored tombstone is displaced. In the second, the new one does not fit.
  for (const hashes of [
    [1, 2, 3, 4, 5],
    [5, 4, 3, 2, 1],
  ]) {
    const table = new HashedTombstones(4);
    table.keepOverflow();
    for (const hash of hashes) table.add(hash, 10 * hash, hash);
    assert.deepEqual([table.evidence(1, 10, 0), table.evidence(1, 10, 1)], ['later', 'none']);
  }
});
