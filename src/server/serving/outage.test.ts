import assert from 'node:assert/strict';
import { test } from 'node:test';
import { trackOutage } from './outage.ts';

function running() {
  const state = { nowMs: 0, leader: 1 };
  const node = { leader: () => state.leader, isUp: () => state.leader !== 0 };
  const settings = { backupTakeoverMs: 10_000, requestTimeoutMs: 5_000 };
  const checkTransient = trackOutage(node, settings, { monotonicMs: () => state.nowMs });
  const isTransientAfter = (seconds: number): boolean => {
    for (let left = seconds; left > 0; left--) {
      checkTransient();
      state.nowMs += 1_000;
    }
    return checkTransient();
  };
  assert.equal(isTransientAfter(20), false);
  return { state, isTransientAfter };
}

test('an outage counts as passing for a minute, and until the commands for the former leader have timed out', () => {
  const { state, isTransientAfter } = running();
  state.leader = 0;
  assert.deepEqual([isTransientAfter(59), isTransientAfter(1)], [true, false]);
  state.leader = 2;
  assert.deepEqual([isTransientAfter(9), isTransientAfter(1)], [true, false]);
});

test('a pause is an outage, because commands time out before the node learns of its new leader', () => {
  const { state, isTransientAfter } = running();
  state.nowMs += 16_000;
  assert.equal(isTransientAfter(0), true);
});
