import { assert } from '#base';
import { type ConfChange, decodeConfChange } from './conf-change.ts';
import { reasonToRejectChange } from './membership.ts';
import { type Entry, EntryType, type Message, MessageType, type NodeId, noBytes, noNode, Role } from './message.ts';
import { type Progress, ProgressState } from './progress.ts';
import { confirmReads, releaseWaitingReads, requestRead } from './read.ts';
import type { ConfChangeRefusal, DropReason, ProposeResult } from './ready.ts';
import { appendAsLeader, broadcastAppend, sendAppend, sendTimeoutNow, tryCommit } from './replication.ts';
import type { RaftState } from './state.ts';

// Handles messages in the leader role. (Raft §5.3)

/** Handles a message that has either the current term or no term. */
export function stepLeader(state: RaftState, message: Message): void {
  switch (message.type) {
    case MessageType.readIndex: {
      // In this message, `logTerm` is the sender's term and `index` is the duration of the lease that it requests.
      const { from, context, logTerm, index } = message;
      requestRead(state, { from, context, isFromCurrentTerm: logTerm === state.term, asksForLease: index > 0 });
      return;
    }
    case MessageType.forgetLeader:
      return;
    default:
      stepMemberMessage(state, message);
  }
}

/** Handles a message that concerns one member. */
function stepMemberMessage(state: RaftState, message: Message): void {
  const member = state.tracker.get(message.from);
  if (member === undefined) {
    state.trace?.({ kind: 'progress-unknown', from: message.from });
    return;
  }
  switch (message.type) {
    case MessageType.appendResponse:
      handleAppendResponse(state, member, message);
      return;
    case MessageType.heartbeatResponse:
      handleHeartbeatResponse(state, member, message);
      return;
    case MessageType.snapshotStatus:
      handleSnapshotStatus(state, member, message.reject);
      return;
    case MessageType.unreachable:
      // Appends in flight were probably lost. Find the last matching entry before sending more.
      if (member.state === ProgressState.replicate) member.becomeProbe();
      state.trace?.({ kind: 'peer-unreachable', progress: member });
      return;
    case MessageType.transferLeader:
      startTransfer(state, member);
  }
}

/**
 * Appends entries to the leader's log and replicates them. Replaces an invalid configuration change with an empty
 * entry.
 */
export function proposeAsLeader(state: RaftState, entries: readonly Entry[]): ProposeResult {
  assert(entries.length > 0, 'a proposal must have at least one entry');
  const reason = reasonToDrop(state);
  if (reason !== undefined) return drop(state, reason);
  const previousConfIndex = state.pendingConfIndex;
  const checked = entries.every(isNormal) ? { entries, refusal: undefined } : admitChanges(state, entries);
  const index = appendAsLeader(state, checked.entries);
  if (index === undefined) {
    // Nothing was appended, so restore the index of the pending change.
    state.pendingConfIndex = previousConfIndex;
    return drop(state, 'too-much-uncommitted');
  }
  broadcastAppend(state);
  const { refusal } = checked;
  const result = { status: 'appended', index, term: state.term } as const;
  return refusal === undefined ? result : { ...result, refusal };
}

function isNormal({ type }: Entry): boolean {
  return type === EntryType.normal;
}

/**
 * Returns the entries, with empty ones in place of configuration changes that are not allowed now. Records an accepted
 * change in `pendingConfIndex`, which blocks further changes until it is applied.
 */
function admitChanges(
  state: RaftState,
  entries: readonly Entry[],
): { readonly entries: readonly Entry[]; readonly refusal: ConfChangeRefusal | undefined } {
  let refusal: ConfChangeRefusal | undefined;
  const checked = entries.map((entry, i) => {
    if (isNormal(entry)) return entry;
    const change = decodeConfChange(entry.type, entry.data);
    const entryRefusal = reasonToRejectChange(state, change);
    if (entryRefusal === undefined) {
      state.pendingConfIndex = state.log.lastIndex + 1 + i;
      return entry;
    }
    refusal = entryRefusal;
    traceRefusal(state, change, entryRefusal);
    return { index: 0, term: 0, type: EntryType.normal, data: noBytes };
  });
  return { entries: checked, refusal };
}

function reasonToDrop(state: RaftState): DropReason | undefined {
  if (state.tracker.get(state.id) === undefined) return 'removed';
  return state.leadTransferee === noNode ? undefined : 'transferring';
}

function drop(state: RaftState, reason: DropReason): ProposeResult {
  const { term, leader, leadTransferee: transferee } = state;
  state.trace?.({ kind: 'proposal-dropped', reason, term, leader, transferee });
  return { status: 'dropped', reason };
}

function traceRefusal(state: RaftState, change: ConfChange | undefined, refusal: ConfChangeRefusal): void {
  const { configuration } = state.tracker;
  const { pendingConfIndex: pendingIndex } = state;
  state.trace?.({
    kind: 'conf-change-refused',
    change,
    configuration,
    refusal,
    pendingIndex,
    applied: state.log.applied,
  });
}

/**
 * Steps down if a quorum has not responded within the last election timeout, because another leader may exist. Then
 * resets the activity of all members for the next check. (Thesis §6.2)
 */
export function checkQuorum(state: RaftState): void {
  if (!state.isSilenceExcused && !state.tracker.isQuorumActive()) {
    state.trace?.({ kind: 'quorum-inactive' });
    state.becomeFollower(state.term, noNode);
  }
  for (const member of state.tracker.members) {
    if (member.id === state.id) continue;
    // An excused member had no chance to respond, so it counts as silent only if it was silent before.
    member.wasSilent = member.isExcused ? member.isSilent : !member.recentActive;
    member.recentActive = false;
    member.isExcused = false;
  }
}

/** Sets whether commits must wait for a voter because it holds a read lease. */
export function holdCommits(state: RaftState, id: NodeId, shouldHold: boolean): void {
  const member = state.tracker.get(id);
  if (state.role !== Role.leader || member === undefined || member.holdsCommits === shouldHold) return;
  member.holdsCommits = shouldHold;
  advanceCommit(state);
}

function advanceCommit(state: RaftState): void {
  if (!tryCommit(state)) return;
  releaseWaitingReads(state);
  broadcastAppend(state);
}

function handleAppendResponse(state: RaftState, member: Progress, message: Message): void {
  member.recentActive = true;
  if (message.reject) handleRejection(state, member, message);
  else handleAcknowledgement(state, member, message.index);
}

/** The logs differ at `message.index`. Probes an earlier index. */
function handleRejection(state: RaftState, member: Progress, message: Message): void {
  const { index, rejectHint, logTerm } = message;
  state.trace?.({ kind: 'append-refused', from: member.id, index, hintIndex: rejectHint, hintTerm: logTerm });
  // `rejectHint` is an index of the member's log, and `logTerm` its term there. Our entries up to this index with
  // a higher term cannot match, so whole terms are skipped. The member skips terms in the same way. (Raft §5.3)
  const hint = logTerm > 0 ? state.log.findConflictByTerm(rejectHint, logTerm).index : rejectHint;
  if (!member.recordRejection(index, hint)) return;
  state.trace?.({ kind: 'progress-decreased', progress: member });
  if (member.state === ProgressState.replicate) member.becomeProbe();
  sendAppend(state, member, /* evenIfEmpty */ true);
}

/** Records that `member` has stored the log up to `index`, advances the commit index and sends further entries. */
function handleAcknowledgement(state: RaftState, member: Progress, index: number): void {
  const hasAdvanced = member.acknowledge(index);
  // A duplicate acknowledgement still matters when probing a member with a complete log, because replication can
  // resume.
  const confirmsProbe = member.state === ProgressState.probe && member.matchIndex === index;
  if (!hasAdvanced && !confirmsProbe) return;
  if (member.state === ProgressState.probe) {
    member.becomeReplicate();
  } else if (member.state === ProgressState.replicate) {
    member.inflights.freeTo(index);
  } else if (member.matchIndex + 1 >= state.log.firstIndex) {
    // The member was waiting for a snapshot, but the log now contains the next entry that it needs.
    state.trace?.({ kind: 'snapshot-recovered', progress: member });
    member.becomeProbe();
    member.becomeReplicate();
  }
  const isPeer = member.id !== state.id;
  if (tryCommit(state)) {
    releaseWaitingReads(state);
    broadcastAppend(state);
  } else if (isPeer && member.canUseCommit(state.log.committed)) {
    sendAppend(state, member, /* evenIfEmpty */ true);
  }
  if (!isPeer) return;
  while (sendAppend(state, member, /* evenIfEmpty */ false)) {
    // The acknowledgement freed space in the window: send as many appends as fit.
  }
  if (member.id === state.leadTransferee && member.matchIndex === state.log.lastIndex) {
    state.trace?.({ kind: 'transfer', stage: 'sent-after-append', to: member.id, term: state.term });
    sendTimeoutNow(state, member.id);
  }
}

/**
 * Records that `member` is active, resumes replication to it, and confirms the reads that the heartbeat covered. A
 * nonzero `index` marks a lease holder's report instead, which can only advance the commit index.
 */
function handleHeartbeatResponse(state: RaftState, member: Progress, message: Message): void {
  member.recentActive = true;
  // In a heartbeat response, `reject` means that the member's disk is full.
  member.hasDiskSpace = !message.reject;
  if (message.index > 0) {
    // A read lease holder is reporting the entries that it has received. Commits may be waiting for this report.
    member.receivedIndex = Math.max(member.receivedIndex, message.index);
    return advanceCommit(state);
  }
  member.appendPaused = false;
  // Send an append even if the window is full: the response shows whether the appends in flight were lost. Also probe a
  // member with a complete log, so that replication resumes.
  if (member.matchIndex < state.log.lastIndex || member.state === ProgressState.probe)
    sendAppend(state, member, /* evenIfEmpty */ true);
  confirmReads(state, member.id, message.context);
}

/** Handles the driver's report that a snapshot transfer to `member` has ended, and returns the member to probing. */
function handleSnapshotStatus(state: RaftState, member: Progress, hasFailed: boolean): void {
  if (member.state !== ProgressState.snapshot) return;
  // After a failure, the probe must not start after the snapshot's index.
  if (hasFailed) member.pendingSnapshot = 0;
  member.becomeProbe();
  state.trace?.({ kind: 'snapshot-reported', ok: !hasFailed, progress: member });
  // After a success, the member's response will follow. After a failure, wait for a heartbeat response before the next
  // attempt.
  member.appendPaused = true;
}

/**
 * Transfers the leadership: stops proposals, and makes `member` campaign when it has the complete log. (Thesis §3.10)
 */
function startTransfer(state: RaftState, member: Progress): void {
  const { id: to } = member;
  const { term } = state;
  if (member.isLearner) {
    state.trace?.({ kind: 'transfer', stage: 'learner', to, term });
    return;
  }
  if (state.leadTransferee === to) {
    state.trace?.({ kind: 'transfer', stage: 'same-node', to, term });
    return;
  }
  if (state.leadTransferee !== noNode) {
    state.trace?.({ kind: 'transfer', stage: 'aborted', to: state.leadTransferee, term });
    state.leadTransferee = noNode;
  }
  if (to === state.id) {
    state.trace?.({ kind: 'transfer', stage: 'self', to, term });
    return;
  }
  state.trace?.({ kind: 'transfer', stage: 'started', to, term });
  // `tick` cancels the transfer if it does not complete within one election timeout.
  state.electionElapsed = 0;
  state.leadTransferee = to;
  if (member.matchIndex === state.log.lastIndex) {
    sendTimeoutNow(state, to);
    state.trace?.({ kind: 'transfer', stage: 'sent-at-once', to, term });
  } else {
    sendAppend(state, member, /* evenIfEmpty */ true);
  }
}
