import type { SessionStamp } from './command.ts';

/**
 * Limits how far a session's writes may run ahead of its oldest unanswered write, which is one that is still waiting
 * for its reply. The cluster must keep the replies to all writes from that one on, and stores only 4,096 replies per
 * session.
 */
export const maxUnanswered = 4_000;

/** A power of two above `maxUnanswered`. */
const ringLength = 4_096;

/**
 * Assigns sequence numbers to a session's writes. The cluster stores the reply for each number, so an unanswered write
 * can be resent to any node with the same number and is still applied only once (Raft thesis §6.3).
 */
export class WriteSequence {
  /** The id of the session. */
  readonly session: number;
  #lastSequence = 0;
  /** Holds 1 for each unanswered write, indexed by sequence number modulo `ringLength`. */
  readonly #ring = new Uint8Array(ringLength);
  #unansweredCount = 0;
  /** All writes below this number have received a reply. */
  #lowestUnanswered = 1;

  constructor(session: number) {
    this.session = session;
  }

  /** Number of unanswered writes. */
  get unanswered(): number {
    return this.#unansweredCount;
  }

  /**
   * Returns the stamp for a new write. Returns undefined if too many writes follow the oldest unanswered one, and the
   * caller must then open a new session. `after` is the sequence number of a write that must be processed first.
   */
  next(after?: number): SessionStamp | undefined {
    while (this.#lowestUnanswered <= this.#lastSequence && this.#ring[this.#lowestUnanswered % ringLength] === 0)
      this.#lowestUnanswered++;
    const sequence = this.#lastSequence + 1;
    if (sequence - this.#lowestUnanswered >= maxUnanswered) return undefined;
    this.#lastSequence = sequence;
    this.#ring[sequence % ringLength] = 1;
    this.#unansweredCount++;
    const { session } = this;
    const lowestUnanswered = this.#lowestUnanswered;
    return after ? { session, sequence, lowestUnanswered, after } : { session, sequence, lowestUnanswered };
  }

  /** Call once a write has its reply or is cancelled, and will not be resent. Ignores stamps from other sessions. */
  end({ session, sequence }: SessionStamp): void {
    if (session !== this.session || sequence < this.#lowestUnanswered || this.#ring[sequence % ringLength] === 0)
      return;
    this.#ring[sequence % ringLength] = 0;
    this.#unansweredCount--;
  }
}
