import { type Message, MessageType, makeAppend, type NodeId, noNode, Role } from './message.ts';
import { ProgressState } from './progress.ts';
import { sendAppend } from './replication.ts';
import type { RaftState } from './state.ts';

/*
 * A learner can fetch entries from a follower (its source) instead of the leader, so that the leader's load does not
 * grow with the number of learners.
 *
 * 1. The learner tells the source where its log ends.
 * 2. The source returns the subsequent committed entries, in the same form as the leader would. This is safe because a
 *    term's leader has all committed entries and could have sent the same message.
 * 3. The learner acknowledges them to the leader a few times per second, with `fromSourceContext` set. While the
 *    learner makes progress, the leader sends it only heartbeats. Otherwise the leader resumes sending entries.
 */

/** The `context` of acknowledgements from a learner that has a source. Leaders without this feature ignore it. */
export const fromSourceContext = 1;

/** Number of heartbeats without progress after which the leader sends the entries itself. */
const maxIdleHeartbeats = 3;

/** Maximum number of entries that the leader sends directly to speed up a learner's read. */
const maxRecentEntries = 8;

/** The last entry in a learner's log. */
export interface LogPosition {
  /** The current term of the learner. */
  readonly term: number;
  readonly index: number;
  /** The term of the entry at `index`. */
  readonly logTerm: number;
}

/**
 * Returns the committed entries after `position` as an append from the leader to `to`. Returns `none` if there are no
 * such entries yet, and undefined if this node cannot supply them because its log or term differs.
 */
export function entriesAfter(
  { log, leader, term }: RaftState,
  to: NodeId,
  position: LogPosition,
  maxBytes: number,
): Message | 'none' | undefined {
  const { index, logTerm } = position;
  if (leader === noNode || position.term !== term) return undefined;
  if (log.committed <= index) return 'none';
  if (!log.hasEntry(index, logTerm)) return undefined;
  const entries = log.slice(index + 1, log.committed + 1, maxBytes);
  if (entries === undefined) return undefined;
  return makeAppend(to, leader, term, logTerm, index, index + entries.length, entries);
}

/** Whether this node can use a message that a source has sent. */
export function isUsableSourceAppend({ leader, term, role, tracker, id }: RaftState, message: Message): boolean {
  const { type, from } = message;
  const isCurrent = type === MessageType.append && from === leader && from !== noNode && message.term === term;
  return isCurrent && role === Role.follower && tracker.get(id)?.isLearner === true;
}

/** Records on the leader that a learner has acknowledged entries from its source. */
export function recordSourceProgress(state: RaftState, id: NodeId): void {
  const member = state.tracker.get(id);
  if (state.role !== Role.leader || !member?.isLearner || member.state !== ProgressState.replicate) return;
  if (!member.hasSource) member.idleHeartbeats = 0;
  member.hasSource = true;
}

/** Resumes direct replication to learners whose source has failed or is lagging. Call it at each heartbeat. */
export function checkSources(state: RaftState): void {
  for (const member of state.tracker.members) {
    if (!member.hasSource) continue;
    const hasProgress = member.matchIndex > member.sourceMatch || member.matchIndex >= state.log.committed;
    member.sourceMatch = member.matchIndex;
    member.idleHeartbeats = hasProgress ? 0 : member.idleHeartbeats + 1;
    if (member.idleHeartbeats < maxIdleHeartbeats) continue;
    member.hasSource = false;
    sendAppend(state, member, /* evenIfEmpty */ true);
  }
}

/**
 * Sends the newest entries directly to a learner that needs them for a read. A learner that is more than
 * `maxRecentEntries` behind waits for its source instead.
 */
export function sendRecentEntries(state: RaftState, to: NodeId): void {
  const member = state.tracker.get(to);
  if (!member?.hasSource || state.log.lastIndex - member.nextIndex >= maxRecentEntries) return;
  // `sendAppend` skips members that have a source, so clear the flag for this call.
  member.hasSource = false;
  sendAppend(state, member, /* evenIfEmpty */ true);
  // Restore the flag, unless `sendAppend` had to start a snapshot.
  member.hasSource = member.state === ProgressState.replicate;
}
