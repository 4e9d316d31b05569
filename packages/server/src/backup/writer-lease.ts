import type { Archive } from '@dcache/backup';
import type { Clock } from '@dcache/base';
import type { Timing } from './timing.js';

/**
 * The leader's answer to a `LivenessProbe`. A standby replaces an unresponsive writer, which may only have lost the
 * storage. So while a node probes, the leader serves only for `leaseMs` after its last heartbeat. Without a probe there
 * is no lease, and the storage delays no write.
 */
export class WriterLease {
  readonly #archive: Archive;
  readonly #timing: Timing;
  readonly #clock: Clock;
  /** The content of the last probe, and when it counts as abandoned. */
  #probe: { readonly mark: string | undefined; readonly untilMs: number } | undefined;
  #beganMs = 0;
  #sentMs = Number.NEGATIVE_INFINITY;

  constructor(archive: Archive, timing: Timing, clock: Clock) {
    this.#archive = archive;
    this.#timing = timing;
    this.#clock = clock;
  }

  get isNeeded(): boolean {
    return this.#probe !== undefined;
  }

  /** Infinite without a probe. */
  get remainingMs(): number {
    return this.isNeeded ? this.#beganMs + this.#timing.leaseMs - this.#clock.monotonicMs() : Number.POSITIVE_INFINITY;
  }

  get hasExpired(): boolean {
    return this.remainingMs <= 0;
  }

  /** Begins the lease ahead of a probe. Both sides of a handover know that the other one may replace them. */
  expectProbe(): void {
    if (this.isNeeded) return;
    this.#beganMs = this.#clock.monotonicMs();
    this.#probe = { mark: undefined, untilMs: this.#beganMs + 3 * this.#timing.pollMs };
  }

  /** Another node leads. Otherwise this one would refuse writes in its next term, for a probe that has long ended. */
  forget(): void {
    this.#probe = undefined;
  }

  /** Reads the probe, and answers it. */
  async poll(): Promise<void> {
    const { takeoverMs, signalMs } = this.#timing;
    const nowMs = this.#clock.monotonicMs();
    const mark = await this.#archive.signal('standby');
    // A standby also ends its probe when it is promoted, so an expired lease stays until `regain`.
    if (this.hasExpired) return this.#sendHeartbeat();
    if (mark !== this.#probe?.mark) {
      if (!this.#probe) this.#beganMs = nowMs;
      this.#probe = mark === undefined ? undefined : { mark, untilMs: this.#clock.monotonicMs() + takeoverMs };
    } else if (this.#probe && nowMs >= this.#probe.untilMs) {
      if (mark !== undefined) await this.#archive.storage.delete('standby');
      if (!this.hasExpired) this.#probe = undefined;
    }
    if (this.#probe && nowMs - this.#sentMs >= signalMs) await this.#sendHeartbeat();
  }

  /**
   * After the end of the lease, a standby may already restore the backup, and reads no more heartbeats. Only a record
   * stops it, because that takes the number which its claim needs. `append` adds one, and returns whether it has.
   */
  async regain(append: () => Promise<boolean>): Promise<void> {
    const sentMs = this.#clock.monotonicMs();
    if (await this.withHeartbeats(append())) this.#beganMs = sentMs;
  }

  /** Sends heartbeats during long work, so that no other instance takes this one for dead. */
  withHeartbeats<Result>(work: Promise<Result>): Promise<Result> {
    let beating: Promise<unknown> | undefined;
    const stop = this.#clock.every(this.#timing.pollMs, () => {
      // The work meets the same fault, and reports it.
      beating ??= Promise.allSettled([this.#sendHeartbeat()]).then(() => (beating = undefined));
    });
    return work.finally(stop);
  }

  async #sendHeartbeat(): Promise<void> {
    const sentMs = this.#clock.monotonicMs();
    await this.#archive.renew('heartbeat');
    this.#sentMs = sentMs;
    // From the sending, because a standby may have read the heartbeat long before its confirmation arrives here.
    if (!this.hasExpired) this.#beganMs = Math.max(this.#beganMs, sentMs);
  }
}
