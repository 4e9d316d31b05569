import type { Clock } from '@dcache/base';
import type { RespCache } from '../node/cache.js';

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
 * this node has applied these writes, and no longer, so that later writes do not overtake them. They keep their order.
 */
export class MessageOrder {
  readonly #cache: Pick<RespCache, 'revision' | 'listen'> | undefined;
  readonly #clock: Pick<Clock, 'monotonicMs' | 'after'>;
  #waiting: Waiting[] = [];
  #bytes = 0;
  /** Set while this looks for due messages. */
  #stopListening: (() => void) | undefined;

  /** `cache` is undefined with an engine. */
  constructor(cache: Pick<RespCache, 'revision' | 'listen'> | undefined, clock: Pick<Clock, 'monotonicMs' | 'after'>) {
    this.#cache = cache;
    this.#clock = clock;
  }

  /** Whether a message may be delivered now whose publisher has written up to this revision. */
  isDue(revision: number): boolean {
    return this.#waiting.length === 0 && (revision === 0 || !this.#cache || this.#cache.revision >= revision);
  }

  /** Calls `deliver` when the message is due. */
  add(revision: number, bytes: number, deliver: () => void): void {
    if (this.isDue(revision)) return deliver();
    const untilMs = this.#clock.monotonicMs() + maxWaitMs;
    this.#bytes += bytes + overheadBytes;
    this.#waiting.push({ revision, bytes, untilMs, deliver });
    if (this.#stopListening) return;
    this.#stopListening = this.#cache!.listen((change) => this.#deliverWhile((one) => one.revision <= change.revision));
    this.#clock.after(1, this.#look);
  }

  /** Checks the limits. The revision can also grow without a change. */
  readonly #look = (): void => {
    const [applied, nowMs, isFull] = [this.#cache!.revision, this.#clock.monotonicMs(), this.#bytes > maxBytes];
    this.#deliverWhile(({ revision, untilMs }) => isFull || revision <= applied || untilMs <= nowMs);
    if (this.#waiting.length > 0) return void this.#clock.after(1, this.#look);
    this.#stopListening!();
    this.#stopListening = undefined;
  };

  #deliverWhile(isDue: (one: Waiting) => boolean): void {
    const end = this.#waiting.findIndex((one) => !isDue(one));
    if (end === 0) return;
    for (const { bytes, deliver } of this.#waiting.splice(0, end === -1 ? this.#waiting.length : end)) {
      this.#bytes -= bytes + overheadBytes;
      deliver();
    }
  }
}
