/**
 * A Lamport clock (Lamport: Time, Clocks, and the Ordering of Events, 1978). Starts at 1. 0 means "never". Serf has
 * three: for intents, user events and queries.
 */
export class LamportClock {
  #time = 1;

  get time(): number {
    return this.#time;
  }

  /** Returns the time for a new message of this member, and advances the clock. */
  next(): number {
    return this.#time++;
  }

  /** Advances the clock beyond the time of a received message. */
  witness(time: number): void {
    if (time >= this.#time) this.#time = time + 1;
  }
}

/** Highest Lamport time that is accepted from a peer, so that the clock always remains a safe integer. */
export const maxLamportTime: number = 2 ** 52;
