import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { LruPolicy } from '../../eviction/lru.ts';
import { createCopier } from '../../value/copy.ts';
import { encodeValue } from '../../value/encode.ts';
import { type Change, ChangeKind } from '../record/change.ts';
import { addToPart, type Counter, encodeCounterTags, noCounter, partId } from '../record/counter.ts';
import { rankOf } from '../record/version.ts';
import { allRecords, removeOutdated } from './contents.ts';
import { merge as mergeOne } from './merge.ts';
import { LocalStore } from './store.ts';

const copier = createCopier('freeze');

function newStore(now: () => number = () => 0): LocalStore {
  return new LocalStore({
    maxKeys: 1000,
    maxBytes: Number.POSITIVE_INFINITY,
    createPolicy: (slots) => new LruPolicy(slots),
    deletionDelayMs: 1000,
    hashSeed: 1,
    codec: copier,
    now,
    clusterOffset: () => 0,
  });
}

/** The visible content of a store. */
function shown(store: LocalStore): Record<string, unknown> {
  const found: Record<string, unknown> = {};
  for (const name of ['', 's']) {
    const space = store.space(name);
    for (const key of [...store.entries.keysOf(space)].sort())
      found[`${name}/${key}`] = store.entries.valueAt(store.entries.find(space, key));
  }
  return found;
}

const change: fc.Arbitrary<Change> = fc
  .record({
    kind: fc.constantFrom(0, 0, 0, 0, 1, 1, 2, 3) as fc.Arbitrary<ChangeKind>,
    space: fc.constantFrom('', 's'),
    key: fc.constantFrom('k1', 'k2', 'k3'),
    stamp: fc.integer({ min: 1, max: 12 }),
    origin: fc.constantFrom('a/1', 'b/1', 'c/1'),
    tags: fc.subarray(['k1', 'red']),
    expiresAtMs: fc.constantFrom(0, 0, 0, 5000),
  })
  .map((drawn) => {
    const isSet = drawn.kind === ChangeKind.set;
    // A version belongs to one write, so the value is derived from it.
    const value = isSet
      ? encodeValue(`${drawn.space}/${drawn.key} of ${drawn.stamp} at ${drawn.origin}`)
      : new Uint8Array();
    const key = drawn.kind === ChangeKind.clear ? '' : drawn.key;
    return { ...drawn, key, dot: drawn.stamp, graceMs: 0, value, tags: isSet ? drawn.tags : [] };
  });

/** All changes have different versions, because a node never issues a stamp twice. */
const changes = fc.uniqueArray(change, { maxLength: 25, selector: ({ stamp, origin }) => `${stamp} ${origin}` });

function merge(store: LocalStore, list: readonly Change[]): LocalStore {
  for (const one of list) mergeOne(store, one);
  return store;
}

test('merging is commutative: in any order of changes, the content of a store is the same', async () => {
  await fc.assert(
    fc.property(
      changes.chain((list) => fc.tuple(fc.constant(list), fc.shuffledSubarray(list, { minLength: list.length }))),
      ([list, shuffled]) => {
        assert.deepEqual(shown(merge(newStore(), shuffled)), shown(merge(newStore(), list)));
      },
    ),
    { numRuns: 1000 },
  );
});

test('merging is idempotent: a repeated change has no effect', async () => {
  await fc.assert(
    fc.property(changes, fc.array(fc.nat(24)), (list, again) => {
      const once = shown(merge(newStore(), list));
      const repeated = [...list, ...again.flatMap((at) => list[at] ?? []), ...list];
      assert.deepEqual(shown(merge(newStore(), repeated)), once);
    }),
    { numRuns: 500 },
  );
});

test('merging is associative: merging the state of another store has the same effect as merging its changes', async () => {
  await fc.assert(
    fc.property(changes, fc.nat(25), fc.nat(25), (list, i, j) => {
      const [from, to] = [Math.min(i, j), Math.max(i, j)];
      const parts = [list.slice(0, from), list.slice(from, to), list.slice(to)] as const;
      const whole = shown(merge(newStore(), list));
      // Compares a + (b + c), where only the merged state of b + c is known, with (a + b) + c.
      const right = (): LocalStore => merge(merge(newStore(), parts[1]), parts[2]);
      const left = (): LocalStore => merge(newStore(), parts[0]);
      assert.deepEqual(shown(take(left(), right())), whole);
      assert.deepEqual(shown(take(right(), left())), whole);
    }),
    { numRuns: 500 },
  );
});

/** Merges the state of a store into another, like a new node: first the hashed tombstones, then the entries. */
function take(store: LocalStore, donor: LocalStore): LocalStore {
  takeTombstones(store, donor);
  for (const record of allRecords(donor)) mergeOne(store, record);
  removeOutdated(store);
  return store;
}

function takeTombstones(store: LocalStore, donor: LocalStore): void {
  for (const tombstone of donor.deletions.hashedTombstones.entries())
    store.deletions.hashedTombstones.addFromPeer(tombstone);
}

test('a set, a deletion and an increment with the same stamp have the same result in any order', () => {
  const write = { space: '', key: 'n', expiresAtMs: 0, graceMs: 0, tags: [], value: new Uint8Array() };
  type Write = (stamp: number, origin: string) => Change;
  const of =
    (kind: ChangeKind, rest: Partial<Change> = {}): Write =>
    (stamp, origin) => ({ ...write, kind, stamp, dot: stamp, origin, ...rest });
  const increment: Write = (stamp, origin) => {
    const tags = encodeCounterTags(addToPart(noCounter, partId(stamp, rankOf(origin)), 1, stamp, 0), []);
    return of(ChangeKind.set, { value: encodeValue(1), tags })(stamp, origin);
  };
  const writes = [
    ...[increment, of(ChangeKind.set, { value: encodeValue(10) }), of(ChangeKind.set, { value: encodeValue('text') })],
    ...[of(ChangeKind.delete), of(ChangeKind.clear, { key: '' })],
  ];
  for (const a of writes)
    for (const b of writes)
      for (const c of writes)
        for (const [i, j, k] of [[5, 5, 5] as const, [5, 5, 6] as const, [5, 6, 5] as const, [6, 5, 5] as const]) {
          const [x, y, z] = [a(i, 'a/1'), b(j, 'b/1'), c(k, 'c/1')];
          const orders = [[x, y, z] as const, [x, z, y], [y, x, z], [y, z, x], [z, x, y], [z, y, x]];
          const ends = orders.map((order) => JSON.stringify(shown(merge(newStore(), order))));
          assert.equal(new Set(ends).size, 1, JSON.stringify([x, y, z, ends]));
        }
});

test('an older invalidation that arrives late does not replace a newer one that is only a hashed tombstone', () => {
  const record = (kind: ChangeKind, key: string, stamp: number): Change => ({
    kind,
    space: '',
    key,
    stamp,
    dot: stamp,
    origin: 'a/1',
    expiresAtMs: 0,
    graceMs: 0,
    tags: kind === ChangeKind.set ? ['t'] : [],
    value: kind === ChangeKind.set ? encodeValue(stamp) : new Uint8Array(),
  });
  const store = newStore();
  let nowMs = 0;
  const donor = newStore(() => nowMs);
  mergeOne(donor, record(ChangeKind.invalidate, 't', 30));
  nowMs = 5_000;
  donor.tick();
  takeTombstones(store, donor);
  merge(store, [record(ChangeKind.invalidate, 't', 10), record(ChangeKind.set, 'k', 20)]);
  assert.deepEqual(shown(store), {});
});

test('a deletion in an expired counter still removes the counts before it', () => {
  let now = 0;
  const store = newStore(() => now);
  const counted = (stamp: number, expiresAtMs: number, floor: Counter['floor']): Change => {
    const counter = addToPart({ ...noCounter, floor }, partId(stamp, rankOf('b/1')), 1, stamp, expiresAtMs);
    const rest = { dot: stamp, origin: 'b/1', graceMs: 0, value: encodeValue(1), tags: encodeCounterTags(counter, []) };
    return { kind: ChangeKind.set, space: '', key: 'n', stamp, expiresAtMs, ...rest };
  };
  const floor = { stamp: 51, rank: rankOf('a/1') };
  mergeOne(store, counted(60, 500, floor));
  assert.deepEqual(shown(store), { '/n': 1 });
  now = 600;
  store.tick();
  mergeOne(store, counted(45, 0, noCounter.floor));
  assert.deepEqual(shown(store), {});
});

test('of two records of one origin with the same stamp, the later one wins in any order', () => {
  const filled = (dot: number): Change => ({
    kind: ChangeKind.set,
    space: '',
    key: 'k',
    stamp: 7,
    dot,
    origin: 'a/1',
    expiresAtMs: 0,
    graceMs: 0,
    tags: [],
    value: encodeValue(dot),
  });
  for (const order of [[8, 9] as const, [9, 8] as const])
    assert.deepEqual(shown(merge(newStore(), order.map(filled))), { '/k': 9 });
});
