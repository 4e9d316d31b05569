import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LeaseTable } from './lease-table.js';
import { LeaseView } from './lease-view.js';

test('a thread whose clock was far ahead goes on asking for leases', () => {
  // The first message of a process waits until this process takes over the node. Its delay counts as a difference of the clocks.
  let nowMs = 3_600_000;
  let renewals = 0;
  const view = new LeaseView(new LeaseTable().memory, { monotonicMs: () => nowMs, wallMs: () => 0 }, () => renewals++);
  view.isOpen();
  for (nowMs = 0; nowMs < 30; nowMs++) view.isOpen();
  assert.equal(renewals, 4);
});
