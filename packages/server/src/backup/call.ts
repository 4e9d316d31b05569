import type { Clock } from '@dcache/base';
import type { Chain } from './chain.js';
import type { Timing } from './timing.js';

/** Asks the writer for heartbeats, and measures its silence. `WriterLease` is the other side. */
export class Call {
  readonly #chain: Chain;
  readonly #timing: Timing;
  readonly #clock: Clock;
  #silentMs = 0;
  #renewedMs: number | undefined;
  /** The last heartbeat and record, and the time until which their silence is counted. */
  #heard:
    | { readonly heartbeat: string | undefined; readonly hash: string | undefined; readonly atMs: number }
    | undefined;

  constructor(chain: Chain, timing: Timing, clock: Clock) {
    this.#chain = chain;
    this.#timing = timing;
    this.#clock = clock;
  }

  /** How long neither a heartbeat nor a record has arrived, in milliseconds. The silence of a dead writer must not count against its successor. */
  get silentMs(): number {
    return this.#heard?.hash === this.#chain.head?.hash ? this.#silentMs : 0;
  }

  /** Call it after each poll of the chain. */
  async repeat(): Promise<void> {
    const { archive, head } = this.#chain;
    const { signalMs, pollMs } = this.#timing;
    const nowMs = this.#clock.monotonicMs();
    if (this.#renewedMs === undefined || nowMs - this.#renewedMs >= signalMs) {
      await archive.renew('standby');
      this.#renewedMs = nowMs;
    }
    const signs = { hash: head?.hash, heartbeat: await archive.signal('heartbeat') };
    if (this.#heard && signs.hash === this.#heard.hash && signs.heartbeat === this.#heard.heartbeat) {
      // A stall counts little, because the same storage may have stalled the answer.
      this.#silentMs += Math.min(nowMs - this.#heard.atMs, 2 * pollMs);
      this.#heard = { ...signs, atMs: nowMs };
      return;
    }
    this.#silentMs = 0;
    // From the answer, not from the request: the lease may have begun between the two.
    this.#heard = { ...signs, atMs: this.#clock.monotonicMs() };
  }

  /** Call it if the storage has failed. After an outage, the writer must have its full time to answer. */
  reset(): void {
    this.#silentMs = 0;
    this.#heard = undefined;
  }

  /** Frees the writer from its lease. Never rejects: the writer deletes a call that is not renewed. */
  async end(): Promise<void> {
    this.reset();
    if (this.#renewedMs === undefined) return;
    this.#renewedMs = undefined;
    await this.#chain.archive.storage.delete('standby').catch(() => {});
  }
}
