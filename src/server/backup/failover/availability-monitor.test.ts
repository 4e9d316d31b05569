import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Availability, ServingMonitor } from '#protocol/commands';
import { HandClock } from '#testing';
import { LeaseTable } from '../../replica/lease/lease-table.ts';
import type { LeaseState } from '../lease/writer-lease.ts';
import { reasons } from '../policy/failover-policy.ts';
import { AvailabilityMonitor } from './availability-monitor.ts';

test("the requests of an embedded node follow the writer's lease, also while its commands wait for a failover", () => {
  const clock = new HandClock();
  const serving = new ServingMonitor({ clock });
  let state: LeaseState = 'valid';
  const compute = (lease: LeaseState): Availability => ({
    kind: 'failing-over',
    reason: lease === 'expired' ? reasons.leaseExpired : reasons.failingOver,
  });
  const context = {
    clock,
    replica: { serving, leaseTable: new LeaseTable() },
    timing: { tickMs: 100 },
    lease: { tick() {}, checkExpired: () => state === 'expired', checkState: () => state, checkRemainingMs: () => 0 },
    tasks: { signal: new AbortController().signal, wake() {} },
    changes: { listen() {} },
  };
  new AvailabilityMonitor(context, { checkLeaseState: () => state }, compute).start();
  const verdicts = (['confirming', 'valid', 'expired', 'valid'] as const).map((next) => {
    state = next;
    clock.pass(100);
    return serving.admit('request', 'election');
  });
  assert.deepEqual(verdicts, ['wait', 'run', { code: 'not-ready', message: reasons.leaseExpired }, 'run']);
});
