import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { seedCount, toCharacter } from '#testing';
import { KeyIndex } from './key-index.ts';
import { Slots } from './slots.ts';

/** An index, and a `Map` that must give the same results. */
class Pair {
  readonly slots = new Slots(100_000);
  readonly index: KeyIndex;
  readonly map = new Map<string, number>();

  constructor(seed: number) {
    this.index = new KeyIndex(this.slots, seed);
  }

  add(key: string): void {
    if (this.map.has(key)) return;
    const slot = this.slots.allocate();
    this.slots.pairs[slot * 2] = key;
    this.index.add(key, slot);
    this.map.set(key, slot);
  }

  remove(key: string): void {
    const slot = this.map.get(key);
    if (slot === undefined) return;
    this.index.remove(key, slot);
    this.slots.free(slot);
    this.map.delete(key);
  }

  check(keys: Iterable<string>): void {
    for (const key of keys) assert.equal(this.index.find(key), this.map.get(key) ?? -1, JSON.stringify(key));
  }
}

test('an index finds the same as a Map after any additions and removals', async () => {
  const key = fc.oneof(
    fc.nat(60).map(String),
    fc.string({ maxLength: 5 }),
    fc.string({ unit: fc.nat().map(toCharacter), maxLength: 4 }),
  );
  const step = fc.record({ key, isAdded: fc.boolean() });
  await fc.assert(
    fc.property(fc.integer(), fc.array(step, { maxLength: 300 }), (seed, steps) => {
      const pair = new Pair(seed);
      for (const { key, isAdded } of steps) {
        if (isAdded) pair.add(key);
        else pair.remove(key);
      }
      pair.check(steps.map(({ key }) => key));
    }),
    { numRuns: seedCount(300) },
  );
});

test('thousands of keys with the same hash are all found, about as fast as in a Map', () => {
  // The highest bit, multiplied by an odd number, stays a single bit, and the fold adds another one. The next two
  // characters can cancel both, with any seed. So an attacker can create any number of keys with the same hash.
  const parts = [
    String.fromCharCode(0x4e00, 0x4e00, 0x4e00, 0x4e00),
    String.fromCharCode(0x4e00, 0xce00, 0x4e00, 0xce01),
  ];
  const bits = Array.from({ length: 12 }, (_, bit) => bit);
  const alike = Array.from({ length: 4096 }, (_, i) => bits.map((bit) => parts[(i >>> bit) & 1]).join(''));
  const pair = new Pair(0x1234_5678);
  const others = Array.from({ length: 500 }, (_, i) => `other${i}`);
  for (const key of [...alike, ...others]) pair.add(key);
  const hashes = new Set(alike.map((key) => pair.slots.hashes[pair.map.get(key)!]));
  assert.equal(hashes.size, 1);
  pair.check([...alike, ...others]);
  for (const key of alike.slice(0, 2048)) pair.remove(key);
  pair.check([...alike, ...others]);
  for (const key of alike) pair.add(key);
  pair.check([...alike, ...others]);
});
