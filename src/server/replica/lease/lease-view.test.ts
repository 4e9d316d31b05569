import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LeaseTable } from './lease-table.ts';
import { LeaseView } from './lease-view.ts';

test('a thread whose clock was far ahead goes on asking for leases', () => {
  // The first message of a process waits until this process takes over the node. Its delay counts as a difference of the clocks.
  let nowMs = 3_600_000;
  let renewals = 0;
  const view = new LeaseView(new LeaseTable().memory, { monotonicMs: () => nowMs, wallMs: () => 0 }, () => renewals++);
  view.checkOpen();
  for (nowMs = 0; nowMs < 30; nowMs++) view.checkOpen();
  assert.equal(renewals, 4);
});

test('a lease that is renewed during a read does not hide the entry that came before it', () => {
  const table = new LeaseTable();
  table.open({ monotonicMs: 100, wallMs: 0 }, 50);
  // The thread of the node runs while this one reads its clock.
  const wallMs = (): number => {
    table.count({ data: new Uint8Array(1_000_000) });
    table.open({ monotonicMs: 100, wallMs: 100 }, 50);
    return 10;
  };
  const view = new LeaseView(table.memory, { monotonicMs: () => 10, wallMs }, () => {});
  const find = view.guard(() => ({ expiresAtMs: 0 }), Date.now);
  assert.equal(find(Uint8Array.of(1)), 'ask');
});
