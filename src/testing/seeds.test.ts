import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isFullRun } from './full-run.ts';
import { seeds } from './seeds.ts';

/** The full run adds one random seed. */
const fixedOf = (all: readonly number[]): readonly number[] => (isFullRun ? all.slice(0, -1) : all);

test('a simulation without any time still runs the first seed', () => {
  assert.deepEqual(fixedOf([...seeds({ shares: 0 })]), [1]);
});

test('a simulation continues after its time until it has reached its goals', () => {
  const used: number[] = [];
  for (const seed of seeds({ shares: 0, missing: () => (used.includes(4) ? [] : ['a crash']) })) used.push(seed);
  assert.deepEqual(fixedOf(used), [1, 2, 3, 4]);
});

test('a goal that no seed reaches fails the simulation', () => {
  assert.throws(() => [...seeds({ shares: 0, missing: () => ['a crash'] })], /60 seeds did not reach: a crash/);
});
