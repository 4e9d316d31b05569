import { type Clock, callAt } from '@dcache/base';
import { type Message, type NodeId, Role } from '../core/message.js';
import type { RawNode } from '../core/raw-node.js';
import type { VotePromise } from './lease.js';

/** The leader honors a lease for this many times its length, because the holder's clock may run at a different rate. */
export const leaseMargin = 1.2;
/** A voter gets no lease if it is missing an entry that a quorum has had for this time, in milliseconds. */
const maxLagMs = 25;
/** The backoff after the second lag of a voter, in milliseconds. It doubles with each further lag. */
const minBackoffMs = 500;
const maxBackoffMs = 5_000;
/** A voter's lag count is reset after this long without a new lag, in milliseconds. */
const lagMemoryMs = 2 * maxBackoffMs;

export interface LeaseGrantsOptions {
  readonly clock: Clock;
  readonly core: RawNode;
  readonly promise: VotePromise;
  /** The longest lease that this node grants, in milliseconds. */
  readonly maxMs: number;
  /** Runs an event of the core. */
  readonly run: (work: () => void) => void;
}

/** A voter that has asked for a lease recently. */
interface Asker {
  /** When the requested lease expires, whether or not it was granted. */
  untilMs: number;
  /** Commits wait for the voter until this time. */
  heldUntilMs: number;
  /** The voter has all entries that a quorum had at this time. */
  currentMs: number;
  /** The next index that the voter must reach, and the time at which a quorum had it. */
  goal: { readonly index: number; readonly atMs: number };
  /**
   * `behind`: the voter is missing an entry that a quorum has. `lagging`: it has been behind for more than `maxLagMs`,
   * which counts as a single lag until it catches up.
   */
  state: 'current' | 'behind' | 'lagging';
  cancel: () => void;
}

/** The recent lags of a voter. */
interface Lags {
  readonly count: number;
  readonly lastMs: number;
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
  readonly #askers = new Map<NodeId, Asker>();
  readonly #lags = new Map<NodeId, Lags>();
  /**
   * The term in which this node has begun a transfer of its leadership. The election of the successor ignores leases.
   */
  #renouncedTerm = 0;

  constructor(options: LeaseGrantsOptions) {
    this.#options = options;
  }

  /** Grants or denies the lease requested in a ReadIndex message. Returns the message to pass to the core. */
  decide(request: Message): Message {
    const { clock, core, promise, maxMs } = this.#options;
    const { from, logTerm: term, index: askedMs } = request;
    const refused = { ...request, index: 0 };
    if (core.role !== Role.leader || term !== core.term || term === this.#renouncedTerm) return refused;
    if (askedMs > maxMs || core.voterMatch(from) === undefined) return refused;
    const nowMs = clock.monotonicMs();
    const asker = this.#askers.get(from) ?? this.#add(from, nowMs);
    asker.untilMs = nowMs + leaseMargin * askedMs;
    this.#follow(from, asker, nowMs);
    const isGranted = nowMs - asker.currentMs <= maxLagMs && !this.#isBackingOff(from, nowMs);
    if (isGranted) {
      asker.heldUntilMs = Math.max(asker.heldUntilMs, asker.untilMs);
      core.holdCommits(from, true);
      promise.lend(leaseMargin * askedMs);
    }
    this.#expire(from, asker);
    return isGranted ? request : refused;
  }

  /** Call it at each turn. */
  poll(): void {
    if (this.#askers.size === 0) return;
    const nowMs = this.#options.clock.monotonicMs();
    for (const [id, asker] of this.#askers) this.#follow(id, asker, nowMs);
  }

  renounce(term: number): void {
    this.#renouncedTerm = term;
  }

  stop(): void {
    for (const { cancel } of this.#askers.values()) cancel();
    this.#askers.clear();
  }

  #add(id: NodeId, nowMs: number): Asker {
    const past = Number.NEGATIVE_INFINITY;
    const goal = { index: this.#options.core.quorumIndex, atMs: nowMs };
    const asker: Asker = {
      untilMs: nowMs,
      heldUntilMs: past,
      currentMs: past,
      goal,
      state: 'current',
      cancel: () => {},
    };
    this.#askers.set(id, asker);
    return asker;
  }

  #follow(id: NodeId, asker: Asker, nowMs: number): void {
    const { core } = this.#options;
    const match = core.voterMatch(id) ?? -1;
    if (asker.state === 'behind' && nowMs - asker.goal.atMs > maxLagMs) {
      asker.state = 'lagging';
      this.#countLag(id, nowMs);
    }
    if (match < asker.goal.index) return;
    const index = core.quorumIndex;
    asker.currentMs = match >= index ? nowMs : asker.goal.atMs;
    asker.goal = { index, atMs: nowMs };
    if (match >= index) asker.state = 'current';
    else if (asker.state === 'current') asker.state = 'behind';
  }

  #countLag(id: NodeId, nowMs: number): void {
    for (const [voter, { lastMs }] of this.#lags) if (nowMs - lastMs > lagMemoryMs) this.#lags.delete(voter);
    this.#lags.set(id, { count: (this.#lags.get(id)?.count ?? 0) + 1, lastMs: nowMs });
  }

  #isBackingOff(id: NodeId, nowMs: number): boolean {
    const lags = this.#lags.get(id);
    if (lags === undefined || lags.count < 2) return false;
    return nowMs - lags.lastMs < Math.min(maxBackoffMs, minBackoffMs * 2 ** (lags.count - 2));
  }

  /**
   * Stops commits from waiting for a voter once its lease expires, and forgets the voter once its last request expires.
   */
  #expire(id: NodeId, asker: Asker): void {
    const { clock, core, run } = this.#options;
    const nowMs = clock.monotonicMs();
    asker.cancel();
    const isHeld = nowMs < asker.heldUntilMs;
    if (!isHeld) core.holdCommits(id, false);
    if (!isHeld && nowMs >= asker.untilMs) return void this.#askers.delete(id);
    const nextMs = isHeld ? asker.heldUntilMs : asker.untilMs;
    asker.cancel = callAt(clock, Math.ceil(nextMs), () => run(() => this.#expire(id, asker)));
  }
}
