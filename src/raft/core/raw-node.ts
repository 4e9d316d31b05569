import { assert } from '#base';
import { type ConfChange, confChangeEntryType, decodeConfChange, encodeConfChange } from './conf-change.ts';
import { entriesSize } from './entry-size.ts';
import { sendHeartbeatResponse } from './follower.ts';
import { holdCommits } from './leader.ts';
import {
  applyConfChange,
  assertReadable,
  excludeLostVoters,
  pendingConfigurations,
  reasonToRejectChange,
} from './membership.ts';
import {
  type ConfState,
  type Entry,
  EntryType,
  type HardState,
  isLocalThread,
  isLocalType,
  isResponseType,
  localAppendThread,
  localApplyThread,
  type Message,
  MessageType,
  makeMessage,
  type NodeId,
  noMessages,
  noNode,
  type ReadState,
  Role,
  type SoftState,
} from './message.ts';
import { type RawNodeOptions, resolveOptions } from './options.ts';
import { ProgressState } from './progress.ts';
import type { VoteResult } from './quorum.ts';
import { propose, startRaft, step, tick } from './raft.ts';
import { requestRead } from './read.ts';
import type {
  BasicStatus,
  ConfChangeRefusal,
  PeerStatus,
  ProposeResult,
  ReadIndexResult,
  Ready,
  Status,
  StepResult,
} from './ready.ts';
import { entriesAfter, isUsableSourceAppend, type LogPosition, recordSourceProgress } from './source.ts';
import type { RaftState } from './state.ts';
import { isWellFormed } from './well-formed.ts';
import { campaignWithWitness, leadWithWitness, otherVoterOf } from './witness.ts';

type Outbox = Pick<Ready, 'messages' | 'messagesAfterAppend'>;
/** The part of a `Ready` that the driver must record, store or apply. */
type Work = Omit<Ready, keyof Outbox | 'readStates'>;

const noReadStates: readonly ReadState[] = Object.freeze([]);
const stateNames = ['probe', 'replicate', 'snapshot'] as const;

/**
 * One Raft node without clock, disk or network. This is the interface between the core and a driver.
 *
 * The driver reports time with `tick()`, messages with `step()`, and requests with `propose()` and similar methods.
 * Afterwards, while `hasReady()`, it calls `ready()`, processes the result in the documented order, and calls
 * `advance()`. Nothing is durable or sent before that. Calls are not reentrant, and return immediately.
 */
export class RawNode {
  readonly #state: RaftState;
  readonly #isAsync: boolean;
  /** Whether all entries may be returned for applying before they are durable. A synchronous driver writes them first. */
  readonly #mayApplyUnstable: boolean;
  /** The states that were last reported to the driver, for detecting changes. */
  #softState: SoftState;
  #hardState: HardState;
  /** Responses from the last `Ready` that are addressed to this node. `advance` delivers them. */
  #selfResponses: Message[] = [];
  #isAwaitingAdvance = false;

  /**
   * Starts as a follower from the stored state. Throws a `TypeError` for an invalid option, and an `AssertionError` for
   * an inconsistent storage.
   */
  constructor(options: RawNodeOptions) {
    const resolved = resolveOptions(options);
    this.#state = startRaft(resolved);
    this.#isAsync = resolved.asyncStorageWrites;
    this.#mayApplyUnstable = !this.#isAsync;
    this.#softState = { leader: this.#state.leader, role: this.#state.role };
    this.#hardState = this.#state.hardState;
  }

  get id(): NodeId {
    return this.#state.id;
  }

  /** The leader of the current term, or 0 if it is unknown. */
  get leader(): NodeId {
    return this.#state.leader;
  }

  get role(): Role {
    return this.#state.role;
  }

  get term(): number {
    return this.#state.term;
  }

  /**
   * Whether this node is the leader and only member, with no membership change in progress. It becomes false as soon as
   * a change is proposed. A new member receives entries only after that change is stored and applied.
   */
  get isAlone(): boolean {
    const { role, tracker, log, pendingConfIndex } = this.#state;
    return role === Role.leader && tracker.members.length === 1 && log.applied >= pendingConfIndex;
  }

  /**
   * Whether the cluster has other members. Always false while there is no leader, because a node that replays its log
   * passes through outdated configurations.
   */
  get hasOtherMembers(): boolean {
    return this.#state.leader !== noNode && this.#state.tracker.members.length > 1;
  }

  /** Whether the member is a learner in the `replicate` state. Valid only on the leader. */
  isFollowingLearner(id: NodeId): boolean {
    const member = this.#state.tracker.get(id);
    return member?.isLearner === true && member.state === ProgressState.replicate;
  }

  /**
   * Returns the committed entries after `position` as an append for the learner `to`. Returns `none` if there are none
   * yet, and undefined if this follower cannot supply them. See `source.ts`.
   */
  entriesAfter(to: NodeId, position: LogPosition, maxBytes: number): Message | 'none' | undefined {
    return entriesAfter(this.#state, to, position, maxBytes);
  }

  /** Processes committed entries that a follower has sent to this learner. Returns false if it cannot use them. */
  learn(message: Message): boolean {
    return isUsableSourceAppend(this.#state, message) && this.step(message) === 'accepted';
  }

  /**
   * Records on the leader that learner `id` has acknowledged entries from a follower (its source). The leader then
   * stops sending entries to that learner for as long as it makes progress.
   */
  foundSource(id: NodeId): void {
    recordSourceProgress(this.#state, id);
  }

  /** Advances the logical clock by some ticks, which must be fewer than an election timeout. */
  tick(ticks: number = 1): void {
    tick(this.#state, ticks);
  }

  /** Processes a message from a peer or a storage thread. */
  step(message: Message): StepResult {
    const isThread = isLocalThread(message.from);
    if (isLocalType(message.type) && !isThread) return 'local-message';
    if (isResponseType(message.type) && !isThread && this.#state.tracker.get(message.from) === undefined)
      return 'unknown-peer';
    if (!isThread && !isWellFormed(message, this.id)) return 'malformed';
    return step(this.#state, message);
  }

  /**
   * Reports that node `id` is alive although its messages are late. This only delays elections, and never extends a
   * lease.
   */
  excuseSilenceOf(id: NodeId): void {
    const member = this.#state.tracker.get(id);
    if (id === this.#state.leader) this.#state.electionElapsed = 0;
    else if (member) member.isExcused = true;
  }

  /** While this is set, a leader does not step down for lack of responses. It still records which members respond. */
  setSilenceExcused(isExcused: boolean): void {
    this.#state.isSilenceExcused = isExcused;
  }

  /**
   * Sets whether the disk is full. A node with a full disk reports this to the leader, immediately and with each
   * heartbeat response, applies only stored entries, and campaigns only after all others had a chance to. Default false.
   */
  setFull(isFull: boolean): void {
    if (isFull === this.#state.isFull) return;
    this.#state.isFull = isFull;
    this.#state.log.applyLimit.isSuspended = isFull;
    if (this.#state.role === Role.follower && this.#state.leader !== noNode)
      sendHeartbeatResponse(this.#state, /* context */ 0);
  }

  /**
   * Whether a quorum has free disk space: `won` if it has, `lost` if it has not, and `pending` while too few nodes have
   * reported. Valid only on the leader. Proposals made while it is `lost` cannot be committed.
   */
  get room(): VoteResult {
    const { tracker, id, isFull } = this.#state;
    return tracker.diskSpaceQuorum(id, isFull);
  }

  /**
   * Excludes voters that have permanently lost their log from all quorums. If this node is then elected, `opening` is
   * the data of its first entry. Its term is raised to at least `minTerm`. See `excludeLostVoters` in `membership.ts`.
   */
  forsake(ids: ReadonlySet<NodeId>, opening?: Uint8Array, minTerm = 0): void {
    excludeLostVoters(this.#state, ids, opening, minTerm);
  }

  /** Returns the configuration that results from each unapplied membership change in the log. */
  pendingMembers(): readonly ConfState[] {
    return pendingConfigurations(this.#state);
  }

  /**
   * The other voter of a two-voter cluster, if a witness (an external tiebreaker) could replace it. See `witness.ts`.
   */
  get partner(): NodeId | undefined {
    return otherVoterOf(this.#state);
  }

  /**
   * Becomes a candidate, in order to request the witness's vote. Returns the term that the witness must vote in, or
   * undefined until this node's own vote is durable.
   */
  standBeforeWitness(): number | undefined {
    return campaignWithWitness(this.#state);
  }

  /** Handles the witness's vote for this node in `term`. Returns whether this node became the leader. */
  leadWithWitness(term: number): boolean {
    return leadWithWitness(this.#state, term);
  }

  /** The number of voters that have rejected this node in its current election. */
  get rejectedVotes(): number {
    return this.#state.tracker.tallyVotes().rejected;
  }

  /** Starts an election. */
  campaign(): void {
    step(this.#state, makeMessage(MessageType.hup, this.id));
  }

  /** Proposes one entry per argument. Either all are appended, at consecutive indexes, or none are. */
  propose(...data: readonly Uint8Array[]): ProposeResult {
    const state = this.#state;
    // Only the leader can assign an index and term. Forwarded entries use 0 for both.
    const isLeader = state.role === Role.leader;
    const first = isLeader ? state.log.lastIndex + 1 : 0;
    const term = isLeader ? state.term : 0;
    const entries: Entry[] = [];
    for (let i = 0; i < data.length; i++)
      entries.push({ index: isLeader ? first + i : 0, term, type: EntryType.normal, data: data[i]! });
    return propose(state, entries, state.id);
  }

  /** Proposes a membership change. It takes effect on each node when the node applies it. */
  proposeConfChange(change: ConfChange): ProposeResult {
    const entry = { index: 0, term: 0, type: confChangeEntryType(change), data: encodeConfChange(change) };
    return propose(this.#state, [entry], this.id);
  }

  /**
   * Returns why `proposeConfChange` would replace this change by an empty entry, or undefined if it would accept it.
   * Valid only on the leader. Call this before repeated attempts: empty entries have no size, so `maxUncommittedSize`
   * does not limit their number.
   */
  confChangeRefusal(change: ConfChange): ConfChangeRefusal | undefined {
    return reasonToRejectChange(this.#state, decodeConfChange(confChangeEntryType(change), encodeConfChange(change)));
  }

  /**
   * Applies a committed membership change. Returns the configuration as of this entry, for snapshots. Call it for each
   * configuration entry in `committedEntries`, in order, when the entry is applied and before `advance()`. The node
   * itself may already use a later configuration from a snapshot that it has received since.
   */
  applyConfEntry(entry: Entry): ConfState {
    const change = decodeConfChange(entry.type, entry.data);
    assertReadable(change, entry.index);
    return applyConfChange(this.#state, change, entry.index);
  }

  /**
   * Requests a read index. Reads that arrived before this call may be served once that index has been applied. The
   * index is delivered as a `ReadState` with the same context. If the request is lost, retry with a new context.
   *
   * `context` is an integer from 1 to 2^53-1 that this node has never used. Start from a random value, so that a
   * response to a request made before a restart is not mistaken for the response to a later request. (Thesis §6.4)
   *
   * If `leaseMs` is given, a follower also requests a read lease. The lease is granted if the leader calls
   * `holdCommits` before passing the request to `step`.
   */
  readIndex(context: number, leaseMs: number = 0): ReadIndexResult {
    assert(
      Number.isSafeInteger(context) && context > 0,
      `read context must be an integer from 1 to 2^53-1, got ${context}`,
    );
    const state = this.#state;
    if (state.role === Role.leader) return requestRead(state, { from: noNode, context });
    // This message type carries the reader's term in `logTerm`, and the lease duration in `index`.
    step(state, makeMessage(MessageType.readIndex, this.id, { context, logTerm: state.term, index: leaseMs }));
    return state.role === Role.follower && state.leader !== noNode ? 'requested' : 'no-leader';
  }

  /** Sets whether the leader commits only entries that this voter has received. A new term clears the setting. */
  holdCommits(id: NodeId, shouldHold: boolean): void {
    holdCommits(this.#state, id, shouldHold);
  }

  /** The highest index that a quorum has stored. Valid only on the leader. */
  get quorumIndex(): number {
    return this.#state.tracker.committed();
  }

  /**
   * Returns the highest index that a voter has stored, or undefined if `id` is not a voter or its replication is
   * interrupted. Valid only on the leader.
   */
  voterMatch(id: NodeId): number | undefined {
    const member = this.#state.tracker.get(id);
    return member && !member.isLearner && member.state === ProgressState.replicate ? member.matchIndex : undefined;
  }

  get lastIndex(): number {
    return this.#state.log.lastIndex;
  }

  /**
   * Requests a leadership transfer to `to`. `softState` shows the result. The leader gives up after an election
   * timeout.
   */
  transferLeader(to: NodeId): void {
    step(this.#state, makeMessage(MessageType.transferLeader, this.id, { from: to }));
  }

  /** Makes a follower forget its leader, so that it can vote for another node. Its term does not change. */
  forgetLeader(): void {
    step(this.#state, makeMessage(MessageType.forgetLeader, this.id));
  }

  /** Reports that a message to `id` was probably lost. */
  reportUnreachable(id: NodeId): void {
    step(this.#state, makeMessage(MessageType.unreachable, this.id, { from: id }));
  }

  /** Reports whether the snapshot for `id` was sent. Required for each snapshot message. */
  reportSnapshot(id: NodeId, ok: boolean): void {
    step(this.#state, makeMessage(MessageType.snapshotStatus, this.id, { from: id, reject: !ok }));
  }

  /** Sets the randomized election timeout of this term, for tests. */
  setRandomizedElectionTicks(ticks: number): void {
    this.#state.randomizedElectionTicks = ticks;
  }

  /**
   * Whether `ready()` has output. With synchronous storage writes, the driver must call `advance()` before the next
   * `ready()`, even if this is true.
   */
  hasReady(): boolean {
    const { log, messages, messagesAfterAppend, readStates } = this.#state;
    return (
      messages.length > 0 ||
      messagesAfterAppend.length > 0 ||
      log.unstable.hasNext ||
      log.hasNextCommitted(this.#mayApplyUnstable) ||
      this.#isSoftStateNew() ||
      this.#isHardStateNew() ||
      log.unstable.nextSnapshot !== undefined ||
      readStates.length > 0
    );
  }

  /** Returns the output for the driver. Each item is returned once. */
  ready(): Ready {
    assert(this.#isAsync || !this.#isAwaitingAdvance, 'ready() was called again before advance()');
    const state = this.#state;
    const { log, readStates } = state;
    const snapshot = log.unstable.nextSnapshot;
    const softState = this.#isSoftStateNew() ? { leader: state.leader, role: state.role } : undefined;
    const hardState = this.#isHardStateNew() ? state.hardState : undefined;
    const entries = log.unstable.next();
    const committedEntries = log.nextCommitted(this.#mayApplyUnstable);
    const mustSync = entries.length > 0 || state.term !== this.#hardState.term || state.vote !== this.#hardState.vote;
    const work = { softState, hardState, entries, snapshot, committedEntries, mustSync };
    const { messages, messagesAfterAppend } = this.#isAsync
      ? this.#outboxWithThreads(work)
      : this.#outboxForDriver(work);
    this.#markTransferred(work);
    // Use a single object literal, because this is a hot path and spreading optional fields is slow.
    return {
      softState,
      hardState,
      readStates: readStates.length > 0 ? readStates : noReadStates,
      entries,
      snapshot,
      committedEntries,
      messages,
      messagesAfterAppend,
      mustSync,
    };
  }

  /** Marks the output as handed to the driver, so that it is not returned again. */
  #markTransferred({ softState, hardState, committedEntries }: Work): void {
    const state = this.#state;
    state.messages = [];
    state.messagesAfterAppend = [];
    state.readStates = [];
    state.log.unstable.accept();
    const last = committedEntries.at(-1);
    if (last !== undefined) state.log.acceptApplying(last.index, entriesSize(committedEntries), this.#mayApplyUnstable);
    if (softState !== undefined) this.#softState = softState;
    if (hardState !== undefined) this.#hardState = hardState;
    this.#isAwaitingAdvance = true;
  }

  /** Collects the outgoing messages for synchronous storage. Responses to this node are saved for `advance`. */
  #outboxForDriver({ snapshot, committedEntries, mustSync }: Work): Outbox {
    const { id, role, messages, messagesAfterAppend } = this.#state;
    const peerMessages = messagesAfterAppend.filter((message) => message.to !== id);
    this.#selfResponses = messagesAfterAppend.filter((message) => message.to === id);
    const response = this.#storageResponse(snapshot);
    if (response !== undefined) this.#selfResponses.push(response);
    if (committedEntries.length > 0) this.#selfResponses.push(this.#applyResponse(committedEntries));
    // Only a leader can send messages before this write is durable. A candidate could forget its term in a crash, and
    // enter it again with a different log.
    if (!mustSync || role === Role.leader) return { messages, messagesAfterAppend: peerMessages };
    return { messages: noMessages, messagesAfterAppend: [...messages, ...peerMessages] };
  }

  /**
   * Collects the outgoing messages for asynchronous storage. Each storage thread receives its work as a message, which
   * includes the responses to send on completion.
   */
  #outboxWithThreads({ hardState, entries, snapshot, committedEntries }: Work): Outbox {
    const { id: from, messages, messagesAfterAppend } = this.#state;
    const outgoingMessages = messages.slice();
    const response = this.#storageResponse(snapshot);
    const responses = response === undefined ? messagesAfterAppend : [...messagesAfterAppend, response];
    const isWrite = entries.length > 0 || hardState !== undefined || snapshot !== undefined;
    if (isWrite || messagesAfterAppend.length > 0) {
      const write = {
        from,
        entries,
        term: hardState?.term,
        vote: hardState?.vote,
        commit: hardState?.commit,
        snapshot,
        responses,
      };
      outgoingMessages.push(makeMessage(MessageType.storageAppend, localAppendThread, write));
    }
    if (committedEntries.length > 0) {
      const apply = { from, entries: committedEntries, responses: [this.#applyResponse(committedEntries)] };
      outgoingMessages.push(makeMessage(MessageType.storageApply, localApplyThread, apply));
    }
    return { messages: outgoingMessages, messagesAfterAppend: noMessages };
  }

  /**
   * Reports that the last `Ready` was written, sent and applied. With asynchronous writes, responses report this
   * instead.
   */
  advance(): void {
    assert(!this.#isAsync, 'with asynchronous storage, step the responses instead of calling advance()');
    assert(this.#isAwaitingAdvance, 'advance() was called without a ready() before it');
    const messages = this.#selfResponses;
    this.#selfResponses = [];
    this.#isAwaitingAdvance = false;
    for (const message of messages) step(this.#state, message);
  }

  basicStatus(): BasicStatus {
    const { id, leader, role, hardState, log, leadTransferee } = this.#state;
    const { term, vote, commit } = hardState;
    return { id, leader, role, term, vote, commit, applied: log.applied, lastIndex: log.lastIndex, leadTransferee };
  }

  status(): Status {
    const { tracker, role } = this.#state;
    const members = role === Role.leader ? tracker.members : [];
    const peers = members.map((member): PeerStatus => {
      const { id, matchIndex, nextIndex, isLearner, isPaused, pendingSnapshot, recentActive, inflights } = member;
      const { mayBeActive, isSilent, hasDiskSpace } = member;
      const state = stateNames[member.state];
      const { count: inflight, isFull: isInflightFull } = inflights;
      return {
        id,
        state,
        matchIndex,
        nextIndex,
        isLearner,
        isPaused,
        pendingSnapshot,
        recentActive,
        mayBeActive,
        isSilent,
        hasRoom: id === this.#state.id ? !this.#state.isFull : hasDiskSpace,
        inflight,
        isInflightFull,
      };
    });
    const { id, leader, term, vote, commit, applied, lastIndex, leadTransferee } = this.basicStatus();
    const { configuration: confState, excludedVoters } = tracker;
    const { lastTerm } = this.#state.log;
    return {
      id,
      leader,
      role,
      term,
      vote,
      commit,
      applied,
      lastIndex,
      lastTerm,
      leadTransferee,
      confState,
      forsaken: excludedVoters,
      peers,
    };
  }

  #isSoftStateNew(): boolean {
    return this.#state.leader !== this.#softState.leader || this.#state.role !== this.#softState.role;
  }

  #isHardStateNew(): boolean {
    const { term, vote, log } = this.#state;
    const known = this.#hardState;
    return term !== known.term || vote !== known.vote || log.committed !== known.commit;
  }

  /**
   * Builds the storage's response to this write. Writes complete in order, so it confirms all entries up to the current
   * end of the log. It is valid only in the current term. In a later term, the entries may have been replaced by
   * unwritten entries with the same indexes (an ABA problem).
   */
  #storageResponse(snapshot: Ready['snapshot']): Message | undefined {
    const { log, id: to, term } = this.#state;
    const hasUnstable = log.unstable.length > 0;
    if (!hasUnstable && snapshot === undefined) return undefined;
    return makeMessage(MessageType.storageAppendResponse, to, {
      from: localAppendThread,
      term,
      index: hasUnstable ? log.lastIndex : 0,
      logTerm: hasUnstable ? log.lastTerm : 0,
      snapshot,
    });
  }

  /** Builds the response that reports these entries as applied. */
  #applyResponse(entries: readonly Entry[]): Message {
    return makeMessage(MessageType.storageApplyResponse, this.id, { from: localApplyThread, entries });
  }
}
