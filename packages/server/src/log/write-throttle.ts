import { type Clock, pause } from '@dcache/base';

const pollIntervalMs = 5;
/** A batch waits at most this long, and as long again for each MiB. A fixed limit would let files pass at nearly their full rate. */
const delayStepMs = 1_000;

/** Resolves when the waiting batch of writes may enter a throttled log. That is well before the request timeout, so that they do not fail. */
export async function awaitThrottle(
  isThrottled: () => boolean,
  batchBytes: () => number,
  clock: Clock,
  requestTimeoutMs: number,
): Promise<void> {
  const startMs = clock.monotonicMs();
  const stepMs = Math.min(delayStepMs, requestTimeoutMs / 5);
  const maxDelayMs = (): number => Math.min(stepMs * (1 + batchBytes() / 1_048_576), 0.6 * requestTimeoutMs);
  while (isThrottled() && clock.monotonicMs() - startMs < maxDelayMs()) await pause(clock, pollIntervalMs);
}
