import { MessageType, type NodeId, noNode } from './message.ts';
import type { PendingRead } from './read-index.ts';
import type { ReadIndexResult } from './ready.ts';
import { broadcastHeartbeat, hasCommittedInTerm } from './replication.ts';
import { sendRecentEntries } from './source.ts';
import type { RaftState } from './state.ts';

// Linearizable reads on a leader. (Thesis §6.4; `ReadIndexQueue` explains the algorithm)

/** Starts a read requested by this node or by a follower. */
export function requestRead(state: RaftState, read: PendingRead): ReadIndexResult {
  if (state.reads.length + state.waitingReads.length >= state.options.maxPendingReads) return 'busy';
  // Before its first commit, a new leader may not know the last commits of the previous one. After a restart, it may
  // not know its own either, because the commit index need not be durable.
  if (!hasCommittedInTerm(state)) state.waitingReads.push(read);
  else startRead(state, read);
  return 'requested';
}

/** Called after the first commit in this term. Starts the reads that waited for it. */
export function releaseWaitingReads(state: RaftState): void {
  if (state.waitingReads.length === 0 || !hasCommittedInTerm(state)) return;
  const reads = state.waitingReads;
  state.waitingReads = [];
  for (const read of reads) startRead(state, read);
}

function startRead(state: RaftState, read: PendingRead): void {
  // A single voter is certainly the leader. A leader that is no longer a voter needs a confirmation.
  if (state.options.readOnly === 'lease' || state.tracker.isOnlyVoter(state.id) || formsQuorumWithLeader(state, read)) {
    respondToRead(state, read, state.log.committed);
    return;
  }
  const sequence = state.reads.add(state.log.committed, read);
  state.reads.confirm(state.id, sequence);
  broadcastHeartbeat(state, sequence);
}

/**
 * Whether a follower's read can skip the heartbeat round. A voter that sends its request in this leader's term had not
 * voted in a later term when its reads began, and neither has the leader. If these two nodes form a quorum, no other
 * leader can have committed anything before the reads.
 */
function formsQuorumWithLeader({ id, tracker }: RaftState, { from, isFromCurrentTerm }: PendingRead): boolean {
  // The two nodes are a quorum if an index that only they have stored would count as committed.
  return (
    isFromCurrentTerm === true &&
    tracker.committed({ matchIndex: (voter) => (voter === id || voter === from ? 1 : 0) }) === 1
  );
}

/**
 * Handles a heartbeat response, which proves that the member still accepted this leader after all reads up to
 * `sequence` had arrived.
 */
export function confirmReads(state: RaftState, from: NodeId, sequence: number): void {
  if (state.options.readOnly !== 'safe' || sequence === 0) return;
  state.reads.confirm(from, sequence);
  respondToConfirmed(state);
}

/**
 * Responds to the reads that a quorum has confirmed. Also called when the quorum shrinks, because no further response
 * may arrive.
 */
export function respondToConfirmed(state: RaftState): void {
  const { reads, tracker } = state;
  if (reads.length === 0) return;
  for (const { index, ...read } of reads.takeTo(tracker.committed(reads))) respondToRead(state, read, index);
}

/** Delivers a confirmed read's `index`: in `readStates` for a local read, or in a message to the requesting member. */
function respondToRead(state: RaftState, read: PendingRead, index: number): void {
  const { from, context } = read;
  if (from === noNode || from === state.id) state.readStates.push({ index, context });
  else {
    // A learner that replicates from a follower would otherwise have to wait for the entries that its read needs.
    sendRecentEntries(state, from);
    const member = state.tracker.get(from);
    // Grant the read lease that the follower requested, provided that commits already wait for this follower.
    const grantsLease = read.asksForLease && member?.holdsCommits;
    // The follower may use the lease only after it has applied `leaseIndex`, because it may have restarted and lost
    // entries that it reported as received. The response carries this index in `commit`, where 0 means no lease.
    const leaseIndex = grantsLease ? state.log.lastIndex : 0;
    state.send(MessageType.readIndexResponse, from, { index, context, commit: leaseIndex });
  }
}
