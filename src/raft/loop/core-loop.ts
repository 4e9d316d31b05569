import { RecentWait } from '#base';
import type { LogReader } from '../core/log-reader.ts';
import {
  type Entry,
  EntryType,
  type HardState,
  localAppendThread,
  localApplyThread,
  type Message,
  MessageType,
  type NodeId,
  noNode,
  type ReadState,
  Role,
  type SnapshotMetadata,
  type SoftState,
} from '../core/message.ts';
import { RawNode } from '../core/raw-node.ts';
import type { Ready } from '../core/ready.ts';
import { fromSourceContext } from '../core/source.ts';
import { RaftError } from '../errors.ts';
import { Histogram } from '../histogram.ts';
import type { LogStorage } from '../log/storage.ts';
import type { ResolvedOptions } from '../options.ts';
import { VotePromise } from '../read/lease.ts';
import { LeaseGrants } from '../read/lease-grants.ts';
import { coalesce } from './coalesce.ts';
import { LeaderLiveness } from './leader-liveness.ts';
import { Outbox } from './outbox.ts';

/** The callbacks that `CoreLoop` invokes. A turn is one pass over the core's pending output. */
export interface CoreLoopHandler {
  /** Called before the core's output is collected. This is the last chance to add work to the current turn. */
  onTurn(): void;
  onSoftState(soft: SoftState): void;
  onReadState(read: ReadState): void;
  /** Called before these entries are stored, acknowledged or sent. */
  onEntries(entries: readonly Entry[]): void;
  /**
   * Whether to report received entries before they are durable, because commits may be waiting on this node's read
   * lease.
   */
  shouldReportReceipt(): boolean;
  /** Called with entries to apply. Pass the message's responses to `deliver` afterwards. */
  onApply(message: Message): void;
  /** Called when a member needs a snapshot. */
  onSnapshotNeeded(to: NodeId): void;
  /** Called when the leader may have failed, so this node may soon have to campaign. */
  onLeaderLost(): void;
  /** Whether so many entries are waiting to be applied that the log should stop growing. */
  isBacklogged(): boolean;
  /** Called when all output of this turn has been processed. Returns the index of the last applied entry. */
  onTurnDone(): number;
  /** Called after an unrecoverable error. */
  onFailure(error: unknown): void;
}

/** Counters since startup. */
export interface CoreLoopCounts {
  messagesSent: number;
  messagesReceived: number;
  messagesRefused: number;
  maxTickDelaySeconds: number;
}

/** How far the state machine may be ahead of the disk. These entries stay in memory until they are written. */
const maxApplyAheadBytes = 16 * 1_048_576;

/**
 * Runs the core. Events between two turns of the event loop (proposals, messages, ticks, completed writes) are passed
 * to the core immediately. The next turn processes the output for all of them together: one write to the log (group
 * commit) and one batch of messages to each node. Writes to the log and the application of entries run in parallel, so
 * they do not delay heartbeats. (Thesis §10.2)
 *
 * The loop also filters incoming messages, and withholds this node's vote while a lease relies on it. `LeaderLiveness`
 * decides when an election may begin.
 */
export class CoreLoop {
  readonly core: RawNode;
  readonly counts: CoreLoopCounts = {
    messagesSent: 0,
    messagesReceived: 0,
    messagesRefused: 0,
    maxTickDelaySeconds: 0,
  };
  readonly appendLatency: Histogram = new Histogram();
  readonly appendWait: RecentWait = new RecentWait();
  /** This node's promise not to vote for an election timeout after hearing from a leader. Leases rely on it. */
  readonly votePromise: VotePromise;
  /** The read leases that this node has granted to followers as their leader. */
  readonly leaseGrants: LeaseGrants;
  readonly #options: ResolvedOptions<unknown>;
  readonly #handler: CoreLoopHandler;
  readonly #outbox: Outbox;
  readonly #liveness: LeaderLiveness;
  /** Called at the beginning of the next turn. */
  #turnCallbacks: (() => void)[] = [];
  #isScheduled = false;
  #isStopped = false;
  #commitIndex: number;
  /** The term as of the last turn. */
  #term = 0;
  #lastTickAtMs: number;
  /** The value of `counts.messagesReceived` at the last tick. */
  #receivedAtTick = 0;
  /** Number of writes to the log in progress. */
  #pendingWriteCount = 0;
  /**
   * When the oldest pending write started, or when the write before it completed if that is later. Infinity if no write
   * is pending.
   */
  #writingSinceMs = Number.POSITIVE_INFINITY;

  /** `applied` is the last index in the state machine. The core reads from `log`. */
  constructor(options: ResolvedOptions<unknown>, log: LogReader, applied: number, handler: CoreLoopHandler) {
    this.#options = options;
    this.#handler = handler;
    this.#lastTickAtMs = options.clock.monotonicMs();
    this.votePromise = new VotePromise(options.clock, options.electionTicks * options.tickMs);
    // A restarted node may have heard from a leader just before it stopped, so it must withhold its vote. This does not
    // apply to a new node, or to one that has just bootstrapped its cluster, whose term is at most 1.
    if (log.initialState().hardState.term > 1) this.votePromise.renew();
    this.core = makeCore(options, log, applied);
    const { core, votePromise: promise } = this;
    this.#liveness = new LeaderLiveness(core, promise, options);
    const run = (work: () => void): void => this.run(work);
    this.leaseGrants = new LeaseGrants({ clock: options.clock, core, promise, maxMs: options.followerLeaseMs, run });
    this.#outbox = new Outbox({
      ...options,
      isFollowingLearner: (id) => this.core.isFollowingLearner(id),
      schedule: () => this.schedule(),
    });
    this.#commitIndex = this.core.basicStatus().commit;
  }

  /** The commit index as of the last turn. All writes that this node has acknowledged are at or below it. */
  get commitIndex(): number {
    return this.#commitIndex;
  }

  /** Whether this node has recently heard from a known leader. Always true on the leader itself. */
  get hasLeader(): boolean {
    return this.#liveness.hasLeader;
  }

  get receivedSinceTick(): number {
    return this.counts.messagesReceived - this.#receivedAtTick;
  }

  /** How long the log has had a write pending without completing any, in milliseconds. 0 if no write is pending. */
  get writingForMs(): number {
    return Math.max(0, this.#options.clock.monotonicMs() - this.#writingSinceMs);
  }

  stop(): void {
    this.#isStopped = true;
    this.leaseGrants.stop();
  }

  /** Processes an event and schedules a turn. An exception stops the node. */
  run(work: () => void): void {
    if (this.#isStopped) return;
    try {
      work();
      this.schedule();
    } catch (error) {
      this.#handler.onFailure(error);
    }
  }

  /** Schedules a turn, after the events that are already queued. */
  schedule(): void {
    if (this.#isScheduled || this.#isStopped) return;
    this.#isScheduled = true;
    this.#options.defer(() => {
      // Proposals from these callbacks are handled in this turn, so they must not schedule another turn.
      const callbacks = this.#turnCallbacks;
      this.#turnCallbacks = [];
      for (const callback of callbacks) callback();
      this.#isScheduled = false;
      if (this.#turnCallbacks.length > 0) this.schedule();
      if (this.#isStopped) return;
      try {
        this.#turn();
      } catch (error) {
        this.#handler.onFailure(error);
      }
    });
  }

  /** Calls `callback` at the beginning of the next turn. */
  beforeTurn(callback: () => void): void {
    if (this.#isStopped) return this.#options.defer(callback);
    this.#turnCallbacks.push(callback);
    this.schedule();
  }

  /** Immediately sends the messages for `to` that are being delayed for batching. */
  flushTo(to: NodeId): void {
    if (!this.#isStopped) this.#outbox.flushTo(to);
  }

  /** Processes messages from a node that the transport has authenticated. */
  receive(from: NodeId, messages: readonly Message[]): void {
    const isBacklogged = this.#handler.isBacklogged();
    for (const message of messages) {
      // A leader that asks for votes has stepped down or restarted.
      if (from === this.core.leader && isVoteRequest(message)) this.#loseLeader();
      // Dropping entries is safe: Raft repeats lost messages, and sends fewer at a time to a node that loses many.
      if (isBacklogged && message.type === MessageType.append && message.entries.length > 0) {
        this.counts.messagesRefused++;
        continue;
      }
      // Drop messages with the wrong sender or recipient.
      const isStray = message.from !== from || message.to !== this.core.id;
      if (isStray || !this.#acceptsTermOf(message) || isOutOfBand(message) || this.votePromise.forbids(message)) {
        this.counts.messagesRefused++;
        continue;
      }
      this.counts.messagesReceived++;
      this.#checkLogEnd(message);
      // This request passed the check above, so the vote promise has expired. The core counts ticks and can be one tick
      // behind, so make it forget the lost leader, or it would ignore the request.
      if (this.#liveness.lostLeader.isLost && isVoteRequest(message)) this.core.forgetLeader();
      // A learner that gets its entries from a follower marks its acknowledgements, so that the leader stops sending it
      // entries.
      if (message.type === MessageType.appendResponse && message.context === fromSourceContext)
        this.core.foundSource(from);
      // In a `readIndex` message, `index` is the duration of the requested lease.
      const isLeaseRequest = message.type === MessageType.readIndex && message.index > 0;
      this.step(isLeaseRequest ? this.leaseGrants.handleRequest(message) : message);
    }
  }

  /** Processes committed entries that a follower has sent to this learner. Returns false if it cannot use them. */
  receiveFromSource(message: Message): boolean {
    if (this.#handler.isBacklogged() || !this.core.learn(message)) return false;
    this.#outbox.onSourceEntries();
    return true;
  }

  /** Passes a message from another node to the core. If it is from the current leader, also records the contact. */
  step(message: Message): void {
    this.core.step(message);
    this.#liveness.onMessage(message);
  }

  /** Reports that node `id` is alive although its messages are late. */
  excuseSilenceOf(id: NodeId): void {
    this.#liveness.excuseSilenceOf(id);
  }

  /** Prevents an election during work that blocks the event loop. It can be called during a turn. */
  announceBusy(): void {
    if (this.#isStopped) return;
    this.#liveness.announceBusy();
    // A leader's announcement can only end when a turn completes.
    if (this.core.role === Role.leader) this.schedule();
  }

  /** Like `announceBusy`, but the announcement lasts at least until the returned function is called. */
  holdBusy(): () => void {
    this.announceBusy();
    return this.#liveness.busyAnnouncer.hold();
  }

  /** Called after a slow entry took `durationMs` to apply. A leader must expect its followers to take as long. */
  onLongEntry(durationMs: number): void {
    this.announceBusy();
    if (this.core.role === Role.leader) this.#liveness.busyAnnouncer.onLongEntry(durationMs);
  }

  /** Reports that messages to node `id` were dropped, or that its connection has closed. */
  reportUnreachable(id: NodeId): void {
    if (id === this.core.leader) this.#loseLeader();
    this.core.reportUnreachable(id);
  }

  #loseLeader(): void {
    if (this.#liveness.lostLeader.mark()) this.#handler.onLeaderLost();
  }

  /** Passes the responses of a storage thread to the core or to other nodes. */
  deliver(responses: readonly Message[]): void {
    for (const response of coalesce(responses, this.#options.maxMessageBytes)) {
      if (response.to === this.core.id) this.core.step(response);
      else this.#outbox.enqueue(response);
    }
  }

  /** Advances time by `ticks`, which is greater than 1 only while the node is idle. */
  tick(ticks: number): void {
    const { clock, tickMs } = this.#options;
    const nowMs = clock.monotonicMs();
    const elapsedMs = nowMs - this.#lastTickAtMs;
    this.#lastTickAtMs = nowMs;
    this.counts.maxTickDelaySeconds = Math.max(this.counts.maxTickDelaySeconds, (elapsedMs - ticks * tickMs) / 1000);
    this.#outbox.tick();
    this.#receivedAtTick = this.counts.messagesReceived;
    this.#liveness.tick(ticks, elapsedMs);
  }

  /** Whether the message may be processed. The application can veto a move to a higher term. */
  #acceptsTermOf({ term }: Message): boolean {
    return term <= this.core.term || this.#options.acceptsTerm(term);
  }

  /**
   * Throws if this node has lost entries that it acknowledged, because its votes could then undo acknowledged writes. A
   * heartbeat reveals this, since its commit index never exceeds what the node has acknowledged.
   */
  #checkLogEnd({ type, term, commit }: Message): void {
    if (type !== MessageType.heartbeat || commit <= this.#commitIndex || term < this.core.term) return;
    const { lastIndex } = this.core.basicStatus();
    if (commit <= lastIndex) return;
    throw new RaftError(
      'corrupt',
      `the log of this node ends at entry ${lastIndex}, but the node has acknowledged entry ${commit}: its data directory is an old ` +
        'copy, or its disk lost synced writes; move the directory away and restart the node to fetch the data from the leader',
    );
  }

  #turn(): void {
    this.#handler.onTurn();
    this.leaseGrants.poll();
    this.#outbox.hasCommittedChange = false;
    while (this.core.hasReady()) this.#handleReady(this.core.ready());
    this.#outbox.flush();
    this.counts.messagesSent = this.#outbox.sentCount;
    const appliedIndex = this.#handler.onTurnDone();
    this.#liveness.busyAnnouncer.onTurnDone(appliedIndex);
    if (this.core.hasOtherMembers) this.#options.storage.noteOtherMembers?.();
    else if (this.core.isAlone) this.#options.storage.noteAlone?.();
    if (this.core.hasReady()) this.schedule();
  }

  #handleReady(ready: Ready): void {
    if (ready.hardState !== undefined) this.#commitIndex = ready.hardState.commit;
    this.#reportLeader(ready);
    for (const read of ready.readStates) this.#handler.onReadState(read);
    const heldVotes: Message[] = [];
    let write: Message | undefined;
    for (const message of ready.messages) {
      if (message.to === localAppendThread) write = message;
      else if (message.to === localApplyThread) this.#onApply(message);
      else if (message.type === MessageType.snapshot) this.#handler.onSnapshotNeeded(message.to);
      else if (message.type === MessageType.vote) heldVotes.push(message);
      else this.#outbox.enqueue(message);
    }
    if (write !== undefined) this.#write(write, heldVotes);
    else for (const message of heldVotes) this.#outbox.enqueue(message);
  }

  /**
   * Reports leader changes, including the same leader's re-election. The core reports nothing if a follower misses such
   * an election. The application must still learn the new term, or the leader would reject all of its requests.
   */
  #reportLeader({ softState }: Ready): void {
    const { leader, role, term } = this.core;
    const isNewTerm = term !== this.#term;
    this.#term = term;
    if (softState !== undefined) this.#handler.onSoftState(softState);
    else if (isNewTerm && leader !== noNode) {
      // Report the leader as lost and then found, so that the handler sees a change.
      this.#handler.onSoftState({ leader: noNode, role: Role.follower });
      this.#handler.onSoftState({ leader, role });
    }
  }

  /**
   * Tells the leader that this lease holder has received entries, before they are durable. A lease only needs to know
   * which keys the entries write, so the leader need not wait for this node's disk.
   */
  #reportReceipt(responses: readonly Message[]): void {
    const last = responses.findLast(({ type, reject }) => type === MessageType.appendResponse && !reject);
    if (last === undefined || last.to === this.core.id) return;
    this.#outbox.enqueue({ ...last, type: MessageType.heartbeatResponse, reject: this.#options.storage.isFull });
  }

  #onApply(message: Message): void {
    this.#outbox.hasCommittedChange ||= message.entries.some(({ type }) => type !== EntryType.normal);
    this.#handler.onApply(message);
  }

  /**
   * Writes to the log, and sends the responses that depend on the write when it is durable. The vote requests of a
   * candidate wait too: a crash could undo the term and log that they contain, and the votes could then elect a
   * different log.
   */
  #write(message: Message, heldVotes: readonly Message[]): void {
    const { storage, clock } = this.#options;
    const { entries, snapshot, responses, term, vote, commit } = message;
    // Term 0 means that the hard state has not changed.
    const hardState = term === 0 ? undefined : { term, vote, commit };
    if (entries.length > 0) this.#handler.onEntries(entries);
    const startMs = clock.monotonicMs();
    const onWritten = (): void => {
      const endMs = clock.monotonicMs();
      this.appendWait.record(startMs, endMs);
      if (entries.length > 0) this.appendLatency.observe((endMs - startMs) / 1000);
      this.deliver(responses);
      for (const voteRequest of heldVotes) this.#outbox.enqueue(voteRequest);
    };
    const pendingWrite =
      snapshot === undefined
        ? storage.append(entries, hardState, this.core.isAlone)
        : replaceLog(storage, snapshot.metadata, entries, hardState);
    // The write needs no sync, or is in memory: acknowledge in this turn.
    if (pendingWrite === undefined) return onWritten();
    if (entries.length > 0 && snapshot === undefined && this.#handler.shouldReportReceipt())
      this.#reportReceipt(responses);
    if (this.#pendingWriteCount === 0) this.#writingSinceMs = startMs;
    this.#pendingWriteCount++;
    pendingWrite.then(
      () => {
        this.#pendingWriteCount--;
        // Writes complete in order, so the next one has started by now at the latest.
        this.#writingSinceMs = this.#pendingWriteCount === 0 ? Number.POSITIVE_INFINITY : clock.monotonicMs();
        // Nothing waits for a write of only the commit index, so it needs no further turn.
        if (responses.length > 0 || heldVotes.length > 0) this.run(onWritten);
      },
      (error: unknown) => this.#handler.onFailure(error),
    );
  }
}

/**
 * Replaces the log with a snapshot, then appends any entries that arrived in the same turn. One response acknowledges
 * both.
 */
function replaceLog(
  storage: LogStorage,
  snapshot: SnapshotMetadata,
  entries: readonly Entry[],
  hardState: HardState | undefined,
): Promise<unknown> {
  if (entries.length === 0) return storage.applySnapshot(snapshot, hardState);
  // After a crash between the two writes, the commit index must not be beyond the end of the log.
  const snapshotWrite = storage.applySnapshot(snapshot, hardState && { ...hardState, commit: snapshot.index });
  return Promise.all([snapshotWrite, storage.append(entries, hardState)]);
}

/**
 * Whether a message type must not arrive as an ordinary Raft message. Snapshots are transferred in chunks. Proposals
 * are never forwarded: the application sends its commands to the leader for validation, because an entry that cannot be
 * applied would stop every node.
 */
function isOutOfBand({ type }: Message): boolean {
  return type === MessageType.snapshot || type === MessageType.propose;
}

function isVoteRequest({ type }: Message): boolean {
  return type === MessageType.vote || type === MessageType.preVote;
}

function makeCore(options: ResolvedOptions<unknown>, storage: LogReader, applied: number): RawNode {
  return new RawNode({
    id: options.id,
    storage,
    random: options.random,
    applied,
    electionTicks: options.electionTicks,
    heartbeatTicks: options.heartbeatTicks,
    preVote: true,
    checkQuorum: true,
    readOnly: 'safe',
    maxPendingReads: options.maxPendingReads,
    maxSizePerMessage: options.maxMessageBytes,
    maxCommittedSizePerReady: options.maxApplyingBytes,
    maxUncommittedSize: options.maxUncommittedBytes,
    maxInflightMessages: options.maxInflightMessages,
    maxInflightBytes: Math.max(options.maxInflightBytes, options.maxMessageBytes),
    asyncStorageWrites: true,
    maxApplyAheadSize: options.storage.isDurable ? maxApplyAheadBytes : 0,
    disableProposalForwarding: true,
    stepDownOnRemoval: true,
  });
}
