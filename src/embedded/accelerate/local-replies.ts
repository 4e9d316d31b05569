import { scheduler } from 'node:timers/promises';

/** How long replies are delivered immediately within one event loop turn. Yielding costs about 1% of this time. */
const sliceMs = 1;

/**
 * Delivers locally served replies to a client in order. A loop that awaits such replies does no I/O, and would starve
 * timers and sockets. After each time slice, replies therefore wait for the next turn. Only the delivery is delayed,
 * never the read, so nothing that the caller does in the meantime can change a reply.
 */
export class LocalReplies {
  readonly #nowMs: () => number;
  /** When the first reply in the current event loop turn was delivered. */
  #turnStartedAtMs: number | undefined;
  #pendingDeliveries: (() => void)[] = [];

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  add(deliver: () => void): void {
    const nowMs = this.#nowMs();
    if (this.#turnStartedAtMs === undefined) {
      this.#turnStartedAtMs = nowMs;
      // Unlike `setImmediate`, this is not replaced by fake timers.
      void scheduler.yield().then(this.#endTurn);
    }
    if (nowMs - this.#turnStartedAtMs < sliceMs) deliver();
    else this.#pendingDeliveries.push(deliver);
  }

  /** Delivers all waiting replies. Call this before sending a command to the node, whose reply could overtake them. */
  flush(): void {
    if (this.#pendingDeliveries.length === 0) return;
    const deliveries = this.#pendingDeliveries;
    this.#pendingDeliveries = [];
    for (const deliver of deliveries) deliver();
  }

  readonly #endTurn = (): void => {
    this.#turnStartedAtMs = undefined;
    this.flush();
  };
}
