import { settingName } from '#base';
import { DcacheError } from '#protocol/commands';

/** The default for `--script-timeout`. */
export const defaultScriptTimeoutMs = 1_000;
/** Extra CPU time allowed for each distinct key that a script uses. */
const extraMsPerKey = 0.03;
/** Extra CPU time per item of the script's largest collection. Reading a million IDs into Lua takes seconds. */
const extraMsPerItem = 0.005;
/** Delay before the first CPU time reading, which costs as much as a short script. */
const firstReadingDelayMs = 1;
/** The interval between subsequent CPU time readings. */
const readingIntervalMs = 5;
/** How often to tell other nodes that this node is busy. */
const announcementIntervalMs = 100;

export interface TimeLimitOptions {
  readonly monotonicMs: () => number;
  /** Returns this thread's CPU time, which excludes time spent waiting for the CPU. Defaults to `monotonicMs`. */
  readonly cpuMs?: () => number;
  /** Defaults to `defaultScriptTimeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /** Called periodically while a script is blocking the node. */
  readonly announceBusy?: () => void;
}

/**
 * Starts timing a script, and returns a function that throws once it has timed out
 * (docs/design/scripts.md#time-limits). `usedKeyCount` returns the number of distinct keys used so far. Work on new
 * keys is exempt, because their number is limited separately. A script that deletes a large queue thus gets the time it
 * needs, while an endless loop gets only `timeoutMs`. `largestCollectionSize` returns the item count of the largest
 * collection used so far, which also extends the limit. The function also calls `announceBusy` when that is due.
 */
export function startTimeLimit(
  options: TimeLimitOptions,
  usedKeyCount: () => number,
  largestCollectionSize: () => number = () => 0,
): () => void {
  const { monotonicMs, cpuMs = monotonicMs, timeoutMs = defaultScriptTimeoutMs, announceBusy } = options;
  const startedAtMs = monotonicMs();
  let nextReadingAtMs = startedAtMs + firstReadingDelayMs;
  let nextAnnouncementAtMs = startedAtMs + announcementIntervalMs;
  let firstCpuMs: number | undefined;
  let keyCount = 0;
  let exemptMs = 0;
  return () => {
    const nowMs = monotonicMs();
    if (nowMs < nextReadingAtMs) return;
    nextReadingAtMs = nowMs + readingIntervalMs;
    if (nowMs >= nextAnnouncementAtMs) {
      nextAnnouncementAtMs = nowMs + announcementIntervalMs;
      announceBusy?.();
    }
    firstCpuMs ??= cpuMs();
    // Cap at elapsed time, because some systems count CPU time in coarse steps.
    const usedMs = Math.min(cpuMs() - firstCpuMs, nowMs - startedAtMs);
    if (usedKeyCount() > keyCount) {
      keyCount = usedKeyCount();
      // Exempt twice the time used so far, because a script may need as long again after its last new key, for example
      // to return what it has read.
      exemptMs = Math.min(2 * usedMs, keyCount * extraMsPerKey);
    }
    if (usedMs - exemptMs > timeoutMs + largestCollectionSize() * extraMsPerItem)
      throw new DcacheError(
        'timeout',
        `the script ran for more than ${timeoutMs} ms and was terminated; nothing was done. Split its work, or raise ` +
          `${settingName('script-timeout')}`,
      );
  };
}
