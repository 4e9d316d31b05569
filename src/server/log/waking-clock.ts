import type { Clock } from '#base';

export type TimeSource = Pick<Clock, 'monotonicMs' | 'wallMs'>;

/** Clock differences below this are treated as measurement noise, in milliseconds. */
const noiseMs = 50;

/**
 * Returns a clock whose monotonic time keeps counting while the machine is suspended. On Linux, the monotonic clock
 * stops during a suspension, so the wall clock appears to jump ahead. The machine's uptime distinguishes this from a
 * clock change. Reading the uptime is slow, so it is read only after such a jump.
 */
export function suspendAwareClock(clock: TimeSource, uptimeMs: () => number): TimeSource {
  /** How far the wall clock and the uptime were ahead of the monotonic clock at the last jump. */
  let wallAheadMs = clock.wallMs() - clock.monotonicMs();
  // The order of the readings matters: a pause of the process between two of them must not look like a suspension.
  let uptimeAheadMs = -clock.monotonicMs() + uptimeMs();
  let suspendedMs = 0;
  return {
    wallMs: () => clock.wallMs(),
    monotonicMs: () => {
      const jumpMs = clock.wallMs() - clock.monotonicMs() - wallAheadMs;
      if (Math.abs(jumpMs) > noiseMs) {
        const missedMs = Math.max(0, uptimeMs() - clock.monotonicMs() - uptimeAheadMs);
        wallAheadMs += jumpMs;
        uptimeAheadMs += missedMs;
        // The wall clock is more precise than the uptime.
        if (missedMs > noiseMs) suspendedMs += Math.abs(jumpMs - missedMs) < noiseMs ? jumpMs : missedMs;
      }
      return clock.monotonicMs() + suspendedMs;
    },
  };
}
