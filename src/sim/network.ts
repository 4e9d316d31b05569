import type { Scheduler } from './scheduler.ts';

/** The faults of a network. They are random for each message, so different delays change the order. */
export interface NetworkQuality {
  /** Probability that a message is lost. */
  readonly loss: number;
  /** Probability that a message arrives twice. */
  readonly duplication: number;
  readonly minDelayMs: number;
  readonly maxDelayMs: number;
  /** Probability that a message takes ten times as long. */
  readonly stragglers: number;
}

export const goodNetwork: NetworkQuality = { loss: 0, duplication: 0, minDelayMs: 1, maxDelayMs: 3, stragglers: 0 };

/** The result of sending a message. `deliver` is called for each copy that arrives. */
export type SendOutcome = 'sent' | 'lost' | 'blocked';

/**
 * Links between nodes that can lose, delay, reorder and duplicate messages. Links can be cut in one or both directions.
 * Messages in transit are then lost.
 */
export class Network<Message> {
  quality: NetworkQuality = goodNetwork;
  /** Called when a message has arrived or was lost. */
  onEnd: ((from: number, to: number, message: Message, sentMs: number, isLost: boolean) => void) | undefined;
  readonly #scheduler: Scheduler;
  readonly #deliver: (from: number, to: number, message: Message) => void;
  /** The cut links, as `from>to`. */
  readonly #cut = new Set<string>();

  constructor(scheduler: Scheduler, deliver: (from: number, to: number, message: Message) => void) {
    this.#scheduler = scheduler;
    this.#deliver = deliver;
  }

  /** Cuts the link in this direction only. */
  cut(from: number, to: number): void {
    this.#cut.add(`${from}>${to}`);
  }

  /** Cuts all links between the groups, in both directions. */
  partition(one: readonly number[], other: readonly number[]): void {
    for (const a of one) {
      for (const b of other) {
        this.cut(a, b);
        this.cut(b, a);
      }
    }
  }

  /** Restores all links. */
  heal(): void {
    this.#cut.clear();
  }

  /** The cut links, as `from>to`. */
  get cuts(): Iterable<string> {
    return this.#cut;
  }

  isCut(from: number, to: number): boolean {
    return this.#cut.has(`${from}>${to}`);
  }

  send(from: number, to: number, message: Message): SendOutcome {
    if (this.isCut(from, to)) return 'blocked';
    if (this.#scheduler.chance(this.quality.loss)) {
      this.onEnd?.(from, to, message, this.#scheduler.nowMs, true);
      return 'lost';
    }
    this.#schedule(from, to, message);
    if (this.#scheduler.chance(this.quality.duplication)) this.#schedule(from, to, message);
    return 'sent';
  }

  #schedule(from: number, to: number, message: Message): void {
    const { minDelayMs, maxDelayMs, stragglers } = this.quality;
    const delayMs = this.#scheduler.between(minDelayMs, maxDelayMs) * (this.#scheduler.chance(stragglers) ? 10 : 1);
    const sentMs = this.#scheduler.nowMs;
    this.#scheduler.after(delayMs, () => {
      const isLost = this.isCut(from, to);
      this.onEnd?.(from, to, message, sentMs, isLost);
      if (!isLost) this.#deliver(from, to, message);
    });
  }
}
