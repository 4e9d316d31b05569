import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ticksUntilWakeUp } from './pace.ts';

const electionTicks = 10;

test('an idle node wakes up less often after some time, unless a member does not answer', () => {
  const view = { electionTicks, quietCalls: 20, isAlone: false, isMissingResponse: false };
  assert.equal(ticksUntilWakeUp(view), 4);
  assert.equal(ticksUntilWakeUp({ ...view, quietCalls: 40 }), 8);
  assert.equal(ticksUntilWakeUp({ ...view, quietCalls: 40, isMissingResponse: true }), 4);
  assert.equal(ticksUntilWakeUp({ ...view, isAlone: true }), 20);
});
