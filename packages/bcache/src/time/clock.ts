import type { Clock } from '@dcache/base';
import { isSystemClock } from './waking-clock.js';

/** Reads in one turn of the event loop that use the same cached time. */
const readsPerTime = 16;
const resolutionMs = 1;
/**
 * The cached time can be a little old. A value that expires within this time is therefore compared with the exact time.
 */
const exactMs = 1_000;

/** The functions of the process at its start. A test may replace them for a while. */
const { performance, setTimeout } = globalThis;
const { now: monotonicNow } = performance;

/** Monotonic time. With `deadlineMs`, it is exact if the deadline is near or over. */
export type ReadTime = (deadlineMs?: number) => number;

/**
 * Monotonic time for reads. Reading the clock of the system costs as much as the rest of a hit, so its time is used for
 * a millisecond, or for a few reads if the event loop does not turn. The clock or the fake timers of a test are asked
 * each time, because their time can advance within a turn.
 */
export function readClock(clock: Clock): { now: ReadTime; set: (nowMs: number) => void } {
  if (!isSystemClock(clock)) return { now: () => clock.monotonicMs(), set: () => {} };
  let nowMs = 0;
  /** Reads for which the cached time may still be used. */
  let readsLeft = 0;
  let isTimed = false;
  const expire = (): void => {
    isTimed = false;
    readsLeft = 0;
  };
  // Takes a time that was read for another purpose. It starts no timer, because a program that awaits something between
  // two calls would start one for each. So the time is used only while the timer of `readNow` runs.
  const set = (currentMs: number): void => {
    nowMs = currentMs;
    readsLeft = isTimed && isSystemTime() ? readsPerTime : 0;
  };
  const readNow = (): number => {
    nowMs = clock.monotonicMs();
    readsLeft = isSystemTime() ? readsPerTime : 0;
    if (isTimed || readsLeft === 0) return nowMs;
    isTimed = true;
    setTimeout(expire, resolutionMs).unref();
    return nowMs;
  };
  const now = (deadlineMs = Infinity): number => (readsLeft-- > 0 && deadlineMs - nowMs > exactMs ? nowMs : readNow());
  return { now, set };
}

function isSystemTime(): boolean {
  return (
    globalThis.performance === performance && performance.now === monotonicNow && globalThis.setTimeout === setTimeout
  );
}
