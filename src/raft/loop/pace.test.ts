import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countedTicks, overdueFraction, ticksUntilWakeUp } from './pace.ts';

const electionTicks = 10;

test('an idle node wakes up less often after some time, unless a member does not answer', () => {
  const view = { electionTicks, quietCalls: 20, isAlone: false, isMissingResponse: false };
  assert.equal(ticksUntilWakeUp(view), 4);
  assert.equal(ticksUntilWakeUp({ ...view, quietCalls: 40 }), 8);
  assert.equal(ticksUntilWakeUp({ ...view, quietCalls: 40, isMissingResponse: true }), 4);
  assert.equal(ticksUntilWakeUp({ ...view, isAlone: true }), 20);
});

/** The silence of the leader after which a follower has counted a timeout. Its first call follows the heartbeat after `phase`. */
function timeoutAfter(ticks: number, phase: number): number {
  let silent = phase;
  let counted = countedTicks(ticks, silent, electionTicks);
  while (counted < electionTicks) {
    const step = silent < overdueFraction * electionTicks ? ticks : 1;
    silent += step;
    counted += countedTicks(step, silent, electionTicks);
  }
  return silent;
}

test('a follower times out after the same silence, however rarely it wakes up', () => {
  assert.equal(timeoutAfter(1, 1), 20);
  for (const ticks of [4, 8])
    for (let phase = 0; phase <= ticks; phase++) assert.equal(timeoutAfter(ticks, phase), 20, `${ticks}, ${phase}`);
});

test('a follower that was paused does not count a whole timeout at once', () => {
  assert.equal(countedTicks(8, 1_000, electionTicks), 5);
});
