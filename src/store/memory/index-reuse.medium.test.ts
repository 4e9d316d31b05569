import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { utf8 } from '#base';
import { Ghosts } from '../eviction/ghosts.ts';
import { ExpiryTimes } from '../expiry/expiry-times.ts';
import { Store } from '../store.ts';
import { Epochs } from './epochs.ts';
import { IndexPool } from './index-pool.ts';
import { Pages, pageOf } from './pages.ts';

const never = Number.POSITIVE_INFINITY;
const ids = [0, 1, 1_024, 1_025, 2_048, 3_072];

/** The users of one pool with small slabs, and what they should contain. */
class Model {
  readonly #pool = new IndexPool(new Epochs(), 131_072);
  readonly #pages = new Pages(1, this.#pool);
  readonly #times = new ExpiryTimes(this.#pool);
  readonly #ghosts = new Ghosts(this.#pool, 1);
  readonly #rows = new Map<number, readonly [word: number, timeMs: number]>();

  constructor() {
    // After this block, all others come from slabs.
    this.#pool.allocate(2 ** 18);
  }

  write(id: number, timeMs: number, ghosts: number): void {
    const [word, beforeMs] = this.#rows.get(id) ?? [0, never];
    assert.equal(this.#pages.write(id)[this.#pages.at(id)]!++, word);
    assert.equal(this.#times.write(id, timeMs), beforeMs);
    this.#rows.set(id, [word + 1, timeMs]);
    for (let at = 0; at < ghosts; at++) this.#ghosts.push([this.#ghosts.range[1], 1], 3_000);
  }

  /** Returns a function that checks the view and closes it. */
  open(): () => void {
    const [pages, timeOf, ghostAt] = [this.#pages.view(), this.#times.view(), this.#ghosts.view()];
    const rows = [...this.#rows];
    const [from, to] = this.#ghosts.range;
    const epoch = this.#pool.epochs.open();
    return () => {
      for (const [id, row] of rows) assert.deepEqual([pageOf(pages, id)[this.#pages.at(id)], timeOf(id)], row);
      for (let place = from; place < to; place++) assert.equal(ghostAt(place)[0], place);
      this.#pool.epochs.close(epoch);
    };
  }
}

test('overlapping views keep their rows, times and ghosts, in whichever order they close', async () => {
  const step = fc.tuple(fc.constantFrom(...ids), fc.constantFrom(5, 9, 2 ** 40, never), fc.nat(400), fc.nat(9));
  const property = fc.property(fc.array(step, { minLength: 150, maxLength: 150 }), (steps) => {
    const model = new Model();
    const views: ((() => void) | undefined)[] = [];
    for (const [id, timeMs, ghosts, slot] of steps) {
      model.write(id, timeMs, ghosts);
      if (slot > 3) continue;
      views[slot]?.();
      views[slot] = views[slot] ? undefined : model.open();
    }
    for (const close of views) close?.();
  });
  await fc.assert(property, { numRuns: 10, endOnFailure: true });
});

test('a view keeps a chunk of ghosts that is dropped without being copied', () => {
  const pool = new IndexPool();
  pool.allocate(2 ** 18);
  const ghosts = new Ghosts(pool, 1, 4_095);
  ghosts.append(0, 0);
  const ghostAt = ghosts.view();
  pool.epochs.open();
  ghosts.push([1, 1], 1);
  pool.allocate(8_192).fill(7);
  assert.deepEqual(ghostAt(4_095), [0, 0]);
});

test('repeated bursts of large values cause one rebuild, and their memory returns later', (t) => {
  const store = new Store();
  let revision = 0;
  for (let at = 0; at < 2_000; at++) store.set(utf8(`k${at}`), utf8('v'), { revision: ++revision });
  const jobs = Array.from({ length: 1_500 }, (_, at) => utf8(`job${at}`));
  const snapshot = t.mock.method(store, 'snapshot');
  for (let burst = 0; burst < 3; burst++) {
    for (const key of jobs) store.set(key, new Uint8Array(20_000), { revision: ++revision });
    for (const key of jobs) store.delete(key);
    for (let call = 0; call < 50; call++) store.tidy();
  }
  assert.equal(snapshot.mock.callCount(), 1);
  for (let call = 0; call < 600; call++) store.tidy();
  assert.ok(store.stats().allocatedBytes < 4 * 2 ** 20);
});
