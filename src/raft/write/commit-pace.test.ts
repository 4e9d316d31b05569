import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommitPace } from './commit-pace.ts';

/** Returns the number of ticks for which the quorum counts as slow after a commit that took `ticks`. */
function slowTicksAfter(ticks: number): number {
  const pace = new CommitPace(10);
  for (let left = ticks; left >= 0; left--) pace.tick(1, 0, 1);
  let count = 0;
  for (; pace.isSlow; count++) pace.tick(1, 1, 1);
  return count;
}

test('a quorum counts as slow for as long as its slow commit took, up to a limit', () => {
  assert.deepEqual([0, 10, 11, 40, 1_000].map(slowTicksAfter), [0, 0, 11, 40, 100]);
});

test('a busy log that always has uncommitted entries is not slow', () => {
  const pace = new CommitPace(10);
  for (let tick = 0; tick < 100; tick++) {
    pace.tick(1, tick, tick + 5);
    assert.equal(pace.isSlow, false);
  }
});
