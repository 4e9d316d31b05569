import { type Clock, callAt } from '#base';
import { type Message, type NodeId, Role } from '../core/message.ts';
import type { RawNode } from '../core/raw-node.ts';
import type { VotePromise } from './lease.ts';

/** The leader honors a lease for this many times its length, because the holder's clock may run at a different rate. */
export const leaseMargin = 1.2;
/** A voter "lags", and is denied a lease, if it is missing an entry that a quorum has had for longer than this. */
const maxLagMs = 25;
/** How long a voter is denied leases after it lags for the second time. The backoff doubles with each further lag. */
const minBackoffMs = 500;
const maxBackoffMs = 5_000;
/** A voter's lag count is reset after this long without a new lag, in milliseconds. */
const lagMemoryMs = 2 * maxBackoffMs;

export interface LeaseGrantsOptions {
  readonly clock: Clock;
  readonly core: RawNode;
  /** Keeps this node from voting while a lease that it granted is valid. */
  readonly promise: VotePromise;
  /** The longest lease that this node grants, in milliseconds. */
  readonly maxMs: number;
  /** Runs `work` in the core loop. */
  readonly run: (work: () => void) => void;
}

/** A voter that has asked for a lease recently. */
interface Requester {
  /** When the requested lease expires, whether or not it was granted. */
  requestedUntilMs: number;
  /** Commits wait for the voter until this time. */
  heldUntilMs: number;
  /** The voter has all entries that a quorum had at this time. */
  upToDateAtMs: number;
  /** The next index that the voter must reach, and the time at which a quorum had it. */
  goal: { readonly index: number; readonly atMs: number };
  /**
   * `behind`: the voter is missing an entry that a quorum has. `lagging`: it has been behind for more than `maxLagMs`,
   * which counts as a single lag until it catches up.
   */
  state: 'current' | 'behind' | 'lagging';
  /** Cancels the next call of `#updateExpiry`. */
  cancelTimer: () => void;
}

/** How often a voter has lagged recently, and when it last did. */
interface LagHistory {
  readonly count: number;
  readonly lastLagAtMs: number;
}

/**
 * Grants read leases to followers (see `ReadLease`). During a lease, the leader commits only entries that the holder
 * has received, does not transfer leadership, and does not vote if it steps down.
 *
 * A failed holder delays writes until its lease expires. A lagging voter gets no new lease until it catches up.
 * Repeated lags also trigger a backoff, because a CPU-throttled voter catches up between pauses, and each pause would
 * block all writes.
 */
export class LeaseGrants {
  readonly #options: LeaseGrantsOptions;
  readonly #requesters = new Map<NodeId, Requester>();
  readonly #lags = new Map<NodeId, LagHistory>();
  /** The last term in which this node started a leadership transfer. The successor's election ignores leases. */
  #renouncedTerm = 0;

  constructor(options: LeaseGrantsOptions) {
    this.#options = options;
  }

  /**
   * Grants or denies the lease requested in a ReadIndex message. Returns the message to pass to the core, without the
   * lease request if it was denied. A grant makes commits wait for the requester and withholds this node's vote.
   */
  handleRequest(request: Message): Message {
    const { clock, core, promise, maxMs } = this.#options;
    // A lease request reuses two fields: `logTerm` is the requester's term, and `index` is the length of the lease.
    const { from, logTerm: term, index: requestedMs } = request;
    const requestWithoutLease = { ...request, index: 0 };
    if (core.role !== Role.leader || term !== core.term || term === this.#renouncedTerm) return requestWithoutLease;
    if (requestedMs > maxMs || core.voterMatch(from) === undefined) return requestWithoutLease;
    const nowMs = clock.monotonicMs();
    const requester = this.#requesters.get(from) ?? this.#addRequester(from, nowMs);
    requester.requestedUntilMs = nowMs + leaseMargin * requestedMs;
    this.#trackProgress(from, requester, nowMs);
    const isGranted = nowMs - requester.upToDateAtMs <= maxLagMs && !this.#isBackingOff(from, nowMs);
    if (isGranted) {
      requester.heldUntilMs = Math.max(requester.heldUntilMs, requester.requestedUntilMs);
      core.holdCommits(from, true);
      promise.lend(leaseMargin * requestedMs);
    }
    this.#updateExpiry(from, requester);
    return isGranted ? request : requestWithoutLease;
  }

  /** Updates each requester's replication lag. Call once per turn. */
  poll(): void {
    if (this.#requesters.size === 0) return;
    const nowMs = this.#options.clock.monotonicMs();
    for (const [id, requester] of this.#requesters) this.#trackProgress(id, requester, nowMs);
  }

  /** Stops granting leases for the rest of `term`. */
  renounce(term: number): void {
    this.#renouncedTerm = term;
  }

  stop(): void {
    for (const { cancelTimer } of this.#requesters.values()) cancelTimer();
    this.#requesters.clear();
  }

  #addRequester(id: NodeId, nowMs: number): Requester {
    const neverMs = Number.NEGATIVE_INFINITY;
    const goal = { index: this.#options.core.quorumIndex, atMs: nowMs };
    const requester: Requester = {
      requestedUntilMs: nowMs,
      heldUntilMs: neverMs,
      upToDateAtMs: neverMs,
      goal,
      state: 'current',
      cancelTimer: () => {},
    };
    this.#requesters.set(id, requester);
    return requester;
  }

  /** Records a lag if the voter is late in reaching its goal, and sets the next goal once it has reached it. */
  #trackProgress(id: NodeId, requester: Requester, nowMs: number): void {
    const { core } = this.#options;
    // A node that is no longer a voter reaches no goal.
    const matchIndex = core.voterMatch(id) ?? -1;
    if (requester.state === 'behind' && nowMs - requester.goal.atMs > maxLagMs) {
      requester.state = 'lagging';
      this.#countLag(id, nowMs);
    }
    if (matchIndex < requester.goal.index) return;
    const index = core.quorumIndex;
    requester.upToDateAtMs = matchIndex >= index ? nowMs : requester.goal.atMs;
    requester.goal = { index, atMs: nowMs };
    if (matchIndex >= index) requester.state = 'current';
    else if (requester.state === 'current') requester.state = 'behind';
  }

  #countLag(id: NodeId, nowMs: number): void {
    for (const [voter, { lastLagAtMs }] of this.#lags) if (nowMs - lastLagAtMs > lagMemoryMs) this.#lags.delete(voter);
    this.#lags.set(id, { count: (this.#lags.get(id)?.count ?? 0) + 1, lastLagAtMs: nowMs });
  }

  #isBackingOff(id: NodeId, nowMs: number): boolean {
    const lags = this.#lags.get(id);
    if (lags === undefined || lags.count < 2) return false;
    return nowMs - lags.lastLagAtMs < Math.min(maxBackoffMs, minBackoffMs * 2 ** (lags.count - 2));
  }

  /**
   * Stops commits from waiting for a voter whose lease has expired, and forgets the voter if its last request has
   * expired too. Otherwise, schedules the next check.
   */
  #updateExpiry(id: NodeId, requester: Requester): void {
    const { clock, core, run } = this.#options;
    const nowMs = clock.monotonicMs();
    requester.cancelTimer();
    const isHeld = nowMs < requester.heldUntilMs;
    if (!isHeld) core.holdCommits(id, false);
    if (!isHeld && nowMs >= requester.requestedUntilMs) {
      this.#requesters.delete(id);
      return;
    }
    const nextCheckAtMs = isHeld ? requester.heldUntilMs : requester.requestedUntilMs;
    requester.cancelTimer = callAt(clock, Math.ceil(nextCheckAtMs), () => run(() => this.#updateExpiry(id, requester)));
  }
}
