import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RunningFills } from './running-fills.ts';

test('a key is watched until the last of its fills has ended', () => {
  const fills = new RunningFills();
  const [endFirst, endSecond] = [fills.begin(1, 10), fills.begin(1, 20)];
  endFirst();
  assert.deepEqual([fills.isUnchangedSince(1, 20), fills.oldestStart()], [true, 20]);
  endSecond();
  assert.deepEqual([fills.isUnchangedSince(1, 20), fills.oldestStart()], [false, Number.POSITIVE_INFINITY]);
});
