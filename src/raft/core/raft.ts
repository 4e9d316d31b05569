import { assert } from '#base';
import { restoreConfiguration } from './configuration.ts';
import { handleVoteRequest, handleVoteResponse, rejectVote, shouldIgnoreVote, standForElection } from './election.ts';
import { entriesSize } from './entry-size.ts';
import { stepCandidate, stepFollower } from './follower.ts';
import { checkQuorum, proposeAsLeader, stepLeader } from './leader.ts';
import {
  type Entry,
  EntryType,
  type Message,
  MessageType,
  noBytes,
  noNode,
  Role,
  type SnapshotMetadata,
} from './message.ts';
import type { ResolvedOptions } from './options.ts';
import type { ProposeResult, StepResult } from './ready.ts';
import { broadcastHeartbeat, releaseUncommitted } from './replication.ts';
import { checkSources } from './source.ts';
import { RaftState } from './state.ts';

// The Raft state machine of one node. Checks each message's term and dispatches it according to the node's role. (Raft
// §5.1)

/** Creates a follower from the stored state. */
export function startRaft(options: ResolvedOptions): RaftState {
  const state = new RaftState(options);
  const { hardState, confState } = options.storage.initialState();
  state.restoreMembers(confState);
  const { configuration } = state.tracker;
  state.appliedMembers = configuration;
  state.trace?.({ kind: 'configuration-switched', configuration });
  const { log } = state;
  const { term, vote, commit } = hardState;
  // An all-zero hard state means that none has been stored yet.
  if (term > 0 || vote !== noNode || commit > 0) {
    assert(
      log.committed <= commit && commit <= log.lastIndex,
      `the stored commit index ${commit} is not between ${log.committed} and the log's end ${log.lastIndex}`,
    );
    log.committed = commit;
    state.term = term;
    state.vote = vote;
  }
  if (options.applied > 0) log.appliedTo(options.applied, /* bytes */ 0);
  state.becomeFollower(state.term, noNode);
  state.trace?.({
    kind: 'started',
    voters: [...new Set([...configuration.voters, ...configuration.votersOutgoing])].sort((a, b) => a - b),
    term: state.term,
    commit: log.committed,
    applied: log.applied,
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
  });
  return state;
}

/** Advances the clock by some ticks, which must be fewer than an election timeout if there are other members. */
export function tick(state: RaftState, ticks: number): void {
  state.electionElapsed += ticks;
  state.leaderlessTicks = state.role === Role.leader ? 0 : state.leaderlessTicks + ticks;
  if (state.role === Role.leader) tickLeader(state, ticks);
  else if (!state.isPromotable) forgetSilentLeader(state);
  else if (isElectionDue(state)) {
    state.electionElapsed = 0;
    standForElection(state, 'timeout');
  }
}

/**
 * Forgets a leader that has gone silent. A voter does this by campaigning, but a learner never campaigns. An isolated
 * learner must still report that it has no leader, or its clients would wait for changes that never arrive.
 */
function forgetSilentLeader(state: RaftState): void {
  if (state.leaderlessTicks >= 2 * state.options.electionTicks) state.leader = noNode;
}

/**
 * Whether to campaign now. A node with a full disk could not accept writes as leader, so it waits longer than the
 * others. It must campaign eventually, because no other node can win if its log is the most up-to-date. The delay is
 * measured from the last contact with a leader, because candidates that cannot win keep starting new terms, which reset
 * `electionElapsed`.
 */
function isElectionDue({
  electionElapsed,
  leaderlessTicks,
  randomizedElectionTicks,
  isFull,
  options,
}: RaftState): boolean {
  if (electionElapsed < randomizedElectionTicks) return false;
  return !isFull || leaderlessTicks >= randomizedElectionTicks + 2 * options.electionTicks;
}

function tickLeader(state: RaftState, ticks: number): void {
  const { electionTicks, heartbeatTicks } = state.options;
  state.heartbeatElapsed += ticks;
  if (state.electionElapsed >= electionTicks) {
    state.electionElapsed = 0;
    if (state.options.checkQuorum) checkQuorum(state);
    if (state.role !== Role.leader) return;
    // Cancel any leadership transfer that has timed out, so that proposals are accepted again.
    state.leadTransferee = noNode;
    leaveJointIfDue(state);
  }
  if (state.heartbeatElapsed >= heartbeatTicks) {
    state.heartbeatElapsed = 0;
    broadcastHeartbeat(state, state.reads.lastSequence);
    checkSources(state);
  }
}

/**
 * Processes a message from a peer or a local storage thread. Messages with term 0, such as forwarded proposals, skip
 * the term checks. `accepted` includes messages that Raft's rules ignore.
 */
export function step(state: RaftState, message: Message): StepResult {
  if (message.term > state.term) {
    if (!handleHigherTerm(state, message)) return 'accepted';
  } else if (message.term > 0 && message.term < state.term) {
    handleLowerTerm(state, message);
    return 'accepted';
  }
  // A candidate receives its own vote only after that vote is durable.
  if (message.type === MessageType.voteResponse && message.from === state.id) state.storedVoteTerm = message.term;
  switch (message.type) {
    case MessageType.hup:
      standForElection(state, 'timeout');
      return 'accepted';
    case MessageType.storageAppendResponse:
      handleAppended(state, message);
      return 'accepted';
    case MessageType.storageApplyResponse:
      handleApplied(state, message.entries);
      return 'accepted';
    case MessageType.vote:
    case MessageType.preVote:
      handleVoteRequest(state, message);
      return 'accepted';
    case MessageType.propose:
      return propose(state, message.entries, message.from).status === 'dropped' ? 'proposal-dropped' : 'accepted';
  }
  if (state.role === Role.leader) stepLeader(state, message);
  else if (state.role === Role.follower) stepFollower(state, message);
  else if (message.type === awaitedResponse(state.role)) handleVoteResponse(state, message);
  else stepCandidate(state, message);
  return 'accepted';
}

/** The responses that a candidate counts. Others belong to an earlier phase of the election. */
function awaitedResponse(role: Role): MessageType {
  return role === Role.preCandidate ? MessageType.preVoteResponse : MessageType.voteResponse;
}

/**
 * Handles a message from a later term, which usually makes this node a follower in that term. Returns false if the
 * message must be ignored. (Raft §5.1)
 */
function handleHigherTerm(state: RaftState, message: Message): boolean {
  const { type, from, term } = message;
  const isVote = type === MessageType.vote || type === MessageType.preVote;
  if (isVote && shouldIgnoreVote(state, message)) return false;
  // A pre-vote is about a term that no node has entered. So is the response, unless it is a rejection, which has the
  // voter's own term.
  if (type === MessageType.preVote || (type === MessageType.preVoteResponse && !message.reject)) return true;
  state.trace?.({ kind: 'higher-term', type, from, term: state.term, messageTerm: term });
  const isFromLeader = type === MessageType.append || type === MessageType.heartbeat || type === MessageType.snapshot;
  state.becomeFollower(term, isFromLeader ? from : noNode);
  return true;
}

/** Handles a message from an earlier term. Some need a response, because the sender would otherwise be stuck. */
function handleLowerTerm(state: RaftState, message: Message): void {
  const { type, from, term } = message;
  const { checkQuorum, preVote } = state.options;
  const isFromLeader = type === MessageType.append || type === MessageType.heartbeat;
  if (isFromLeader && (checkQuorum || preVote)) {
    // The sender leads an earlier term. Leases and pre-votes prevent our vote requests from raising its term. This
    // response tells it our term: it steps down, and the next election includes both nodes.
    state.send(MessageType.appendResponse, from, {});
  } else if (type === MessageType.preVote) {
    rejectVote(state, message);
  } else if (type === MessageType.storageAppendResponse) {
    // A later write may overwrite these entries. Snapshots are always committed, so their term does not matter.
    if (message.index > 0) state.trace?.({ kind: 'stale-append', type, term: state.term, messageTerm: term });
    if (message.snapshot !== undefined) handleSnapshotApplied(state, message.snapshot.metadata);
  } else {
    state.trace?.({ kind: 'lower-term', type, from, term: state.term, messageTerm: term });
  }
}

/** Appends proposed entries, or forwards them to the leader. `from` is the node that proposed them first. (Raft §8) */
export function propose(state: RaftState, entries: readonly Entry[], from: number): ProposeResult {
  if (state.role === Role.leader) return proposeAsLeader(state, entries);
  const { leader, term } = state;
  if (leader === noNode || state.role !== Role.follower || state.options.disableProposalForwarding) {
    const reason = leader === noNode ? 'no-leader' : 'not-forwarding';
    state.trace?.({ kind: 'proposal-dropped', reason, term, leader, transferee: noNode });
    return { status: 'dropped', reason };
  }
  state.send(MessageType.propose, leader, { from, entries });
  return { status: 'forwarded', leader };
}

/** Handles the storage's confirmation that entries, and possibly a snapshot, are on disk. */
function handleAppended(state: RaftState, message: Message): void {
  if (message.index > 0) state.log.unstable.stableTo(message.index, message.logTerm);
  if (message.snapshot !== undefined) handleSnapshotApplied(state, message.snapshot.metadata);
}

function handleApplied(state: RaftState, entries: readonly Entry[]): void {
  const last = entries.at(-1);
  if (last === undefined) return;
  advanceApplied(state, last.index, entriesSize(entries));
  releaseUncommitted(state, entries);
}

function handleSnapshotApplied(state: RaftState, metadata: SnapshotMetadata): void {
  state.log.unstable.stableSnapshotTo(metadata.index);
  if (metadata.index > state.log.applied) state.appliedMembers = restoreConfiguration(metadata.confState);
  advanceApplied(state, metadata.index, /* bytes */ 0);
}

function advanceApplied(state: RaftState, index: number, bytes: number): void {
  const { log } = state;
  log.appliedTo(Math.max(index, log.applied), bytes);
  leaveJointIfDue(state);
}

/**
 * Makes a leader propose to leave a joint configuration that ends automatically. A leadership transfer drops the
 * proposal, and an idle cluster applies no further entries, so the leader also retries after each election timeout.
 */
function leaveJointIfDue(state: RaftState): void {
  const { log, tracker } = state;
  const { configuration } = tracker;
  if (!configuration.autoLeave || state.role !== Role.leader || log.applied < state.pendingConfIndex) return;
  const leave: Entry = { index: 0, term: 0, type: EntryType.confChangeV2, data: noBytes };
  const started = proposeAsLeader(state, [leave]).status === 'appended';
  state.trace?.({ kind: 'joint-leave', started, configuration });
}
