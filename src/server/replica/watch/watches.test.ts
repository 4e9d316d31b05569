import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { fromUtf8, utf8 } from '#base';
import type { Change } from '#state';
import { seedCount } from '#testing';
import { ChangeRing, positionOf } from './change-ring.ts';
import { isBefore, type Position, wholeEntry } from './position.ts';
import { type Watch, Watches, type WatchFilter } from './watches.ts';

/** A log of changes, created by the test. */
class Log {
  readonly ring: ChangeRing;
  readonly watches: Watches;
  readonly all: Change[] = [];
  index = 0;

  constructor(maxBytes = 262_144) {
    this.ring = new ChangeRing(maxBytes);
    this.watches = new Watches(this.ring, () => this.index);
  }

  /** Appends an entry that changes these keys. `''` means a clear. */
  write(...keys: readonly string[]): void {
    this.index++;
    for (const [place, key] of keys.entries()) {
      const kind = key === '' ? 'clear' : 'set';
      const change: Change = { index: this.index, place, kind, key: utf8(key), revision: this.all.length + 1 };
      this.all.push(change);
      this.ring.append(change);
    }
  }

  /** The expected changes for a watch of `filter` that starts after `from`. */
  behind(from: Position, filter: WatchFilter): readonly string[] {
    const isWatched = ({ kind, key }: Change): boolean => {
      const name = fromUtf8(key);
      if (kind === 'clear') return true;
      return 'keys' in filter
        ? filter.keys.some((one) => fromUtf8(one) === name)
        : name.startsWith(fromUtf8(filter.prefix));
    };
    return this.all.filter((one) => isBefore(from, positionOf(one)) && isWatched(one)).map(textOf);
  }
}

const textOf = ({ index, place, kind, key, revision }: Change): string =>
  `${index}.${place} ${kind} ${fromUtf8(key)} ${revision}`;

const prefix = (text: string): WatchFilter => ({ prefix: utf8(text) });

/** Takes all available changes. */
function takeAll(watch: Watch): { readonly told: string[]; readonly compacted: number; readonly position: Position } {
  const told: string[] = [];
  let compacted = 0;
  for (;;) {
    const { changes, hasGap, hasMore, position } = watch.take();
    if (hasGap) {
      told.length = 0;
      compacted++;
    }
    told.push(...changes.map(textOf));
    if (!hasMore) return { told, compacted, position };
  }
}

test('a watch reports the requested changes in order, each once, or that some are missing', async () => {
  const key = fc.constantFrom('a', 'ab', 'abc', 'b', 'ba', '', 'x'.repeat(9_000), `a${'y'.repeat(30_000)}`);
  const filter = fc.oneof(
    fc.constantFrom('', 'a', 'ab', 'b', 'x').map(prefix),
    fc.subarray(['a', 'ab', 'b'], { minLength: 1 }).map((keys) => ({ keys: keys.map((one) => utf8(one)) })),
  );
  const step = fc.oneof(
    { weight: 6, arbitrary: fc.record({ write: fc.array(key, { maxLength: 6 }) }) },
    { weight: 2, arbitrary: fc.record({ open: filter, from: fc.nat(40) }) },
    { weight: 3, arbitrary: fc.record({ take: fc.nat(5) }) },
    { weight: 2, arbitrary: fc.record({ dispatch: fc.constant(true) }) },
    { weight: 1, arbitrary: fc.record({ close: fc.nat(5) }) },
  );
  let compactions = 0;
  let told = 0;
  await fc.assert(
    fc.property(fc.array(step, { minLength: 60, maxLength: 120, size: 'max' }), (steps) => {
      const log = new Log();
      const open: { watch: Watch; filter: WatchFilter; from: Position; isReady: boolean }[] = [];
      for (const one of steps) {
        if ('write' in one) log.write(...one.write);
        else if ('dispatch' in one) log.watches.dispatch();
        else if ('open' in one) {
          const back = { index: Math.max(0, log.index - one.from), count: one.from % 2 === 0 ? 1 : wholeEntry };
          const from = one.from > 35 ? log.watches.position : back;
          const entry = { filter: one.open, from, isReady: true };
          const watch = log.watches.open(one.open, one.from > 35 ? undefined : from, () => {
            if (opened) opened.isReady = true;
          });
          const opened = { watch, ...entry };
          open.push(opened);
        } else if ('close' in one) open.splice(one.close, 1)[0]?.watch.close();
        else {
          const known = open[one.take];
          if (!known) continue;
          const taken = known.watch.take();
          const expected = log.behind(known.from, known.filter);
          if (taken.hasGap) {
            compactions++;
            assert.deepEqual(taken.position, log.watches.position);
            assert.ok(isBefore(known.from, taken.position));
          } else {
            told += taken.changes.length;
            assert.deepEqual(taken.changes.map(textOf), expected.slice(0, taken.changes.length));
            assert.deepEqual(log.behind(taken.position, known.filter), expected.slice(taken.changes.length));
            if (!taken.hasMore) assert.equal(taken.changes.length, expected.length);
          }
          known.from = taken.position;
        }
      }
      log.watches.dispatch();
      for (const { watch, from, filter: asked } of open) {
        const expected = log.behind(from, asked);
        const rest = takeAll(watch);
        if (rest.compacted === 0) assert.deepEqual(rest.told, expected);
        watch.close();
      }
      assert.equal(log.watches.size, 0);
    }),
    { numRuns: seedCount(100, 40) },
  );
  assert.ok(compactions > 20 && told > 200, `${compactions} compactions, ${told} changes`);
});

test('a waiting watch is notified once, and again for changes after its last read', () => {
  const log = new Log();
  let woken = 0;
  const watch = log.watches.open(prefix('a'), undefined, () => woken++);
  assert.deepEqual(takeAll(watch).told, []);
  log.write('b');
  log.watches.dispatch();
  assert.equal(woken, 0);
  log.write('a', 'ab');
  log.write('a');
  log.watches.dispatch();
  assert.equal(woken, 1);
  assert.equal(takeAll(watch).told.length, 3);
  log.write('a');
  log.watches.dispatch();
  assert.equal(woken, 2);
});

test('the position advances with unwatched changes, so that a late watch misses nothing', () => {
  const log = new Log();
  const watch = log.watches.open(prefix('a'), undefined, () => {});
  for (let i = 0; i < 100; i++) {
    log.write(`b${'x'.repeat(10_000)}`);
    log.watches.dispatch();
  }
  const { position } = watch.take();
  assert.deepEqual(position, { index: 100, count: wholeEntry });
  assert.equal(takeAll(log.watches.open(prefix('a'), position, () => {})).compacted, 0);
  assert.equal(takeAll(log.watches.open(prefix('a'), { index: 1, count: 1 }, () => {})).compacted, 1);
});

test('a watch that does not read stores only its position, and later gets all changes', () => {
  const log = new Log(1_048_576);
  const slow = log.watches.open(prefix(''), undefined, () => {});
  const quick = log.watches.open(prefix(''), undefined, () => {});
  let heard = 0;
  for (let i = 0; i < 20_000; i++) {
    log.write(`key${i}`);
    if (i % 100 === 0) log.watches.dispatch();
    if (i % 1_000 === 0) heard += takeAll(quick).told.length;
  }
  assert.equal(heard + takeAll(quick).told.length, 20_000);
  const taken = takeAll(slow);
  assert.deepEqual([taken.compacted, taken.told.length], [0, 20_000]);
  for (let i = 0; i < 120_000; i++) log.write(`key${i}`);
  assert.equal(takeAll(slow).compacted, 1);
  assert.ok(log.ring.allocatedBytes <= 1_048_576);
});

test('after a snapshot, every older watch reports missing changes once, and a position that the snapshot covers remains valid', () => {
  const log = new Log();
  const idle = log.watches.open(prefix('a'), undefined, () => {});
  log.write('a');
  log.index = 50;
  log.ring.restart(50);
  assert.equal(takeAll(log.watches.open(prefix('a'), { index: 49, count: wholeEntry }, () => {})).compacted, 1);
  const next = log.watches.open(prefix('a'), { index: 50, count: wholeEntry }, () => {});
  log.write('a');
  assert.deepEqual(takeAll(next).told, ['51.0 set a 2']);
  assert.equal(takeAll(idle).compacted, 1);
  log.write('a');
  assert.deepEqual(takeAll(idle).told, ['52.0 set a 3']);
});

test('a position from a node that is ahead skips the changes that it already reported', () => {
  const log = new Log();
  log.write('a');
  const watch = log.watches.open(prefix('a'), { index: 3, count: 1 }, () => {});
  log.write('a');
  assert.deepEqual(takeAll(watch), { told: [], compacted: 0, position: { index: 3, count: 1 } });
  log.write('a', 'a');
  log.write('a');
  assert.deepEqual(takeAll(watch).told, ['3.1 set a 4', '4.0 set a 5']);
});
