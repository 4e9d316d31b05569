import { type Clock, silentLogger } from '#base';
import type { SlowRequest } from '#protocol/commands';
import { SlowLog } from '../../observe/slow-log.ts';

/** Maximum number of slow requests per report. The main thread keeps fewer. */
const maxPending = 100;

/** Collects the slow requests of an I/O thread for the main thread, which logs and remembers them. */
export class ThreadSlowLog extends SlowLog {
  /** Slowest first. */
  #pending: SlowRequest[] = [];

  constructor(thresholdMs: number, clock: Clock) {
    super(thresholdMs, clock, silentLogger);
  }

  override admits(ms: number): boolean {
    return this.#pending.length < maxPending || ms > this.#pending.at(-1)!.ms;
  }

  override add(request: SlowRequest): void {
    const at = this.#pending.findLastIndex(({ ms }) => ms >= request.ms) + 1;
    this.#pending.splice(at, 0, request);
    if (this.#pending.length > maxPending) this.#pending.pop();
  }

  /** Removes and returns the slow requests collected since the last call. */
  take(): readonly SlowRequest[] {
    const requests = this.#pending;
    this.#pending = [];
    return requests;
  }
}
