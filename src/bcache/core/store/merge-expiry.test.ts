import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { seedCount } from '#testing';
import { LruPolicy } from '../../eviction/lru.ts';
import { createCopier } from '../../value/copy.ts';
import { encodeValue } from '../../value/encode.ts';
import { type Change, ChangeKind } from '../record/change.ts';
import { addToPart, encodeCounterTags, noCounter, partId } from '../record/counter.ts';
import { rankOf } from '../record/version.ts';
import { merge } from './merge.ts';
import { LocalStore } from './store.ts';

const endMs = 100;

/** A write of one key: a text, a number, a count or a deletion. */
const change: fc.Arbitrary<Change> = fc
  .record({
    what: fc.constantFrom('text', 'number', 'count', 'delete'),
    stamp: fc.integer({ min: 1, max: 6 }),
    origin: fc.constantFrom('a/1', 'b/1', 'c/1'),
    expiresAtMs: fc.constantFrom(0, endMs),
  })
  .map(({ what, stamp, origin, expiresAtMs }) => {
    const version = { space: '', key: 'k', stamp, dot: stamp, origin, graceMs: 0 };
    if (what === 'delete')
      return { ...version, kind: ChangeKind.delete, expiresAtMs: 0, tags: [], value: new Uint8Array() };
    const counter = addToPart(noCounter, partId(stamp, rankOf(origin)), 1, stamp, expiresAtMs);
    const value = encodeValue(what === 'text' ? `${stamp} of ${origin}` : what === 'number' ? stamp * 10 : 1);
    return {
      ...version,
      kind: ChangeKind.set,
      expiresAtMs,
      tags: what === 'count' ? encodeCounterTags(counter, []) : [],
      value,
    };
  });

/** Changes in an order of arrival. The last `late` of them arrive when others have expired. */
const arrivals = fc
  .uniqueArray(change, { maxLength: 5, selector: ({ stamp, origin }) => `${stamp} ${origin}` })
  .chain((list) => {
    const order = fc.shuffledSubarray(list, { minLength: list.length });
    return fc.tuple(fc.constant(list), order, fc.nat(list.length), fc.nat(list.length));
  });

function shown(list: readonly Change[], late: number): unknown {
  let nowMs = 0;
  const store = new LocalStore({
    maxKeys: 10,
    maxBytes: Infinity,
    deletionDelayMs: 1_000_000,
    hashSeed: 1,
    codec: createCopier('freeze'),
    now: () => nowMs,
    clusterOffset: () => 0,
    createPolicy: (slots) => new LruPolicy(slots),
  });
  list.forEach((one, index) => {
    if (index === list.length - late) nowMs = endMs + 1;
    merge(store, one);
  });
  nowMs = endMs + 1;
  return store.entries.get(store.space(''), 'k');
}

test('the final value of a key depends neither on the order of the writes nor on what expired before they arrived', async () => {
  await fc.assert(
    fc.property(arrivals, ([list, order, late, otherLate]) => {
      assert.deepEqual(shown(order, late), shown(list, otherLate));
    }),
    { numRuns: seedCount(5_000) },
  );
});
