import type { Clock } from '#base';
import { isForTransfer } from '../core/election.ts';
import { type Message, MessageType } from '../core/message.ts';

/**
 * The time until which a leader can serve reads without asking its followers. (Thesis §6.4.1; Gray, Cheriton: Leases,
 * SOSP 1989)
 *
 * A follower that heard from a leader votes for no other node for an election timeout. So after a quorum has responded,
 * no other leader can exist for that time. It starts when the leader *sent* the messages that the quorum acknowledged,
 * not when the responses arrived. It is not measured in ticks, because a process that was paused does not notice the
 * missed ticks. Both clocks must show that the lease is still valid: on some systems, the monotonic clock stops while
 * the machine is suspended, and the wall clock can jump.
 */
export class Lease {
  readonly #clock: Clock;
  readonly #durationMs: number;
  #term = 0;
  #startMonotonicMs = Number.NEGATIVE_INFINITY;
  #startWallMs = Number.NEGATIVE_INFINITY;
  /** The last term in which this node started a leadership transfer. The new leader's election ignores this lease. */
  #renouncedTerm = 0;

  /**
   * `durationMs` must be shorter than the shortest election timeout. The difference must exceed the clock drift in that
   * time.
   */
  constructor(clock: Clock, durationMs: number) {
    this.#clock = clock;
    this.#durationMs = durationMs;
  }

  /** Returns the current time. Take it before sending messages, and pass it to `extend` once a quorum has responded. */
  now(): LeaseMoment {
    return { monotonicMs: this.#clock.monotonicMs(), wallMs: this.#clock.wallMs() };
  }

  /** Extends the lease after a quorum has responded in `term` to the messages sent at `sentAt`. */
  extend(term: number, sentAt: LeaseMoment): void {
    if (term === this.#term && sentAt.monotonicMs <= this.#startMonotonicMs) return;
    this.#term = term;
    this.#startMonotonicMs = sentAt.monotonicMs;
    this.#startWallMs = sentAt.wallMs;
  }

  /** Disables the lease for the rest of `term`, because a leadership transfer could trigger an election at any time. */
  renounce(term: number): void {
    this.#renouncedTerm = term;
  }

  /** Whether the lease still guarantees that there is no leader in a later term. */
  isValid(term: number): boolean {
    return this.remainingMs(term) > 0;
  }

  /** Returns the time remaining on the lease, in milliseconds, or 0 if it is not valid. */
  remainingMs(term: number): number {
    if (term !== this.#term || term === this.#renouncedTerm) return 0;
    const monotonicPassedMs = this.#clock.monotonicMs() - this.#startMonotonicMs;
    const wallPassedMs = this.#clock.wallMs() - this.#startWallMs;
    return Math.max(0, this.#durationMs - Math.max(monotonicPassedMs, wallPassedMs));
  }

  /** Whether more than half of the lease has passed, so that it should be renewed. */
  needsRenewal(term: number): boolean {
    return term !== this.#term || this.#clock.monotonicMs() - this.#startMonotonicMs > this.#durationMs / 2;
  }
}

/**
 * The promise on which leases rely: a node that heard from a leader votes for no other node for an election timeout,
 * unless that leader transfers its leadership. (Thesis §4.2.3, §6.4.1)
 *
 * It depends only on the time. The check in the core is not sufficient, because like etcd's it uses the known leader of
 * the term. Any message of a later term resets that, even a delayed rejection of a vote. The follower could then vote
 * although it has just renewed a lease.
 *
 * A leader belongs to the quorum of its own lease. If it has lent that lease to others, it keeps the promise after it
 * has stepped down.
 */
export class VotePromise {
  readonly #clock: Clock;
  readonly #durationMs: number;
  #lastHeardAtMs = Number.NEGATIVE_INFINITY;
  #lentUntilMs = Number.NEGATIVE_INFINITY;

  /** `durationMs` is the shortest election timeout. */
  constructor(clock: Clock, durationMs: number) {
    this.#clock = clock;
    this.#durationMs = durationMs;
  }

  /**
   * Renews the promise. Call it for each message from a leader, and after a restart, because the node may have heard
   * from a leader just before it stopped.
   */
  renew(): void {
    this.#lastHeardAtMs = this.#clock.monotonicMs();
  }

  /** Records that others rely on this node being the only leader for `durationMs` from now. */
  lend(durationMs: number): void {
    this.#lentUntilMs = Math.max(this.#lentUntilMs, this.#clock.monotonicMs() + durationMs);
  }

  /** How much longer other nodes may rely on this node being the only leader, in milliseconds. */
  get lentRemainingMs(): number {
    return Math.max(0, this.#lentUntilMs - this.#clock.monotonicMs());
  }

  /** Time since the last message from a leader. Infinity if there was none. */
  get silentMs(): number {
    return this.#clock.monotonicMs() - this.#lastHeardAtMs;
  }

  /** Whether this is a vote or pre-vote request that must be refused now. */
  forbids(message: Message): boolean {
    const isVote = message.type === MessageType.vote || message.type === MessageType.preVote;
    return isVote && !isForTransfer(message) && (this.silentMs < this.#durationMs || this.lentRemainingMs > 0);
  }
}

/** A point in time, as read from both the monotonic clock and the wall clock. */
export interface LeaseMoment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}
