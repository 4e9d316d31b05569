import { type Clock, systemClock } from '#base';

/** A longer gap between two readings counts as this time, in milliseconds. */
const maxStepMs = 40;

let readMs = systemClock.monotonicMs();
let skippedMs = 0;
let isTicking = false;

function monotonicMs(): number {
  if (!isTicking) systemClock.every(maxStepMs / 4, monotonicMs);
  isTicking = true;
  const nowMs = systemClock.monotonicMs();
  skippedMs += Math.max(0, nowMs - readMs - maxStepMs);
  readMs = nowMs;
  return nowMs - skippedMs;
}

/**
 * A real clock that stands still while this process is paused or gets no processor. Give it to components in this process whose
 * timeouts are not the subject of the test.
 */
export const steadyClock: Clock = {
  monotonicMs,
  wallMs: () => systemClock.wallMs(),
  every: (intervalMs, run) => systemClock.every(intervalMs, run),
  after(delayMs, run) {
    const dueMs = monotonicMs() + delayMs;
    const check = (): void => {
      const leftMs = dueMs - monotonicMs();
      if (leftMs > 1) cancel = systemClock.after(Math.ceil(leftMs), check);
      else run();
    };
    let cancel = systemClock.after(delayMs, check);
    return () => cancel();
  },
};
