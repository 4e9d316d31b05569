import { payloadSize } from './entry-size.ts';
import { type Entry, MessageType, type NodeId, noEntries } from './message.ts';
import { type Progress, ProgressState } from './progress.ts';
import type { RaftState } from './state.ts';

// Replication from the leader to the members. (Raft §5.3)

/**
 * Appends entries to the leader's own log. Returns the index of the first one, or undefined if there are too many
 * uncommitted bytes.
 */
export function appendAsLeader(state: RaftState, entries: readonly Entry[]): number | undefined {
  const bytes = payloadSize(entries);
  // A single proposal may exceed the limit, so that large ones are possible. Empty entries are always accepted.
  if (state.uncommittedBytes > 0 && bytes > 0 && state.uncommittedBytes + bytes > state.options.maxUncommittedSize)
    return undefined;
  state.uncommittedBytes += bytes;
  const first = state.log.lastIndex + 1;
  const term = state.term;
  const positioned = entries.map((entry, i) => withPosition(entry, first + i, term));
  state.log.append(positioned);
  // The leader counts itself when the entries are durable. It sends itself the same response as followers do.
  state.acknowledge(state.id, first + positioned.length - 1);
  return first;
}

/** The entry with this index and term. Not copied if it already has them. */
function withPosition(entry: Entry, index: number, term: number): Entry {
  const { type, data } = entry;
  return entry.index === index && entry.term === term ? entry : { index, term, type, data };
}

/** Sends the missing entries to all members. Members with a complete log get an empty append with the commit index. */
export function broadcastAppend(state: RaftState): void {
  const members = state.tracker.members;
  for (let i = 0; i < members.length; i++) {
    const member = members[i]!;
    if (member.id !== state.id) sendAppend(state, member, /* evenIfEmpty */ true);
  }
}

/**
 * Sends one append, unless the member is paused. Sends a snapshot instead if the member's next entry is compacted.
 * `evenIfEmpty` allows an append without entries. Returns whether a message was sent.
 */
export function sendAppend(state: RaftState, member: Progress, evenIfEmpty: boolean): boolean {
  if (member.isPaused) return false;
  const { log, options } = state;
  const prevIndex = member.nextIndex - 1;
  const prevTerm = log.term(prevIndex);
  if (prevTerm === undefined) return sendSnapshot(state, member);
  let entries: readonly Entry[] | undefined = noEntries;
  // If the window is full, send only empty appends. Their responses reveal whether the appends in flight were lost.
  if (member.state !== ProgressState.replicate || !member.inflights.isFull) {
    entries = log.entriesFrom(member.nextIndex, options.maxSizePerMessage);
    if (entries === undefined) return sendSnapshot(state, member);
  }
  if (entries.length === 0 && !evenIfEmpty) return false;
  state.sendAppend(member.id, prevIndex, prevTerm, entries);
  member.recordAppend(entries.length, payloadSize(entries), log.committed);
  return true;
}

/** Sends the newest snapshot to a member whose next entry is compacted. (Raft §7) */
function sendSnapshot(state: RaftState, member: Progress): boolean {
  if (!member.mayBeActive) {
    state.trace?.({ kind: 'snapshot-held', to: member.id, reason: 'inactive' });
    return false;
  }
  const snapshot = state.log.snapshot();
  if (snapshot === undefined) {
    state.trace?.({ kind: 'snapshot-held', to: member.id, reason: 'unavailable' });
    return false;
  }
  const { index, term } = snapshot.metadata;
  state.trace?.({
    kind: 'snapshot-sent',
    progress: member,
    firstIndex: state.log.firstIndex,
    commit: state.log.committed,
    index,
    term,
  });
  member.becomeSnapshot(index);
  state.trace?.({ kind: 'replication-paused', progress: member });
  state.send(MessageType.snapshot, member.id, { snapshot });
  return true;
}

/** Sends heartbeats to all members. `context` is the sequence number of the reads to confirm, or 0. */
export function broadcastHeartbeat(state: RaftState, context: number): void {
  for (const member of state.tracker.members) {
    if (member.id === state.id) continue;
    // The member may only commit entries up to matchIndex: later ones in its log can be from another leader.
    const commit = Math.min(member.matchIndex, state.log.committed);
    state.send(MessageType.heartbeat, member.id, { commit, context });
    member.sentCommit = commit;
  }
}

/**
 * Commits the entries of this term that a quorum has stored and that every read lease holder has received. (Raft §5.3,
 * §5.4.2)
 */
export function tryCommit(state: RaftState): boolean {
  let index = state.tracker.committed();
  // Up to `witnessedIndex`, an external tiebreaker (see `witness.ts`) stands in for the other voter of a two-voter
  // cluster, so our own copy is enough.
  if (index < state.witnessedIndex) index = Math.min(state.witnessedIndex, state.tracker.matchIndex(state.id) ?? 0);
  for (const member of state.tracker.members) index = Math.min(index, member.commitLimit);
  return state.log.tryCommit(index, state.term);
}

/** Whether the leader has committed an entry of its term. Only then is its commit index up to date. */
export function hasCommittedInTerm(state: RaftState): boolean {
  return state.log.term(state.log.committed) === state.term;
}

/** Subtracts applied entries from the count of uncommitted bytes. */
export function releaseUncommitted(state: RaftState, entries: readonly Entry[]): void {
  state.uncommittedBytes = Math.max(0, state.uncommittedBytes - payloadSize(entries));
}

/** Asks a member to campaign immediately. (Thesis §3.10) */
export function sendTimeoutNow(state: RaftState, to: NodeId): void {
  state.send(MessageType.timeoutNow, to, {});
}
