import type { Clock } from '@dcache/base';

/** Time for which a message waits at most, in milliseconds. A node that is further behind sends it all the same. */
const maxWaitMs = 1_000;
/** The same limit for the size of all waiting messages, in bytes. */
const maxBytes = 16_777_216;
const overheadBytes = 256;

interface Waiting {
  readonly revision: number;
  readonly bytes: number;
  readonly untilMs: number;
  readonly deliver: () => void;
}

/**
 * Messages do not use the log, so they could reach a node before the writes that their publisher has sent earlier. Here they wait until
 * this node has applied these writes. They keep their order.
 */
export class MessageOrder {
  readonly #applied: () => number;
  readonly #clock: Pick<Clock, 'monotonicMs' | 'after'>;
  #waiting: Waiting[] = [];
  #bytes = 0;

  /** `applied` returns the revision of this node. */
  constructor(applied: () => number, clock: Pick<Clock, 'monotonicMs' | 'after'>) {
    this.#applied = applied;
    this.#clock = clock;
  }

  /** Whether a message may be delivered now whose publisher has written up to this revision. */
  isDue(revision: number): boolean {
    return this.#waiting.length === 0 && (revision === 0 || this.#applied() >= revision);
  }

  /** Calls `deliver` when the message is due. */
  add(revision: number, bytes: number, deliver: () => void): void {
    if (this.isDue(revision)) return deliver();
    const untilMs = this.#clock.monotonicMs() + maxWaitMs;
    this.#bytes += bytes + overheadBytes;
    if (this.#waiting.push({ revision, bytes, untilMs, deliver }) === 1) this.#clock.after(1, this.#look);
  }

  readonly #look = (): void => {
    const [applied, nowMs, isFull] = [this.#applied(), this.#clock.monotonicMs(), this.#bytes > maxBytes];
    const end = isFull ? -1 : this.#waiting.findIndex(({ revision, untilMs }) => revision > applied && untilMs > nowMs);
    const due = this.#waiting.splice(0, end === -1 ? this.#waiting.length : end);
    if (this.#waiting.length > 0) this.#clock.after(1, this.#look);
    for (const { bytes, deliver } of due) {
      this.#bytes -= bytes + overheadBytes;
      deliver();
    }
  };
}
