import { Inflights } from './inflights.ts';
import type { NodeId } from './message.ts';

/**
 * How a leader sends to a member:
 *
 * - probe: the last matching entry is unknown. The leader sends one append and waits for the response.
 * - replicate: the last matching entry is known. The leader sends appends without waiting, within the `inflights`
 *   limits.
 * - snapshot: the entries that the member needs are compacted. The leader sends a snapshot instead, and sends no
 *   appends until that transfer has ended.
 */
export const ProgressState = { probe: 0, replicate: 1, snapshot: 2 } as const;
export type ProgressState = (typeof ProgressState)[keyof typeof ProgressState];

/** What a leader knows about the log of one member. (Raft §5.3: nextIndex and matchIndex) */
export class Progress {
  readonly id: NodeId;
  readonly inflights: Inflights;
  isLearner: boolean;
  state: ProgressState = ProgressState.probe;
  /** Highest index known to be stored on the member. Invariant: matchIndex < nextIndex. */
  matchIndex = 0;
  /** Index of the next entry to send. In the `replicate` state, it advances before the member responds. */
  nextIndex: number;
  /** Last commit index sent. Decreases if the entries that it covers must be sent again. */
  sentCommit = 0;
  /** Index of the snapshot being sent, or 0 if there is none. */
  pendingSnapshot = 0;
  /** Whether the member has responded since the last quorum check. Invariant: only an actual response sets it. */
  recentActive = false;
  /**
   * Whether the member could not respond since the last quorum check, because it is new or a large message is still in
   * transit. Such a member does not make the leader step down, and remains eligible for entries and snapshots.
   */
  isExcused = false;
  /** Whether no message arrived between the last two quorum checks. */
  wasSilent = false;
  /**
   * Whether the member has free disk space, according to its last heartbeat response. Undefined before the first one.
   */
  hasDiskSpace: boolean | undefined = undefined;
  /** Whether to wait for a response before the next append. */
  appendPaused = false;
  /** Whether this learner gets its entries from a follower (its source) instead of the leader. See `source.ts`. */
  hasSource = false;
  /** The value of `matchIndex` at the last heartbeat. Used only while `hasSource` is set. */
  sourceMatch = 0;
  /** Number of consecutive heartbeats at which a learner with a source had made no progress. */
  idleHeartbeats = 0;
  /** Whether this voter holds a read lease. If so, the leader commits only entries that the voter has received. */
  holdsCommits = false;
  /**
   * Highest index that this lease holder has received and registered with its `LeaseReader`. It may not be stored yet.
   */
  receivedIndex = 0;

  constructor(id: NodeId, nextIndex: number, isLearner: boolean, maxInflight: number, maxInflightBytes: number) {
    this.id = id;
    this.nextIndex = nextIndex;
    this.isLearner = isLearner;
    this.inflights = new Inflights(maxInflight, maxInflightBytes);
  }

  /** Resets the replication, activity and lease state for a new term. */
  reset(matchIndex: number, nextIndex: number): void {
    this.#enter(ProgressState.probe);
    this.matchIndex = matchIndex;
    this.nextIndex = nextIndex;
    this.sentCommit = 0;
    this.recentActive = false;
    this.isExcused = false;
    this.wasSilent = false;
    this.hasDiskSpace = undefined;
    this.holdsCommits = false;
    this.receivedIndex = 0;
  }

  /** The highest commit index that this member's read lease allows. */
  get commitLimit(): number {
    return this.holdsCommits ? Math.max(this.matchIndex, this.receivedIndex) : Number.POSITIVE_INFINITY;
  }

  /** Whether the member has responded since the last quorum check, or is excused. */
  get mayBeActive(): boolean {
    return this.recentActive || this.isExcused;
  }

  /** Whether no message arrived for at least an election timeout. */
  get isSilent(): boolean {
    return this.wasSilent && !this.recentActive;
  }

  /** Whether the leader must not send this member an append now. */
  get isPaused(): boolean {
    return this.state === ProgressState.snapshot || this.appendPaused || this.hasSource;
  }

  becomeProbe(): void {
    // The member may already have the snapshot even if `matchIndex` does not show it, because its response may still be
    // in transit.
    const next =
      this.state === ProgressState.snapshot ? Math.max(this.matchIndex, this.pendingSnapshot) + 1 : this.matchIndex + 1;
    this.#enter(ProgressState.probe);
    this.nextIndex = next;
    this.sentCommit = Math.min(this.sentCommit, next - 1);
  }

  becomeReplicate(): void {
    this.#enter(ProgressState.replicate);
    this.nextIndex = this.matchIndex + 1;
  }

  becomeSnapshot(index: number): void {
    this.#enter(ProgressState.snapshot);
    this.pendingSnapshot = index;
    this.nextIndex = index + 1;
    this.sentCommit = index;
  }

  /** Records that an append was sent with `count` entries totalling `bytes`, and the commit index `commit`. */
  recordAppend(count: number, bytes: number, commit: number): void {
    if (this.state === ProgressState.replicate) {
      if (count > 0) {
        this.nextIndex += count;
        this.inflights.add(this.nextIndex - 1, bytes);
      }
      // If the window is full, even an empty append acts as a probe and needs a response before the next is sent.
      this.appendPaused = this.inflights.isFull;
    } else if (count > 0) {
      this.appendPaused = true;
    }
    this.sentCommit = commit;
  }

  /**
   * Whether sending `commit` could advance the member's commit index. It cannot if the previously sent commit index
   * already covered all of the member's entries.
   */
  canUseCommit(commit: number): boolean {
    return commit > this.sentCommit && this.sentCommit < this.nextIndex - 1;
  }

  /** Records that the member has all entries up to `index`. Returns false if this was already known. */
  acknowledge(index: number): boolean {
    if (index <= this.matchIndex) return false;
    this.matchIndex = index;
    this.nextIndex = Math.max(this.nextIndex, index + 1);
    this.appendPaused = false;
    return true;
  }

  /**
   * Records that the member rejected the append that follows index `rejected`. `hint` is the highest index at which the
   * logs can match. Returns false for a delayed or duplicate rejection.
   */
  recordRejection(rejected: number, hint: number): boolean {
    if (this.state === ProgressState.replicate) {
      if (rejected <= this.matchIndex) return false;
      this.nextIndex = this.matchIndex + 1;
    } else {
      if (this.nextIndex - 1 !== rejected) return false;
      // Move back by at least one entry, or further if the hint allows, but never into entries known to match.
      this.nextIndex = Math.max(Math.min(rejected, hint + 1), this.matchIndex + 1);
      this.appendPaused = false;
    }
    this.sentCommit = Math.min(this.sentCommit, this.nextIndex - 1);
    return true;
  }

  #enter(state: ProgressState): void {
    this.state = state;
    this.appendPaused = false;
    this.hasSource = false;
    this.pendingSnapshot = 0;
    this.inflights.reset();
  }
}
