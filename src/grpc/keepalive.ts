/** Maximum size of the socket buffers on both sides. The client reads this data before a PING that follows it. */
const maxInFlightBytes = 16 * 1_048_576;

/** A client that reads more slowly is considered dead. */
const minReadBytesPerSecond = 32_768;

/** The result of a liveness check. */
export type ClientState = 'alive' | 'needs-ping' | 'dead';

/**
 * Distinguishes slow clients from dead ones. A client is silent while it sends nothing and accepts no queued data. Data
 * that the operating system buffers immediately does not count, because it says nothing about the client. After
 * `pingAfter` silent ticks, the client gets a PING. It is considered dead if it stays silent for as long as a slow
 * reader needs to reach that PING, plus one tick.
 */
export class KeepaliveWatch {
  readonly #tickMs: number;
  readonly #pingAfter: number;
  #receivedBytes = 0;
  #acceptedBytes = 0;
  /** Bytes that the operating system had accepted when the client last sent something. */
  #acceptedAtLastInput = 0;
  #hadQueuedOutput = false;
  #silentTicks = 0;

  constructor(tickMs: number, pingAfter: number) {
    this.#tickMs = tickMs;
    this.#pingAfter = pingAfter;
  }

  /**
   * Call once per tick. `receivedBytes` is the total received from the client, and `acceptedBytes` is the total output
   * that the operating system has accepted. `hasQueuedOutput` says whether more output is waiting. If the result is
   * `needs-ping`, the caller must send a PING.
   */
  tick(receivedBytes: number, acceptedBytes: number, hasQueuedOutput: boolean): ClientState {
    const hasInput = receivedBytes !== this.#receivedBytes;
    if (hasInput) this.#acceptedAtLastInput = acceptedBytes;
    if (hasInput || (this.#hadQueuedOutput && acceptedBytes !== this.#acceptedBytes)) this.#silentTicks = 0;
    else this.#silentTicks++;
    this.#hadQueuedOutput = hasQueuedOutput;
    this.#receivedBytes = receivedBytes;
    this.#acceptedBytes = acceptedBytes;
    if (this.#silentTicks < this.#pingAfter) return 'alive';
    if (this.#silentTicks === this.#pingAfter) return 'needs-ping';
    const inFlightBytes = Math.min(acceptedBytes - this.#acceptedAtLastInput, maxInFlightBytes);
    const readingTicks = Math.floor((inFlightBytes * 1_000) / minReadBytesPerSecond / this.#tickMs);
    return this.#silentTicks > this.#pingAfter + readingTicks ? 'dead' : 'alive';
  }
}
