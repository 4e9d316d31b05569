import type { Clock } from '@dcache/base';
import { RaftError } from '../errors.js';

/** Waits for the end of a leadership transfer. Only one can be in progress. (Thesis §3.10) */
export class LeaderTransfer {
  readonly #clock: Clock;
  #waiter: { readonly resolve: () => void; readonly reject: (error: RaftError) => void } | undefined;
  #deadlineMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isInProgress(): boolean {
    return this.#waiter !== undefined;
  }

  /**
   * Starts waiting for a transfer. The caller must first check that none is in progress. Resolves when `succeed` is
   * called, and rejects when `fail` is called, or with `busy` at the first `tick` after the timeout.
   */
  begin(timeoutMs: number): Promise<void> {
    this.#deadlineMs = this.#clock.monotonicMs() + timeoutMs;
    return new Promise((resolve, reject) => {
      this.#waiter = { resolve, reject };
    });
  }

  /** Call it when this node is no longer the leader. */
  succeed(): void {
    this.#waiter?.resolve();
    this.#waiter = undefined;
  }

  fail(error: RaftError): void {
    this.#waiter?.reject(error);
    this.#waiter = undefined;
  }

  /** Fails the transfer if it has timed out. Call it on every tick. */
  tick(): void {
    if (this.#waiter !== undefined && this.#clock.monotonicMs() >= this.#deadlineMs)
      this.fail(new RaftError('busy', 'no other node took over the leadership in time'));
  }
}
