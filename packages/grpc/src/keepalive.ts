/** Maximum size of the socket buffers on both sides. The client reads this data before a PING that follows it. */
const maxUnderWayBytes = 16 * 1_048_576;

/** A client that reads more slowly is considered dead. */
const slowestBytesPerSecond = 32_768;

/** The result of a check: `ask` means that a PING is necessary. */
export type ClientState = 'alive' | 'ask' | 'dead';

/**
 * Distinguishes slow clients from dead ones. A client is silent while it sends nothing and accepts no queued data. Data
 * that the operating system buffers immediately does not count, because it says nothing about the client. After
 * `pingAfter` silent ticks, the client gets a PING. It is considered dead if it stays silent for as long as a slow
 * reader needs to reach that PING, plus one tick.
 */
export class KeepaliveWatch {
  readonly #tickMs: number;
  readonly #pingAfter: number;
  #heardBytes = 0;
  #takenBytes = 0;
  /** Bytes that the operating system had accepted when the client last sent something. */
  #takenWhenHeard = 0;
  #wasWaiting = false;
  #silentTicks = 0;

  constructor(tickMs: number, pingAfter: number) {
    this.#tickMs = tickMs;
    this.#pingAfter = pingAfter;
  }

  /** Called once per tick, with the total bytes received and accepted for sending, and whether more are waiting. */
  tick(heardBytes: number, takenBytes: number, isWaiting: boolean): ClientState {
    const isHeard = heardBytes !== this.#heardBytes;
    if (isHeard) this.#takenWhenHeard = takenBytes;
    if (isHeard || (this.#wasWaiting && takenBytes !== this.#takenBytes)) this.#silentTicks = 0;
    else this.#silentTicks++;
    this.#wasWaiting = isWaiting;
    this.#heardBytes = heardBytes;
    this.#takenBytes = takenBytes;
    if (this.#silentTicks < this.#pingAfter) return 'alive';
    if (this.#silentTicks === this.#pingAfter) return 'ask';
    const underWayBytes = Math.min(takenBytes - this.#takenWhenHeard, maxUnderWayBytes);
    const readingTicks = Math.floor((underWayBytes * 1_000) / slowestBytesPerSecond / this.#tickMs);
    return this.#silentTicks > this.#pingAfter + readingTicks ? 'dead' : 'alive';
  }
}
