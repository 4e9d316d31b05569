import type { Clock } from '#base';

/** Bytes that a connection has received and sent. */
export interface TrafficBytes {
  readonly received: number;
  readonly sent: number;
}

interface Sample extends TrafficBytes {
  readonly atMs: number;
  readonly commands: number;
}

/** Rates are averaged over at least this period. */
const minWindowMs = 1_000;

/** Network traffic statistics for this node's Redis clients, as reported by INFO. */
export class Traffic {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** Totals for closed connections. */
  #closedTotals: TrafficBytes = { received: 0, sent: 0 };
  /** The sample at the start of the averaging window. */
  #windowStart: Sample;
  /** Replaces `#windowStart` once it is `minWindowMs` old, so that the window never becomes too short. */
  #nextWindowStart: Sample;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
    this.#nextWindowStart = { received: 0, sent: 0, commands: 0, atMs: clock.monotonicMs() };
    this.#windowStart = this.#nextWindowStart;
  }

  /** Adds a closed connection's traffic to the totals. */
  addClosedConnection({ received, sent }: TrafficBytes): void {
    this.#closedTotals = { received: this.#closedTotals.received + received, sent: this.#closedTotals.sent + sent };
  }

  /**
   * Returns the totals, and the per-second rates over the current window. Advances the window if it is due. `commands`
   * is the total number of commands processed.
   */
  takeSample(
    openConnections: Iterable<TrafficBytes>,
    commands: number,
  ): TrafficBytes & { readonly perSecond: TrafficBytes & { readonly commands: number } } {
    let { received, sent } = this.#closedTotals;
    for (const connection of openConnections) {
      received += connection.received;
      sent += connection.sent;
    }
    const sample = { received, sent, commands, atMs: this.#clock.monotonicMs() };
    if (sample.atMs - this.#nextWindowStart.atMs >= minWindowMs) {
      this.#windowStart = this.#nextWindowStart;
      this.#nextWindowStart = sample;
    }
    const seconds = Math.max(minWindowMs, sample.atMs - this.#windowStart.atMs) / 1_000;
    const rate = (name: 'received' | 'sent' | 'commands'): number => (sample[name] - this.#windowStart[name]) / seconds;
    return {
      received,
      sent,
      perSecond: { received: rate('received'), sent: rate('sent'), commands: rate('commands') },
    };
  }
}
