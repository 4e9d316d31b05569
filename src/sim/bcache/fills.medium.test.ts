import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { type Cache, createCache } from '#bcache';
import { HandClock, turn } from '#testing';
import { DelayedHub, longestDelayMs } from './delayed-hub.ts';

/** The version of each row that a value was made of. */
type Versions = Readonly<Record<string, number>>;

const rows = ['a', 'b', 'c'];
const endMs = 600;

/**
 * Several nodes read rows and pages, which consist of rows, through their caches. Meanwhile they change the rows, and
 * then invalidate them. A read may not return older data than the node had invalidated before. In the end, the caches
 * hold only present data.
 */
class FillStory {
  readonly #random: SeededRandom;
  readonly #clock = new HandClock();
  readonly #database: Record<string, number> = Object.fromEntries(rows.map((row) => [row, 1]));
  readonly #caches: Cache<Versions>[] = [];
  /** The version of each row that every read on a node must have. */
  readonly #least: Record<string, number>[] = [];
  readonly #reads: Promise<void>[] = [];
  readonly faults: string[] = [];
  fills = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  async run(nodes: number): Promise<void> {
    const hub = new DelayedHub(this.#clock, this.#random);
    const opening = Array.from({ length: nodes }, async (_, index) => {
      const peerId = `n${index}`;
      const random = new SeededRandom(index);
      this.#caches[index] = await createCache({ bus: hub.bus(peerId), peerId, clock: this.#clock, random });
      this.#least[index] = { ...this.#database };
    });
    await this.#pass(50);
    await Promise.all(opening);
    for (let ms = 0; ms < endMs; ms++) {
      if (this.#random.below(4) === 0) this.#read();
      if (this.#random.below(12) === 0) this.#write();
      await this.#pass(1);
    }
    await this.#pass(100);
    await Promise.all(this.#reads);
    for (const cache of this.#caches)
      for (const key of cache.keys()) this.#check(cache.get(key)!, this.#database, `${cache.peerId} holds ${key}`);
    for (const cache of this.#caches) {
      this.fills += cache.stats().fills;
      const closing = cache.close();
      await this.#pass(1);
      await closing;
    }
  }

  /** Lets virtual time pass. All promises settle meanwhile. */
  async #pass(ms: number): Promise<void> {
    for (let i = 0; i < ms; i++) {
      this.#clock.pass(1);
      await turn(1);
    }
  }

  #read(): void {
    const index = this.#random.below(this.#caches.length);
    const least = { ...this.#least[index] };
    const [row, other] = [this.#pick(), this.#pick()];
    const isPage = this.#random.below(2) === 0;
    const read = isPage ? this.#readPage(index, row, other) : this.#readRow(index, row);
    const name = `${this.#caches[index]!.peerId} at ${this.#clock.monotonicMs()} reads ${isPage ? 'the page of ' : ''}${row}`;
    this.#reads.push(read.then((found) => this.#check(found, least, name)));
  }

  #readRow(index: number, row: string): Promise<Versions> {
    const load = async (): Promise<Versions> => {
      const found = { [row]: this.#database[row]! };
      await this.#wait(this.#random.below(30));
      return found;
    };
    const cache = this.#caches[index]!;
    if (this.#random.below(2) === 0) return cache.getOrSet(row, load, { tags: [row] });
    const setsTags = cache.wrap(load, { name: '', key: () => row, tags: () => [row] });
    return setsTags();
  }

  #readPage(index: number, row: string, other: string): Promise<Versions> {
    const render = async (): Promise<Versions> => {
      const parts = [await this.#readRow(index, row), await this.#readRow(index, other)];
      await this.#wait(longestDelayMs + this.#random.below(10));
      return Object.assign({}, ...parts) as Versions;
    };
    return this.#caches[index]!.getOrSet(`page ${row} ${other}`, render, { tags: [row, other] });
  }

  /** An application invalidates a row after the database has confirmed the change. */
  #write(): void {
    const index = this.#random.below(this.#caches.length);
    const row = this.#pick();
    const version = ++this.#database[row]!;
    this.#clock.after(1 + this.#random.below(3), () => {
      this.#caches[index]!.invalidateTags(row);
      const least = this.#least[index]!;
      least[row] = Math.max(least[row]!, version);
    });
  }

  #check(found: Versions, least: Versions, what: string): void {
    for (const [row, version] of Object.entries(found))
      if (version < least[row]!) this.faults.push(`${what}: version ${version} of ${row} in place of ${least[row]}`);
  }

  #wait(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.after(ms, resolve));
  }

  #pick(): string {
    return rows[this.#random.below(rows.length)]!;
  }
}

for (const nodes of [1, 2, 4])
  test(`fills on ${nodes} nodes that overlap with invalidations return and leave no outdated data`, async () => {
    let fills = 0;
    for (let seed = 0; seed < 15; seed++) {
      const story = new FillStory(seed);
      await story.run(nodes);
      assert.deepEqual(story.faults, [], `seed ${seed}`);
      fills += story.fills;
    }
    assert.ok(fills > 500, `${fills} fills`);
  });
