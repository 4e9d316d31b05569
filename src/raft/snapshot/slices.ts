import type { Clock } from '#base';

/** How long the consumer may run before yielding to the event loop, in milliseconds. */
const sliceMs = 2;
/** Size of a slice. It is small, so that the time is checked often. */
const sliceBytes = 16 * 1024;

/**
 * Splits chunks into small slices, and lets the event loop run every few milliseconds. Without this, chunks that have
 * already arrived would all be consumed in one turn, because awaiting them does not yield to the event loop. A state
 * machine that restores 50 MB per second would then block it for tens of milliseconds.
 */
export async function* inSlices(
  chunks: AsyncIterable<Uint8Array>,
  clock: Clock,
  defer: (run: () => void) => void,
): AsyncGenerator<Uint8Array> {
  const yieldToEventLoop = (): Promise<void> => new Promise(defer);
  await yieldToEventLoop();
  let deadlineMs = clock.monotonicMs() + sliceMs;
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at += sliceBytes) {
      if (clock.monotonicMs() >= deadlineMs) {
        await yieldToEventLoop();
        deadlineMs = clock.monotonicMs() + sliceMs;
      }
      yield chunk.subarray(at, at + sliceBytes);
    }
  }
}
