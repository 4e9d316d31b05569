import { type Clock, silentLogger } from '@dcache/base';
import { printableKey, SlowLog, type SlowRequest } from '../observe/slow-log.js';

/** Maximum number of slow requests per report. The main thread keeps fewer. */
const maxNoted = 100;

/** Collects the slow requests of an I/O thread for the main thread, which logs and remembers them. */
export class ThreadSlowLog extends SlowLog {
  readonly #clock: Clock;
  #noted: SlowRequest[] = [];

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
    if (this.#noted.length < maxNoted)
      this.#noted.push({ protocol, verb, ms, key: printableKey(key), atMs: this.#clock.wallMs(), error });
  }

  /** Returns the requests since the last call. */
  take(): readonly SlowRequest[] {
    const noted = this.#noted;
    this.#noted = [];
    return noted;
  }
}
