import type { Archive } from '@dcache/backup';
import type { Clock } from '@dcache/base';
import type { Timing } from './timing.js';

/**
 * The leader's answer to a `Call`. A standby replaces a silent writer, which may only have lost the storage. So while a node calls, the
 * leader takes writes only for `leaseMs` after its last heartbeat. Without a call there is no lease, and the storage delays no write.
 */
export class WriterLease {
  readonly #archive: Archive;
  readonly #timing: Timing;
  readonly #clock: Clock;
  /** The content of the last call, and when it counts as abandoned. */
  #call: { readonly mark: string | undefined; readonly untilMs: number } | undefined;
  #beganMs = 0;
  #sentMs = Number.NEGATIVE_INFINITY;

  constructor(archive: Archive, timing: Timing, clock: Clock) {
    this.#archive = archive;
    this.#timing = timing;
    this.#clock = clock;
  }

  get isNeeded(): boolean {
    return this.#call !== undefined;
  }

  get hasEnded(): boolean {
    return this.isNeeded && this.#clock.monotonicMs() - this.#beganMs >= this.#timing.leaseMs;
  }

  /** For the successor of a running instance, which needs a poll to notice it, and then calls. */
  expectCall(): void {
    this.#beganMs = this.#clock.monotonicMs();
    this.#call = { mark: undefined, untilMs: this.#beganMs + 3 * this.#timing.pollMs };
  }

  /** Another node leads. Otherwise this one would refuse writes in its next term, for a call that has long ended. */
  forget(): void {
    this.#call = undefined;
  }

  /** Reads the call, and answers it. */
  async poll(): Promise<void> {
    const { takeoverMs, signalMs } = this.#timing;
    const nowMs = this.#clock.monotonicMs();
    const mark = await this.#archive.signal('standby');
    // A standby also ends its call when it resumes, so an ended lease stays until `regain`.
    if (this.hasEnded) return this.#beat();
    if (mark !== this.#call?.mark) {
      if (!this.#call) this.#beganMs = nowMs;
      this.#call = mark === undefined ? undefined : { mark, untilMs: this.#clock.monotonicMs() + takeoverMs };
    } else if (this.#call && nowMs >= this.#call.untilMs) {
      if (mark !== undefined) await this.#archive.storage.delete('standby');
      if (!this.hasEnded) this.#call = undefined;
    }
    if (this.#call && nowMs - this.#sentMs >= signalMs) await this.#beat();
  }

  /**
   * After the end of the lease, a standby may already restore the backup, and reads no more heartbeats. Only a record stops it, because
   * that takes the number which its claim needs. `append` adds one, and returns whether it has.
   */
  async regain(append: () => Promise<boolean>): Promise<void> {
    const sentMs = this.#clock.monotonicMs();
    if (await this.showLife(append())) this.#beganMs = sentMs;
  }

  /** Sends heartbeats during long work, so that no other instance takes this one for dead. */
  showLife<Result>(work: Promise<Result>): Promise<Result> {
    let beating: Promise<unknown> | undefined;
    const stop = this.#clock.every(this.#timing.pollMs, () => {
      // The work meets the same fault, and reports it.
      beating ??= Promise.allSettled([this.#beat()]).then(() => (beating = undefined));
    });
    return work.finally(stop);
  }

  async #beat(): Promise<void> {
    const sentMs = this.#clock.monotonicMs();
    await this.#archive.renew('heartbeat');
    this.#sentMs = sentMs;
    // From the sending, because a standby may have read the heartbeat long before its confirmation arrives here.
    if (!this.hasEnded) this.#beganMs = Math.max(this.#beganMs, sentMs);
  }
}
