import { assert } from '#base';
import { emptyConfiguration, restoreConfiguration } from './configuration.ts';
import { RaftLog } from './log.ts';
import {
  type ConfState,
  type Entry,
  type HardState,
  type Message,
  MessageType,
  makeAcknowledgement,
  makeAppend,
  makeMessage,
  type NodeId,
  noNode,
  type ReadState,
  Role,
} from './message.ts';
import type { ResolvedOptions } from './options.ts';
import { type PendingRead, ReadIndexQueue } from './read-index.ts';
import type { Trace } from './trace.ts';
import { Tracker } from './tracker.ts';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

/**
 * The variables of one node (Raft figure 2, "State"), and the operations that all roles share. The other files contain
 * functions of this state: `election.ts`, `leader.ts` and `follower.ts` for the roles; `replication.ts`, `read.ts` and
 * `membership.ts` for the log and the members.
 */
export class RaftState {
  readonly id: NodeId;
  readonly options: ResolvedOptions;
  readonly trace: Trace | undefined;
  readonly log: RaftLog;
  tracker: Tracker;
  /** Latest term seen. Never decreases. */
  term = 0;
  /** The candidate that got this node's vote in `term`. */
  vote: NodeId = noNode;
  role: Role = Role.follower;
  /** The leader of `term`, if known. */
  leader: NodeId = noNode;
  /** The target of a leadership transfer. While it is set, the leader drops proposals. */
  leadTransferee: NodeId = noNode;
  /** Ticks since the last message from the leader. On the leader, ticks since the last quorum check. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** Ticks since this node last heard from a leader, or was the leader itself. */
  leaderlessTicks = 0;
  /** Whether the disk is full, as reported by the driver. */
  isFull = false;
  /** A new random value for each term, so that candidates do not collide repeatedly. (Raft §5.2) */
  randomizedElectionTicks = 0;
  /**
   * On a leader, all configuration changes in its log are at or before this index. The leader refuses further changes
   * until it has applied this index. A new leader starts with the end of its log, because any earlier entry may be a
   * change. This prevents Ongaro's counterexample of 2015: changes by two leaders cannot be pending at the same time,
   * because each change needs a majority of the previous configuration, and takes effect only when it is applied.
   */
  pendingConfIndex = 0;
  /** Index of the last snapshot that set the members. It includes all changes up to this index. */
  restoredIndex = 0;
  /**
   * The members as of the last applied entry. While a snapshot is being written, the tracker already has newer ones.
   */
  appliedMembers: ConfState = emptyConfiguration;
  /** Index of the last applied membership change. It is ahead of `log.applied` until its whole batch is applied. */
  appliedChangeIndex = 0;
  /** Whether the leader keeps its role even if no quorum responds. See `RawNode.setSilenceExcused`. */
  isSilenceExcused = false;
  /** Payload bytes of the leader's entries that are not yet applied. */
  uncommittedBytes = 0;
  /**
   * The data of the first entry that this node appends when it next becomes leader (see `excludeLostVoters`). Ignored
   * once the log has an entry from a term after `afterTerm`, because another survivor has then appended its own opening
   * entry.
   */
  opening: { readonly data: Uint8Array; readonly afterTerm: number } | undefined;
  /** The latest term in which this node's vote for itself became durable. */
  storedVoteTerm = 0;
  /**
   * The index that a witness (the external tiebreaker of a two-voter cluster) has acknowledged in place of the other
   * voter, or 0. See `witness.ts`.
   */
  witnessedIndex = 0;
  /** Reads that are waiting for a quorum to confirm this leader. */
  reads: ReadIndexQueue = new ReadIndexQueue();
  /** Reads that arrived before the leader's first commit in this term. */
  waitingReads: PendingRead[] = [];
  /** Confirmed reads for the next `Ready`. */
  readStates: ReadState[] = [];
  /** Messages that may be sent immediately. */
  messages: Message[] = [];
  /** Messages that depend on a term, vote or entry that is not durable yet. */
  messagesAfterAppend: Message[] = [];

  constructor(options: ResolvedOptions) {
    this.id = options.id;
    this.options = options;
    this.trace = options.trace;
    this.log = new RaftLog(options.storage, options.maxCommittedSizePerReady, options.trace, options.maxApplyAheadSize);
    this.tracker = this.newTracker();
  }

  get hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed };
  }

  /** Creates a tracker without members. */
  newTracker(): Tracker {
    return new Tracker(this.options.maxInflightMessages, this.options.maxInflightBytes);
  }

  /** Sets the configuration of an empty tracker from a snapshot. */
  restoreMembers(confState: ConfState): void {
    const configuration = restoreConfiguration(confState);
    this.tracker.switchTo({ configuration, left: new Set() }, this.log.lastIndex);
  }

  /** Whether this node may campaign: it is a voter or replaces lost ones, and no snapshot is being written. */
  get isPromotable(): boolean {
    const selfProgress = this.tracker.get(this.id);
    return selfProgress !== undefined && this.tracker.mayLead(selfProgress) && this.log.unstable.snapshot === undefined;
  }

  becomeFollower(term: number, leader: NodeId): void {
    this.reset(term);
    this.role = Role.follower;
    this.leader = leader;
    this.trace?.({ kind: 'role-changed', role: Role.follower, term });
  }

  /**
   * Prepares for a new role in `term`: clears the leader, timers, member progress and reads. Clears the vote only if
   * the term changes.
   */
  reset(term: number): void {
    assert(term >= this.term && term < 2 ** 53, `term must be from ${this.term} to 2^53-1, got ${term}`);
    if (term !== this.term) {
      this.term = term;
      this.vote = noNode;
    }
    this.leader = noNode;
    this.leadTransferee = noNode;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    const ticks = this.options.electionTicks;
    this.randomizedElectionTicks = ticks + this.options.random.below(ticks);
    this.tracker.resetVotes();
    const lastIndex = this.log.lastIndex;
    for (const member of this.tracker.members) member.reset(member.id === this.id ? lastIndex : 0, lastIndex + 1);
    this.pendingConfIndex = 0;
    this.witnessedIndex = 0;
    this.uncommittedBytes = 0;
    // Drop pending reads without responding. The requesters retry after a timeout.
    this.reads = new ReadIndexQueue();
    this.waitingReads = [];
  }

  /** Sends the entries after (`index`, `logTerm`), if any, and the commit index. */
  sendAppend(to: NodeId, index: number, logTerm: number, entries: readonly Entry[]): void {
    assert(to !== this.id, 'a self-addressed message must wait until the state is persisted');
    this.messages.push(makeAppend(to, this.id, this.term, logTerm, index, this.log.committed, entries));
  }

  /** Acknowledges the log up to `index`. The message is sent when the log is durable. */
  acknowledge(to: NodeId, index: number): void {
    this.messagesAfterAppend.push(makeAcknowledgement(to, this.id, this.term, index));
  }

  /**
   * Queues a message from this node, or from `fields.from`. Adds the current term, except to votes, which can be about
   * a future term, and to forwarded proposals and reads, which have none.
   */
  send(type: MessageType, to: NodeId, fields: Partial<Message>): void {
    const message = makeMessage(type, to, fields) as Mutable<Message>;
    if (message.from === noNode) message.from = this.id;
    switch (type) {
      case MessageType.vote:
      case MessageType.preVote:
        assert(message.term > 0, 'a vote message must have a term');
        this.messages.push(message);
        return;
      case MessageType.voteResponse:
      case MessageType.preVoteResponse:
        assert(message.term > 0, 'a vote message must have a term');
        this.messagesAfterAppend.push(message);
        return;
      case MessageType.appendResponse:
        message.term = this.term;
        this.messagesAfterAppend.push(message);
        return;
      case MessageType.propose:
      case MessageType.readIndex:
        break;
      default:
        message.term = this.term;
    }
    assert(to !== this.id, 'a self-addressed message must wait until the state is persisted');
    this.messages.push(message);
  }
}
