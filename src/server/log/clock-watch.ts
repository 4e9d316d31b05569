import type { Logger } from '#base';
import type { LogTime } from './log-time.ts';
import type { TimeSource } from './waking-clock.ts';

/** A smaller difference can be the transit time of a timestamp. */
const maxDifferenceMs = 5_000;
/** The difference must last this long, because a node that has just started or woken up has an old timestamp. */
export const minDurationMs = 10_000;
export const warningIntervalMs = 600_000;

/** Returns a periodic task that warns while the wall clock differs from log time, which distorts TTLs (see `LogTime`). */
export function createClockWatch(
  time: Pick<LogTime, 'knownMs'>,
  clock: TimeSource,
  logger: Pick<Logger, 'warn'>,
): () => void {
  let differsSinceMs: number | undefined;
  let warnedAtMs = Number.NEGATIVE_INFINITY;
  return () => {
    const nowMs = clock.monotonicMs();
    const logMs = time.knownMs();
    const aheadMs = Math.round(clock.wallMs() - logMs);
    differsSinceMs = logMs === 0 || Math.abs(aheadMs) <= maxDifferenceMs ? undefined : (differsSinceMs ?? nowMs);
    if (nowMs - (differsSinceMs ?? nowMs) < minDurationMs || nowMs - warnedAtMs < warningIntervalMs) return;
    warnedAtMs = nowMs;
    logger.warn(
      { aheadMs },
      `this node's clock is ${Math.round(Math.abs(aheadMs) / 1_000)} s ${aheadMs > 0 ? 'ahead of' : 'behind'} the cluster's time; ` +
        "check NTP on all nodes. Until the cluster's time has reached the leader's clock, TTLs run at half or double speed, " +
        'and absolute expiry times are wrong by that difference',
    );
  };
}
