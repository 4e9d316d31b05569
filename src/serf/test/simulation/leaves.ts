import { SeededRandom } from '#base';
import { SimulatedPool } from './pool.ts';

export interface LeaveOutcome {
  readonly violation?: { readonly check: string; readonly message: string };
}

/**
 * Most members of a pool leave, as in a deployment. No packet is lost, so each remaining member must have reported each
 * leave when the last process ends, and must never report a failure.
 */
export function simulateLeaves({ seed }: { readonly seed: number }): LeaveOutcome {
  const random = new SeededRandom(seed);
  const remaining = 1 + random.below(3);
  const failures: string[] = [];
  const pool = new SimulatedPool({
    seed,
    size: remaining + 1 + random.below(7),
    timing: { leavePropagateDelayMs: 300, probeIntervalMs: random.below(2) === 0 ? 1000 : 200, probeTimeoutMs: 100 },
    onEvent(observer, event, nowMs) {
      if (event.type === 'member-failed' && observer.index < remaining)
        failures.push(`${observer.name} reports ${event.member.name} as failed at ${nowMs} ms`);
    },
  });
  const leaving = pool.members.slice(remaining);
  pool.joinAll();
  pool.time.run(120_000, () => pool.members.every(({ core }) => core.roster.size === pool.members.length));
  pool.time.run(3_000);
  for (const member of leaving) {
    pool.time.run(random.below(1_500));
    pool.leave(member);
  }
  pool.time.run(20_000, () => leaving.every(({ crashed }) => crashed));
  const unaware = pool.members.slice(0, remaining).find(({ core }) => core.roster.count('left') < leaving.length);
  pool.time.run(10_000);
  if (failures.length > 0) return { violation: { check: 'a leave is no failure', message: failures.join('; ') } };
  if (!unaware) return {};
  return { violation: { check: 'a leave is reported', message: `${unaware.name} still lists a member that has left` } };
}
