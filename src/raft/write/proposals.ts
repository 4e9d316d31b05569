import type { Clock } from '#base';
import type { ConfState } from '../core/message.ts';
import { RaftError } from '../errors.ts';
import { Histogram } from '../histogram.ts';
import { PendingProposals } from './pending.ts';

export interface ProposalsOptions {
  readonly clock: Clock;
  readonly maxPendingProposals: number;
  readonly maxProposalBytes: number;
  /** Time after which a pending proposal fails with `unknown-outcome`, in milliseconds. */
  readonly proposalTimeoutMs: number;
  /** Replaces `proposalTimeoutMs` when this node loses leadership, and is measured from that moment. */
  readonly outcomeTimeoutMs: number;
}

/** The promises for the entries that this node has proposed. Invariant: each is settled exactly once. */
export class Proposals<Reply> {
  /** Time from proposing an entry to applying it on this node. */
  readonly latency: Histogram = new Histogram();
  readonly #options: ProposalsOptions;
  readonly #pending = new PendingProposals<Reply | ConfState | undefined>();
  /** Term of the newest proposals. */
  #term = 0;

  constructor(options: ProposalsOptions) {
    this.#options = options;
  }

  /** Number of pending proposals. */
  get size(): number {
    return this.#pending.size;
  }

  /**
   * Returns an error if proposing `data` would exceed a limit. Throws a `TypeError` unless `data` is a non-empty
   * `Uint8Array`.
   */
  validate(data: Uint8Array): RaftError | undefined {
    const { maxProposalBytes, maxPendingProposals } = this.#options;
    if (!(data instanceof Uint8Array) || data.length === 0) throw new TypeError('data must be a non-empty Uint8Array');
    if (data.length > maxProposalBytes)
      return new RaftError('too-large', `proposal is ${data.length} bytes; the limit is ${maxProposalBytes}`);
    if (this.#pending.size >= maxPendingProposals)
      return new RaftError('busy', `${this.#pending.size} proposals are pending; the limit is ${maxPendingProposals}`);
    return undefined;
  }

  /** Resolves with the result of the entry at (`index`, `term`) in this leader's log. */
  waitForResult(index: number, term: number, signal?: AbortSignal): Promise<Reply | ConfState | undefined> {
    const nowMs = this.#options.clock.monotonicMs();
    // The node can lose and regain leadership between two event loop turns, before `onLeadershipEnded` is called.
    if (term !== this.#term) this.onLeadershipEnded();
    this.#term = term;
    const expiresAtMs = nowMs + this.#options.proposalTimeoutMs;
    return new Promise((resolve, reject) => {
      if (signal === undefined) this.#pending.add(index, term, nowMs, expiresAtMs, resolve, reject);
      else this.#waitOrAbort(index, term, nowMs, expiresAtMs, resolve, reject, signal);
    });
  }

  #waitOrAbort(
    index: number,
    term: number,
    nowMs: number,
    expiresAtMs: number,
    resolve: (reply: Reply | ConfState | undefined) => void,
    reject: (error: RaftError) => void,
    signal: AbortSignal,
  ): void {
    const abort = (): void =>
      this.#pending.abort(
        pending,
        new RaftError('aborted', `aborted before index ${index} was applied`, { cause: signal.reason }),
      );
    const pending = this.#pending.add(
      index,
      term,
      nowMs,
      expiresAtMs,
      (reply) => {
        signal.removeEventListener('abort', abort);
        resolve(reply);
      },
      (error) => {
        signal.removeEventListener('abort', abort);
        reject(error);
      },
    );
    signal.addEventListener('abort', abort, { once: true });
  }

  /** Called when an entry was applied at (`index`, `term`) with this result. */
  onApplied(index: number, term: number, reply: Reply | ConfState | undefined): void {
    if (this.#pending.size === 0) return;
    const proposedAtMs = this.#pending.onApplied(index, term, reply);
    if (proposedAtMs !== undefined) this.latency.observe((this.#options.clock.monotonicMs() - proposedAtMs) / 1000);
  }

  /**
   * Called when this node loses leadership. Pending proposals may still be applied, so they get a short grace period.
   * Proposals from `transferredTerm`, the term of the last leadership transfer, keep their original timeout, because the
   * new leader has all of their entries and only needs to commit them.
   */
  onLeadershipEnded(transferredTerm?: number): void {
    const { clock, outcomeTimeoutMs } = this.#options;
    const wasTransferred = transferredTerm === this.#term;
    // Infinity leaves the expiry times unchanged.
    this.#pending.onLeadershipEnded(wasTransferred ? Number.POSITIVE_INFINITY : clock.monotonicMs() + outcomeTimeoutMs);
  }

  /** Called when a snapshot up to `index` was installed. */
  onSnapshotInstalled(index: number): void {
    this.#pending.onSnapshotInstalled(index);
  }

  /** Rejects expired proposals. */
  tick(): void {
    if (this.#pending.size === 0) return;
    const timeoutError = (index: number): RaftError =>
      new RaftError('unknown-outcome', `index ${index} was not applied in time`);
    this.#pending.expire(this.#options.clock.monotonicMs(), timeoutError);
  }

  /** Rejects all proposals with the given `reason`. */
  failAll(reason: string, cause: unknown): void {
    this.#pending.failAll(
      (index) => new RaftError('unknown-outcome', `index ${index} was in flight when ${reason}`, { cause }),
    );
  }
}
