import type { ConfState, Entry, HardState, Message, NodeId, ReadState, Snapshot, SoftState } from './message.ts';

/**
 * The work for the driver, in this order:
 *
 * 1. Send `messages`. This can run in parallel with step 2.
 * 2. Write `snapshot` (it replaces the log), then `entries` (they replace all entries from their first index on) and
 *    `hardState`. If `mustSync` is set or there is a snapshot, wait until all of this is on disk.
 * 3. Send `messagesAfterAppend`.
 * 4. Restore `snapshot`. Then apply `committedEntries`, and call `applyConfEntry` for each configuration entry.
 * 5. Call `advance()`.
 *
 * Invariant: vote requests and responses to votes and appends are never in `messages` if they depend on a term, vote or
 * entry in the same `Ready`. A leader's appends are, because followers may store an entry before the leader. (Raft §5
 * figure 2; thesis §10.2.1)
 *
 * The write of one `Ready` must be atomic, and writes must stay in order. Otherwise, after a crash, a commit index
 * could refer to other entries than before. Entries without their commit index would also be dangerous: a node could
 * then find the entry after a membership change but not know that the change is committed, and campaign with the
 * members of two changes ago.
 *
 * Returned arrays never change.
 */
export interface Ready {
  /** Set if it changed. */
  readonly softState?: SoftState | undefined;
  /** Set if it changed. */
  readonly hardState?: HardState | undefined;
  /**
   * Reads that may be served once their index is applied. If the network repeats messages, a context can occur twice.
   */
  readonly readStates: readonly ReadState[];
  readonly entries: readonly Entry[];
  /** Set if a leader sent a snapshot that is ahead of the log. `entries` in the same `Ready` follow it. */
  readonly snapshot?: Snapshot | undefined;
  /** Entries to apply. Each is returned once, in order. Some may also be in `entries` of the same `Ready`. */
  readonly committedEntries: readonly Entry[];
  /** Messages that may be sent immediately. */
  readonly messages: readonly Message[];
  /** Messages that may be sent only after step 2. Empty with asynchronous storage, where they are in `responses`. */
  readonly messagesAfterAppend: readonly Message[];
  /** False if only the commit index changed. Step 2 then need not wait for the disk. */
  readonly mustSync: boolean;
}

/** Why a proposal was dropped. It is in no log, so any node may propose it again. */
export type DropReason =
  /** This node does not know of a leader in the current term. */
  | 'no-leader'
  /** This node is not the leader, and `disableProposalForwarding` is set. */
  | 'not-forwarding'
  /** A leadership transfer is in progress. */
  | 'transferring'
  /** The uncommitted entries would exceed `maxUncommittedSize`. */
  | 'too-much-uncommitted'
  /** This leader is no longer a member. */
  | 'removed';

/** Why a leader appended an empty entry instead of a configuration change. */
export type ConfChangeRefusal =
  /** An earlier change, or an entry from an earlier term that might be a change, has not been applied yet. */
  | 'pending-change'
  /** The joint configuration must end first. */
  | 'joint'
  /** There is no joint configuration to end. */
  | 'not-joint'
  /** The current configuration does not allow the change, for example because it removes the last voter. */
  | 'invalid'
  /** The change cannot be decoded. */
  | 'malformed';

/** The result of a proposal. */
export type ProposeResult =
  /** The leader appended the entries starting at `index`. They were committed if they have this `term` when applied. */
  | {
      readonly status: 'appended';
      readonly index: number;
      readonly term: number;
      /** Set if an empty entry was appended instead of a configuration change. */
      readonly refusal?: ConfChangeRefusal;
    }
  /** A message to the leader was queued. It may get lost. */
  | { readonly status: 'forwarded'; readonly leader: NodeId }
  | { readonly status: 'dropped'; readonly reason: DropReason };

/** The result of a read request. */
export type ReadIndexResult =
  /** A `ReadState` with the context will follow, unless a message gets lost. After a timeout, request it again. */
  | 'requested'
  | 'no-leader'
  /** There are already `maxPendingReads` requests. */
  | 'busy';

/** The result of a received message. */
export type StepResult =
  | 'accepted'
  /** A forwarded proposal was dropped. */
  | 'proposal-dropped'
  /** This message type is internal, and is not accepted from peers. */
  | 'local-message'
  /** A response from a node that is not a member. */
  | 'unknown-peer'
  /** A correctly functioning node could not have sent this message. */
  | 'malformed';

/** The replication state of one member. (Thesis §10.2.1; the states are etcd's) */
export interface PeerStatus {
  readonly id: NodeId;
  readonly state: 'probe' | 'replicate' | 'snapshot';
  /** Highest index known to be in its log. */
  readonly matchIndex: number;
  /** Index of the next entry to send. */
  readonly nextIndex: number;
  readonly isLearner: boolean;
  readonly isPaused: boolean;
  /** Index of the snapshot being sent, or 0 if there is none. */
  readonly pendingSnapshot: number;
  /** Whether a response arrived since the last quorum check. */
  readonly recentActive: boolean;
  /**
   * Like `recentActive`, but also true for a new member and while a large message is in transit, so it does not prove
   * that the member responded.
   */
  readonly mayBeActive: boolean;
  /** Whether no message arrived for at least an election timeout, as seen by the quorum checks. */
  readonly isSilent: boolean;
  /** Whether the member has free disk space. Undefined until its first heartbeat response in this term. */
  readonly hasRoom: boolean | undefined;
  /** Number of unacknowledged appends. */
  readonly inflight: number;
  /** Whether the in-flight limit has been reached, so that the leader must wait before sending more entries. */
  readonly isInflightFull: boolean;
}

/** The state of this node. */
export interface BasicStatus extends SoftState, HardState {
  readonly id: NodeId;
  /** Index of the last entry known to be applied. */
  readonly applied: number;
  readonly lastIndex: number;
  /** Target of the current leadership transfer, or 0 if there is none. */
  readonly leadTransferee: NodeId;
}

/** The state of this node and of its members. */
export interface Status extends BasicStatus {
  /** Term of the last entry. 0 if there is none. */
  readonly lastTerm: number;
  /** The configuration in effect. It can be newer than the result of `applyConfEntry`. */
  readonly confState: ConfState;
  /** The voters that are excluded from majorities, because they have lost their log. */
  readonly forsaken: ReadonlySet<NodeId>;
  /** Sorted by ID. Empty unless this node is the leader. */
  readonly peers: readonly PeerStatus[];
}
