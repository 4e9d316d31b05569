import { defaultWindow } from '../core/frame.ts';

/** A smaller request takes so little time to upload that it shows nothing about the link. */
const minMeasuredBytes = 8_192;
/** The rate that applies until a faster one has been measured: 256 kbit/s. */
const minBytesPerMs = 32;
/** An upload may be this many times slower than the last one. */
const safetyFactor = 3;

/**
 * Estimates how long a connection may need to upload its requests. The client cannot observe an upload, because the
 * operating system buffers it and the server does not acknowledge its parts.
 */
export class UploadRate {
  #bytesPerMs = minBytesPerMs;

  /** Records a call that has ended. A failure discards the measurement, because the link may have become slower. */
  record(requestBytes: number, elapsedMs: number, isSuccess: boolean): void {
    const measured = isSuccess ? requestBytes / Math.max(1, elapsedMs) : 0;
    this.#bytesPerMs = Math.max(minBytesPerMs, measured / safetyFactor);
  }

  /** Whether to `record` a call with a request of this size. */
  isMeasurable(requestBytes: number): boolean {
    return requestBytes >= minMeasuredBytes;
  }

  /**
   * Returns the longest time that the first of these calls should need to reach the server. A call that has moved gets
   * the minimum rate, because the cause may be a slower link, which all connections share.
   */
  estimateMs(calls: Iterable<{ readonly requestBytes: number; readonly hasMoved?: boolean }>): number {
    let totalMs: number | undefined;
    for (const { requestBytes, hasMoved } of calls) {
      const uploadMs = requestBytes / (hasMoved ? minBytesPerMs : this.#bytesPerMs);
      // Requests are sent in order, except that those above the initial flow control window take turns.
      if (totalMs === undefined) totalMs = uploadMs;
      else if (requestBytes > defaultWindow) totalMs += uploadMs;
    }
    return totalMs ?? 0;
  }
}
