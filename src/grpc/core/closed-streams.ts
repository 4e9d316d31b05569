import { QueueMap } from '#base';

/** Why a stream is not open. */
export type ClosedBy =
  /** A later stream was opened first, so this one can no longer be opened (RFC 9113 §5.1.1). */
  | 'skipped'
  /**
   * The server completed its response or reset the stream while the client was still sending. Late frames must be
   * ignored.
   */
  | 'server'
  /** The client reset the stream. */
  | 'client'
  /** Both sides have finished. */
  | 'end';

/**
 * Maximum number of closed streams to remember. By the time a stream is forgotten, thousands of newer streams have
 * closed, so a late frame is very unlikely.
 */
const maxRemembered = 4_096;

/** Maximum number of remembered gaps. */
const maxGaps = 64;

/**
 * Remembers why streams were closed, for late frames (RFC 9113 §5.1, "closed"). Stores only the latest streams that did
 * not end normally on both sides.
 */
export class ClosedStreams {
  readonly #reasons = new QueueMap<number, ClosedBy>();
  /** Ranges of skipped stream IDs. Both bounds are exclusive. */
  readonly #gaps: (readonly [below: number, above: number])[] = [];

  /** Records a newly opened stream. `last` is the previous highest stream ID. */
  onOpened(id: number, last: number): void {
    // Client stream IDs are odd, so a step of two skips nothing.
    if (id <= last + 2) return;
    this.#gaps.push([last, id]);
    if (this.#gaps.length > maxGaps) this.#gaps.shift();
  }

  remember(id: number, reason: ClosedBy): void {
    this.#reasons.set(id, reason);
    if (this.#reasons.size > maxRemembered) this.#reasons.delete(this.#reasons.oldestKey()!);
  }

  /** Call when the client finishes a stream that the server had already closed. */
  onClientEnded(id: number): void {
    this.#reasons.delete(id);
  }

  reasonOf(id: number): ClosedBy {
    const reason = this.#reasons.get(id);
    if (reason) return reason;
    return this.#gaps.some(([below, above]) => id > below && id < above) ? 'skipped' : 'end';
  }
}
