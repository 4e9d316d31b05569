import { type Clock, pause } from '#base';

/** With a short request timeout, `delayStepMs` is reduced so that this many steps fit in the timeout. */
const minStepsPerTimeout = 5;

/** The total delay is at most this fraction of the request timeout. */
const maxTimeoutShare = 0.6;

const pollIntervalMs = 5;
/**
 * A batch waits for at most one step of this length, plus one step per MiB of its size. A fixed delay would barely slow
 * down large values.
 */
const delayStepMs = 1_000;

/**
 * Delays a batch of writes while the log is throttled. The delay stays well below the request timeout, so that the
 * writes do not time out.
 */
export async function awaitThrottle(
  isThrottled: () => boolean,
  batchBytes: () => number,
  clock: Clock,
  requestTimeoutMs: number,
): Promise<void> {
  const startMs = clock.monotonicMs();
  const stepMs = Math.min(delayStepMs, requestTimeoutMs / minStepsPerTimeout);
  const maxDelayMs = (): number =>
    Math.min(stepMs * (1 + batchBytes() / 1_048_576), maxTimeoutShare * requestTimeoutMs);
  while (isThrottled() && clock.monotonicMs() - startMs < maxDelayMs()) await pause(clock, pollIntervalMs);
}
