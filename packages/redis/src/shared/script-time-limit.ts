import { settingName } from '@dcache/base';
import { DcacheError } from '@dcache/protocol/commands';

/** The default of `--script-timeout`, in milliseconds. */
export const defaultScriptTimeoutMs = 1_000;
/** The CPU time that a script may spend for each key that it uses for the first time, without counting. In milliseconds. */
const keyMs = 0.03;
/** The same for each item of the largest collection that it uses. Reading a million ids into Lua takes seconds. */
const itemMs = 0.005;
/** Reading the CPU time costs as much as a short script. So it begins after this time, in milliseconds. */
const shortScriptMs = 1;
/** Interval of the later readings. */
const readingMs = 5;
/** Interval at which other nodes learn that this one is busy. */
const announcementMs = 100;

export interface TimeLimitOptions {
  readonly monotonicMs: () => number;
  /** The CPU time of this thread. Time in which others use the CPU does not count. Default `monotonicMs`. */
  readonly cpuMs?: () => number;
  /** Default `defaultScriptTimeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /** Called regularly while a script blocks the node. */
  readonly announceBusy?: () => void;
}

/**
 * Returns a function that throws when the time of a script that starts now is over (docs/design/scripts.md#time-limits). `usedKeys` returns the number of
 * different keys that it has used. Work on new keys does not count, because their number has a limit of its own. So a script that
 * deletes a large queue gets the time that it needs, and an endless loop gets only `timeoutMs`.
 */
export function timeLimit(
  options: TimeLimitOptions,
  usedKeys: () => number,
  largestSize: () => number = () => 0,
): () => void {
  const { monotonicMs, cpuMs = monotonicMs, timeoutMs = defaultScriptTimeoutMs, announceBusy } = options;
  const startMs = monotonicMs();
  let nextReadingMs = startMs + shortScriptMs;
  let nextAnnouncementMs = startMs + announcementMs;
  let firstCpuMs: number | undefined;
  let keys = 0;
  let uncountedMs = 0;
  return () => {
    const nowMs = monotonicMs();
    if (nowMs < nextReadingMs) return;
    nextReadingMs = nowMs + readingMs;
    if (nowMs >= nextAnnouncementMs) {
      nextAnnouncementMs = nowMs + announcementMs;
      announceBusy?.();
    }
    firstCpuMs ??= cpuMs();
    // Where only the CPU time of the process is known, it can pass faster than the clock.
    const usedMs = Math.min(cpuMs() - firstCpuMs, nowMs - startMs);
    if (usedKeys() > keys) {
      keys = usedKeys();
      // Twice: after its last key, a script may remove as many members from an index, or return what it has read.
      uncountedMs = Math.min(2 * usedMs, keys * keyMs);
    }
    if (usedMs - uncountedMs > timeoutMs + largestSize() * itemMs)
      throw new DcacheError(
        'timeout',
        `the script ran for more than ${timeoutMs} ms and was ended; nothing was done. Divide its work, or raise ` +
          `${settingName('script-timeout')}`,
      );
  };
}
