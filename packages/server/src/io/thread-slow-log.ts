import { type Clock, silentLogger } from '@dcache/base';
import { printableKey, SlowLog, type SlowRequest } from '../observe/slow-log.js';

/** Maximum number of slow requests per report. The main thread keeps fewer. */
const maxPending = 100;

/** Collects the slow requests of an I/O thread for the main thread, which logs and remembers them. */
export class ThreadSlowLog extends SlowLog {
  readonly #clock: Clock;
  #pending: SlowRequest[] = [];

  constructor(thresholdMs: number, clock: Clock) {
    super(thresholdMs, clock, silentLogger);
    this.#clock = clock;
  }

  override note(
    { protocol, verb }: { readonly protocol: string; readonly verb: string },
    ms: number,
    key: Uint8Array | undefined,
    error?: string,
  ): void {
    if (this.#pending.length < maxPending)
      this.#pending.push({ protocol, verb, ms, key: printableKey(key), atMs: this.#clock.wallMs(), error });
  }

  /** Removes and returns the slow requests collected since the last call. */
  take(): readonly SlowRequest[] {
    const requests = this.#pending;
    this.#pending = [];
    return requests;
  }
}
