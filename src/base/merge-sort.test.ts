import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mergeSort } from './merge-sort.ts';
import { SeededRandom } from './random.ts';
import { finish } from './steps.ts';

test('items are sorted in steps as at once, and equal ones keep their order', () => {
  const random = new SeededRandom(5);
  for (const size of [0, 1, 2_048, 2_049, 10_000]) {
    const items = Array.from({ length: size }, (_, at) => ({ at, weight: random.below(100) }));
    const compare = (one: { weight: number }, other: { weight: number }): number => one.weight - other.weight;
    assert.deepEqual(finish(mergeSort(items, compare)), [...items].sort(compare));
  }
});
