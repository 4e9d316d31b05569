import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Traffic } from './traffic.ts';

test('the bytes of all connections are counted, and rates are averages since an earlier question', () => {
  let nowMs = 0;
  const traffic = new Traffic({ monotonicMs: () => nowMs });
  const open = { received: 100, sent: 1_000 };
  nowMs = 2_000;
  assert.deepEqual(traffic.takeSample([open], 10), {
    received: 100,
    sent: 1_000,
    perSecond: { received: 50, sent: 500, commands: 5 },
  });
  // Another program asks soon after: the rate has the same beginning.
  nowMs = 2_500;
  assert.equal(traffic.takeSample([open], 10).perSecond.commands, 4);
  traffic.addClosedConnection(open);
  nowMs = 12_000;
  const { received, perSecond } = traffic.takeSample([{ received: 900, sent: 0 }], 110);
  assert.deepEqual([received, perSecond.received, perSecond.commands], [1_000, 90, 10]);
});
