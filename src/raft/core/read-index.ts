import type { NodeId } from './message.ts';

/** A read that is waiting for a quorum to confirm the leader. */
export interface PendingRead {
  /** The node that requested the read: the leader itself, or a follower that forwarded it. */
  readonly from: NodeId;
  /** The ID that the requester assigned to the read. */
  readonly context: number;
  /** Whether the follower was in the term of this leader when it sent the request. */
  readonly isFromCurrentTerm?: boolean;
  /** Whether the follower also requested a read lease. */
  readonly asksForLease?: boolean;
}

interface QueuedRead {
  readonly sequence: number;
  /** The commit index when the read arrived. The reader must have applied it. */
  readonly index: number;
  readonly read: PendingRead;
}

/** A read that may be served. */
export interface ConfirmedRead extends PendingRead {
  readonly index: number;
}

/**
 * Linearizable reads on a leader. (Thesis §6.4)
 *
 * 1. When a read arrives, it gets the current commit index and the next sequence number.
 * 2. A heartbeat sends this number to all members. A member that responds with it, or with a higher one, still accepted
 *    this leader after the read arrived. Once a quorum has responded, no other leader can have committed anything
 *    before the read.
 * 3. This confirms all reads up to that number.
 *
 * The leader assigns the sequence numbers, and an instance exists for one term only. So a response for an earlier read,
 * term or leader cannot confirm a later read, even if requesters reuse their numbers. Invariant: sequence numbers
 * increase in `#queue`.
 */
export class ReadIndexQueue {
  #queue: QueuedRead[] = [];
  #sequence = 0;
  /** The highest sequence number that each member has confirmed. */
  readonly #confirmed: Map<NodeId, number> = new Map();

  get length(): number {
    return this.#queue.length;
  }

  /** Sequence number of the newest pending read, to include in heartbeats. 0 if no reads are pending. */
  get lastSequence(): number {
    return this.#queue.length === 0 ? 0 : this.#sequence;
  }

  /** Queues a read that arrived at commit index `index`. Returns its sequence number. */
  add(index: number, read: PendingRead): number {
    this.#sequence++;
    this.#queue.push({ sequence: this.#sequence, index, read });
    return this.#sequence;
  }

  /** Records that member `id` has responded to the heartbeat with this sequence number. */
  confirm(id: NodeId, sequence: number): void {
    if (sequence > (this.#confirmed.get(id) ?? 0)) this.#confirmed.set(id, Math.min(sequence, this.#sequence));
  }

  /** Removes and returns the reads up to `sequence`. */
  takeTo(sequence: number): readonly ConfirmedRead[] {
    let count = 0;
    while (count < this.#queue.length && this.#queue[count]!.sequence <= sequence) count++;
    return this.#queue.splice(0, count).map(({ index, read }) => ({ ...read, index }));
  }

  /**
   * The highest sequence number that the member has confirmed. Implements `MatchIndexes`, so that the code that
   * computes the commit index can also compute the sequence number that a quorum has confirmed.
   */
  matchIndex(id: NodeId): number {
    return this.#confirmed.get(id) ?? 0;
  }
}
