import { type Clock, realTimers } from '#base';
import { isSystemClock, WakingClock } from './waking-clock.ts';

/** Maximum number of reads that share one cached time. */
const maxCachedReads = 16;
/** How long a cached time stays valid. */
const resolutionMs = 1;
/**
 * The cached time can be a little old. A value that expires within this time is therefore compared with the exact time.
 */
const exactTimeWindowMs = 1_000;

/** The original functions, captured so that a test's fake timers can be detected. */
const { performance } = globalThis;
const { setTimeout } = realTimers;
const { now: monotonicNow } = performance;

/** Returns monotonic time, which may be cached unless `deadlineMs` is near or has passed. */
export type ReadTime = (deadlineMs?: number) => number;

/**
 * Returns a cached monotonic clock for reads. Reading the system clock costs as much as the rest of a hit, so its
 * result is reused for up to a millisecond, or for a few reads if the event loop is blocked. Test clocks and fake
 * timers are never cached, because their time can advance within a turn.
 *
 * `now` returns the time. `set` updates the cached time with a reading that the caller already has.
 */
export function createCachedClock(clock: Clock): { now: ReadTime; set: (nowMs: number) => void } {
  const readClock = clock instanceof WakingClock ? () => clock.peekMs() : () => clock.monotonicMs();
  if (!isSystemClock(clock)) return { now: readClock, set: () => {} };
  let nowMs = 0;
  /** Reads for which the cached time may still be used. */
  let readsLeft = 0;
  let hasTimer = false;
  const expire = (): void => {
    hasTimer = false;
    readsLeft = 0;
  };
  // Caches a time that was read for another purpose. This starts no timer, because an application that awaits between
  // calls would start a timer for every call. The time is therefore used only while `readNow`'s timer is running.
  const set = (currentMs: number): void => {
    nowMs = currentMs;
    readsLeft = hasTimer && hasRealTimers() ? maxCachedReads : 0;
  };
  const readNow = (): number => {
    nowMs = readClock();
    readsLeft = hasRealTimers() ? maxCachedReads : 0;
    if (hasTimer || readsLeft === 0) return nowMs;
    hasTimer = true;
    setTimeout(expire, resolutionMs).unref();
    return nowMs;
  };
  const now = (deadlineMs = Infinity): number =>
    readsLeft-- > 0 && deadlineMs - nowMs > exactTimeWindowMs ? nowMs : readNow();
  return { now, set };
}

function hasRealTimers(): boolean {
  return (
    globalThis.performance === performance && performance.now === monotonicNow && globalThis.setTimeout === setTimeout
  );
}
