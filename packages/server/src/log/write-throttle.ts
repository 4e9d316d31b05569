import { type Clock, pause } from '@dcache/base';

const pollIntervalMs = 5;
/** Well below the request timeout, so that slowed writes do not fail. */
const maxDelayMs = 1_000;

/** Resolves when the next batch of writes may enter a throttled log. */
export async function awaitThrottle(isThrottled: () => boolean, clock: Clock, requestTimeoutMs: number): Promise<void> {
  const endMs = clock.monotonicMs() + Math.min(maxDelayMs, requestTimeoutMs / 5);
  while (isThrottled() && clock.monotonicMs() < endMs) await pause(clock, pollIntervalMs);
}
