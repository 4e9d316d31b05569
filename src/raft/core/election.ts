import { assert } from '#base';
import { isVoter } from './configuration.ts';
import { type Entry, EntryType, type Message, MessageType, noBytes, noNode, Role } from './message.ts';
import { appendAsLeader, broadcastAppend } from './replication.ts';
import type { RaftState } from './state.ts';

// Elections (Raft §5.2, §5.4.1), pre-votes (thesis §9.6) and the lease that protects a live leader (thesis §4.2.3).

/** Why a node is campaigning: its election timeout expired, or the leader is transferring leadership to it. */
export type Cause = 'timeout' | 'transfer';

/** The `context` that marks a vote request as part of a leadership transfer, so that voters ignore the lease. */
const transferContext = 1;
const noContext = 0;

/** Starts an election if it is useful and safe. A transfer needs no pre-vote, because this node is not isolated. */
export function standForElection(state: RaftState, cause: Cause): void {
  const reason = reasonNotToCampaign(state);
  if (reason !== undefined) {
    state.trace?.({ kind: 'election-refused', reason, term: state.term });
    return;
  }
  state.trace?.({ kind: 'election-started', term: state.term });
  if (state.options.preVote && cause === 'timeout') becomePreCandidate(state);
  else becomeCandidate(state, cause);
}

function reasonNotToCampaign(state: RaftState): 'is-leader' | 'unpromotable' | 'unapplied-change' | undefined {
  if (state.role === Role.leader) return 'is-leader';
  if (!state.isPromotable) return 'unpromotable';
  // The change may have removed this node's vote, or changed the size of a quorum.
  return hasUnappliedConfChange(state) ? 'unapplied-change' : undefined;
}

/** Whether a membership change is committed but not yet applied. */
export function hasUnappliedConfChange(state: RaftState): boolean {
  const { log, options } = state;
  let next = log.applied + 1;
  while (next <= log.committed) {
    const page = log.slice(next, log.committed + 1, options.maxCommittedSizePerReady);
    assert(page !== undefined, `committed entries from index ${next} were compacted before they were applied`);
    if (page.some((entry) => entry.type !== EntryType.normal)) return true;
    next += page.length;
  }
  return false;
}

/** Asks whether a quorum would vote for this node, without changing any node's term or vote. */
function becomePreCandidate(state: RaftState): void {
  state.tracker.resetVotes();
  state.leader = noNode;
  state.role = Role.preCandidate;
  state.trace?.({ kind: 'role-changed', role: Role.preCandidate, term: state.term });
  requestVotes(state, MessageType.preVote, state.term + 1, noContext);
}

export function becomeCandidate(state: RaftState, cause: Cause): void {
  state.reset(state.term + 1);
  state.vote = state.id;
  state.role = Role.candidate;
  state.trace?.({ kind: 'role-changed', role: Role.candidate, term: state.term });
  requestVotes(state, MessageType.vote, state.term, cause === 'transfer' ? transferContext : noContext);
}

function requestVotes(state: RaftState, type: MessageType, term: number, context: number): void {
  const { lastIndex, lastTerm } = state.log;
  for (const member of state.tracker.members) {
    if (!state.tracker.mayLead(member)) continue;
    const to = member.id;
    if (to === state.id) {
      // The candidate counts its own vote when it is durable. It sends itself the same response as other voters do.
      state.send(responseType(type), to, { term });
      continue;
    }
    state.trace?.({ kind: 'vote-requested', type, to, term: state.term, lastTerm, lastIndex });
    state.send(type, to, { term, index: lastIndex, logTerm: lastTerm, context });
  }
}

/** Whether the leader requested this election, in which case its lease does not apply. */
export function isForTransfer({ type, context }: Message): boolean {
  return type === MessageType.vote && context === transferContext;
}

/** Whether to ignore a vote request for a later term because this node recently heard from a leader. (Thesis §4.2.3) */
export function shouldIgnoreVote(state: RaftState, message: Message): boolean {
  const { checkQuorum, electionTicks } = state.options;
  if (isForTransfer(message)) return false;
  if (!checkQuorum || state.leader === noNode || state.electionElapsed >= electionTicks) return false;
  traceDecision(state, message, 'lease');
  return true;
}

/**
 * Responds to a vote or pre-vote request for the current term, or a pre-vote request for a later term. Learners vote
 * too, because the candidate may know of a promotion that they have not applied yet. (Raft §5.2, §5.4.1)
 */
export function handleVoteRequest(state: RaftState, message: Message): void {
  const { type, from } = message;
  // A node may repeat its vote, cast its first in a term with no known leader, or grant a pre-vote for a later term.
  const canVote =
    state.vote === from ||
    (state.vote === noNode && state.leader === noNode) ||
    (type === MessageType.preVote && message.term > state.term);
  if (!canVote || !state.log.isUpToDate(message.index, message.logTerm)) {
    rejectVote(state, message);
    return;
  }
  traceDecision(state, message, 'cast');
  // Use the request's term, because a pre-candidate would discard a response with our lower term as stale.
  state.send(responseType(type), from, { term: message.term });
  if (type === MessageType.vote) {
    state.electionElapsed = 0;
    state.vote = from;
  }
}

/**
 * Rejects a vote request. If this node is no longer a voter, the response contains its commit index, which covers its
 * own removal. The candidate may not know that this removal is committed and may still need this vote. It would never
 * get it, because this node's log is longer, and no other node could win either. (TiKV's raft-rs sends the commit index
 * in all vote messages. Here it is sent only in this case.)
 */
export function rejectVote(state: RaftState, message: Message): void {
  traceDecision(state, message, 'rejected');
  const { log, term, tracker } = state;
  const type = responseType(message.type);
  if (isVoter(tracker.configuration, state.id)) state.send(type, message.from, { term, reject: true });
  else
    state.send(type, message.from, {
      term,
      reject: true,
      commit: log.committed,
      logTerm: log.term(log.committed) ?? 0,
    });
}

/** Counts a response to this node's vote or pre-vote request. */
export function handleVoteResponse(state: RaftState, message: Message): void {
  const { type, from } = message;
  if (message.reject && commitFromRejection(state, message)) return;
  state.trace?.({ kind: 'vote-received', type, from, granted: !message.reject, term: state.term });
  state.tracker.recordVote(from, !message.reject);
  const { granted, rejected, result } = state.tracker.tallyVotes();
  state.trace?.({ kind: 'votes-counted', type, granted, rejected });
  if (result === 'lost') {
    // A pre-vote response is about the next term, which no node has entered yet.
    state.becomeFollower(state.term, noNode);
  } else if (result === 'won') {
    if (state.role === Role.preCandidate) becomeCandidate(state, 'timeout');
    else becomeLeader(state);
  }
}

/**
 * Commits up to the index in a rejection, if the log has that entry. Returns true if this commits a membership change,
 * which voids the election because it was based on the old membership.
 */
function commitFromRejection(state: RaftState, { commit, logTerm }: Message): boolean {
  if (!state.log.tryCommit(commit, logTerm) || !hasUnappliedConfChange(state)) return false;
  state.becomeFollower(state.term, noNode);
  return true;
}

/**
 * Becomes leader and appends an entry. Committing it also commits all earlier entries. (Raft §5.4.2, §8)
 *
 * The entry is normally empty. Its content can come from `first`, or from `state.opening`, which holds the data that
 * must start the new term after a loss of voters.
 */
export function becomeLeader(state: RaftState, first?: Pick<Entry, 'type' | 'data'>): void {
  state.reset(state.term);
  state.leader = state.id;
  state.role = Role.leader;
  const selfProgress = state.tracker.get(state.id);
  assert(selfProgress !== undefined, 'only a member can be elected');
  selfProgress.becomeReplicate();
  selfProgress.recentActive = true;
  // Entries from earlier leaders may include a membership change. Waiting for all of them is simpler than searching.
  state.pendingConfIndex = state.log.lastIndex;
  // If the log has an entry from a later term than `afterTerm`, another leader has already appended its opening data.
  const data = state.opening?.afterTerm === state.log.lastTerm ? state.opening.data : noBytes;
  // `appendAsLeader` assigns the index and term.
  appendAsLeader(state, [{ index: 0, term: 0, type: EntryType.normal, data, ...first }]);
  state.opening = undefined;
  state.trace?.({ kind: 'role-changed', role: Role.leader, term: state.term });
  broadcastAppend(state);
}

function responseType(type: MessageType): MessageType {
  return type === MessageType.preVote ? MessageType.preVoteResponse : MessageType.voteResponse;
}

function traceDecision(state: RaftState, message: Message, decision: 'cast' | 'rejected' | 'lease'): void {
  state.trace?.({
    kind: 'vote-decided',
    decision,
    type: message.type,
    from: message.from,
    vote: state.vote,
    term: state.term,
    lastTerm: state.log.lastTerm,
    lastIndex: state.log.lastIndex,
    candidateTerm: message.logTerm,
    candidateIndex: message.index,
    leaseTicks: state.options.electionTicks - state.electionElapsed,
  });
}
