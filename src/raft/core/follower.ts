import { standForElection } from './election.ts';
import { restoreSnapshot, traceSnapshotReceived } from './membership.ts';
import { type Message, MessageType, noNode, Role } from './message.ts';
import type { RaftState } from './state.ts';

// Message handling for followers and candidates. Messages have either the current term or no term. (Raft §5.2, §5.3)

export function stepFollower(state: RaftState, message: Message): void {
  switch (message.type) {
    case MessageType.append:
    case MessageType.heartbeat:
    case MessageType.snapshot:
      state.electionElapsed = 0;
      state.leader = message.from;
      handleLeaderMessage(state, message);
      return;
    case MessageType.timeoutNow:
      state.trace?.({ kind: 'timeout-now', from: message.from, term: state.term });
      standForElection(state, 'transfer');
      return;
    case MessageType.forgetLeader:
      forgetLeader(state);
      return;
    case MessageType.transferLeader:
      if (state.leader === noNode)
        state.trace?.({ kind: 'transfer', stage: 'no-leader', to: message.from, term: state.term });
      else state.send(MessageType.transferLeader, state.leader, { from: message.from });
      return;
    case MessageType.readIndex:
      if (state.leader === noNode) state.trace?.({ kind: 'read-dropped', term: state.term });
      else {
        // Forward the request. `logTerm` is the reader's term, and `index` is the requested lease duration.
        const { from, context, logTerm, index } = message;
        state.send(MessageType.readIndex, state.leader, { from, context, logTerm, index });
      }
      return;
    case MessageType.readIndexResponse: {
      // A nonzero `commit` grants a read lease, which is usable once that index is applied.
      const { index, context, commit: leaseIndex } = message;
      state.readStates.push(leaseIndex > 0 ? { index, context, leaseIndex } : { index, context });
    }
  }
}

/** Candidates only. A message from a leader of the same term ends the election. (Raft §5.2) */
export function stepCandidate(state: RaftState, message: Message): void {
  switch (message.type) {
    case MessageType.append:
    case MessageType.heartbeat:
    case MessageType.snapshot:
      state.becomeFollower(message.term, message.from);
      handleLeaderMessage(state, message);
      return;
    case MessageType.timeoutNow:
      state.trace?.({ kind: 'timeout-now-ignored', from: message.from, term: state.term, role: state.role });
  }
}

/** Handles a message from the leader. */
function handleLeaderMessage(state: RaftState, message: Message): void {
  state.leaderlessTicks = 0;
  if (message.type === MessageType.append) handleAppend(state, message);
  else if (message.type === MessageType.snapshot) handleSnapshot(state, message);
  else {
    state.log.commitTo(message.commit);
    sendHeartbeatResponse(state, message.context);
  }
}

/**
 * Responds to a heartbeat, echoing its `context`. `reject` reports a full disk; leaders of older versions ignore it.
 */
export function sendHeartbeatResponse(state: RaftState, context: number): void {
  state.send(MessageType.heartbeatResponse, state.leader, { context, reject: state.isFull });
}

function handleAppend(state: RaftState, message: Message): void {
  const { log } = state;
  const { from, index, logTerm, entries, commit } = message;
  if (index < log.committed) {
    // This is an old message: all committed entries already match the leader's.
    state.acknowledge(from, log.committed);
    return;
  }
  const matchIndex = log.tryAppend(index, logTerm, entries, commit);
  if (matchIndex !== undefined) {
    state.acknowledge(from, matchIndex);
    return;
  }
  state.trace?.({
    kind: 'append-rejected',
    from,
    ownTerm: log.term(index) ?? 0,
    index,
    messageLogTerm: logTerm,
  });
  // Up to `index`, the leader has no entry with a term above `logTerm`, so the hint skips all such entries.
  const hint = log.findConflictByTerm(Math.min(index, log.lastIndex), logTerm);
  state.send(MessageType.appendResponse, from, { index, reject: true, rejectHint: hint.index, logTerm: hint.term });
}

function handleSnapshot(state: RaftState, message: Message): void {
  const { snapshot, from } = message;
  if (snapshot === undefined) return;
  const isRestored = restoreSnapshot(state, snapshot);
  traceSnapshotReceived(state, isRestored ? 'accepted' : 'ignored', snapshot);
  state.acknowledge(from, isRestored ? state.log.lastIndex : state.log.committed);
}

/** Forgets the leader, so that this node may vote for another one. The term and the election timeout do not change. */
function forgetLeader(state: RaftState): void {
  if (state.options.readOnly === 'lease') {
    // The leader's lease relies on its followers rejecting other candidates.
    state.trace?.({ kind: 'forget-leader-refused' });
    return;
  }
  if (state.role !== Role.follower || state.leader === noNode) return;
  state.trace?.({ kind: 'leader-forgotten', leader: state.leader, term: state.term });
  state.leader = noNode;
}
