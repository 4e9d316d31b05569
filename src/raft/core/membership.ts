import { assert } from '#base';
import { asConfChangeV2, type ConfChange, decodeConfChange, jointOptionsOf, leavesJoint } from './conf-change.ts';
import {
  applySimpleChange,
  type ChangedConfiguration,
  ConfChangeError,
  enterJoint,
  isVoter,
  leaveJoint,
  membersOf,
} from './configuration.ts';
import { type ConfState, EntryType, type NodeId, noNode, Role, type Snapshot } from './message.ts';
import { respondToConfirmed } from './read.ts';
import type { ConfChangeRefusal } from './ready.ts';
import { broadcastAppend, sendAppend, tryCommit } from './replication.ts';
import type { RaftState } from './state.ts';

// Membership changes. A change takes effect when it is applied, not when it is appended as in the thesis (§4.1). So an
// overwritten change needs no rollback. Old and new majorities overlap because only one change can be pending.

/** The configuration after a change. Throws a `ConfChangeError` if the change is not possible. */
function configurationAfter(from: ConfState, change: ConfChange): ChangedConfiguration {
  const asV2 = asConfChangeV2(change);
  if (leavesJoint(asV2)) return leaveJoint(from);
  const joint = jointOptionsOf(asV2);
  return joint === undefined ? applySimpleChange(from, asV2.changes) : enterJoint(from, asV2.changes, joint.autoLeave);
}

/** Why a leader should not append this change now. Undefined if it may. */
export function reasonToRejectChange(state: RaftState, change: ConfChange | undefined): ConfChangeRefusal | undefined {
  if (change === undefined) return 'malformed';
  if (state.options.disableConfChangeValidation) return undefined;
  if (state.pendingConfIndex > state.log.applied) return 'pending-change';
  const isLeavingJoint = asConfChangeV2(change).changes.length === 0;
  if (state.tracker.isJoint && !isLeavingJoint) return 'joint';
  if (!state.tracker.isJoint && isLeavingJoint) return 'not-joint';
  try {
    // No other change is pending, so this configuration will still be the current one. An impossible change must not be
    // committed: every node would fail on it, again after each restart.
    configurationAfter(state.tracker.configuration, change);
  } catch (error) {
    if (error instanceof ConfChangeError) return 'invalid';
    throw error;
  }
  return undefined;
}

/** Applies the change in the committed entry at `index`. Returns the members as of that index. */
export function applyConfChange(state: RaftState, change: ConfChange, index: number): ConfState {
  if (index <= state.log.applied) return state.appliedMembers;
  const next = configurationAfter(state.appliedMembers, change);
  state.appliedMembers = next.configuration;
  state.appliedChangeIndex = index;
  // If a snapshot arrived after this entry was handed to the driver, its membership already includes this change.
  if (index > state.restoredIndex) switchTo(state, next);
  return next.configuration;
}

/** Activates a configuration. On a leader, also re-evaluates everything that depends on the quorum. */
function switchTo(state: RaftState, next: ChangedConfiguration): void {
  const { tracker } = state;
  tracker.switchTo(next, state.log.lastIndex);
  const { configuration } = tracker;
  state.trace?.({ kind: 'configuration-switched', configuration });
  if (state.role !== Role.leader) return;
  const selfProgress = tracker.get(state.id);
  if (selfProgress === undefined || !tracker.mayLead(selfProgress)) {
    if (state.options.stepDownOnRemoval) state.becomeFollower(state.term, noNode);
    return;
  }
  // A smaller quorum may commit more entries. Also, new members get their first append now instead of after a
  // heartbeat.
  if (tryCommit(state)) broadcastAppend(state);
  else
    for (const member of tracker.members)
      if (member.id !== state.id) sendAppend(state, member, /* evenIfEmpty */ false);
  if (!isVoter(configuration, state.leadTransferee)) state.leadTransferee = noNode;
  respondToConfirmed(state);
}

/**
 * Replaces the log and the members with a leader's snapshot, and returns whether it did. The snapshot is ignored if it
 * is not newer than the commit index, if this node is not a follower, or if it does not include this node.
 *
 * If the log contains the snapshot's last entry, the result is also false. The log is kept and only the commit index
 * advances: the entries up to there are identical, and later ones may be newer than the snapshot. (Raft §7, figure 13
 * step 6)
 */
export function restoreSnapshot(state: RaftState, snapshot: Snapshot): boolean {
  const { log } = state;
  const { index, term, confState } = snapshot.metadata;
  if (index <= log.committed) return false;
  // Defensive, as in etcd: a node becomes a follower before it handles a snapshot.
  if (state.role !== Role.follower) {
    state.trace?.({ kind: 'snapshot-refused', reason: 'not-follower', confState });
    state.becomeFollower(state.term + 1, noNode);
    return false;
  }
  if (!membersOf(confState).includes(state.id)) {
    state.trace?.({ kind: 'snapshot-refused', reason: 'not-member', confState });
    return false;
  }
  if (log.hasEntry(index, term)) {
    traceSnapshotReceived(state, 'fast-forwarded', snapshot);
    log.commitTo(index);
    return false;
  }
  log.restore(snapshot);
  state.tracker = state.newTracker();
  state.restoreMembers(confState);
  state.restoredIndex = index;
  state.trace?.({ kind: 'configuration-switched', configuration: state.tracker.configuration });
  traceSnapshotReceived(state, 'restored', snapshot);
  return true;
}

export function traceSnapshotReceived(
  state: RaftState,
  outcome: 'restored' | 'fast-forwarded' | 'accepted' | 'ignored',
  snapshot: Snapshot,
): void {
  if (state.trace === undefined) return;
  const { committed: commit, lastIndex, lastTerm } = state.log;
  const { index, term } = snapshot.metadata;
  state.trace({ kind: 'snapshot-received', outcome, commit, index, term, lastIndex, lastTerm });
}

/**
 * Excludes voters that have provably lost their log from all quorums, so that the survivors can elect a leader. A
 * candidate still needs a majority of the survivors, each of which votes only for a log at least as up-to-date as its
 * own. Does nothing while there is a leader.
 *
 * `opening` is the data of the leader's first entry in the new term. No read of this term is served before that entry
 * is applied, so it can remove state that may be missing acknowledged writes.
 *
 * If this node is a learner, it may lead afterwards, because its log can be the newest one that is left. Without any
 * other voter, it needs no vote. In that case, only one learner may call this function.
 *
 * The node continues at `minTerm` if its own term is lower.
 */
export function excludeLostVoters(
  state: RaftState,
  ids: ReadonlySet<NodeId>,
  opening: Uint8Array | undefined,
  minTerm: number,
): void {
  if (state.leader !== noNode) return;
  if (state.term < minTerm) state.becomeFollower(minTerm, noNode);
  state.tracker.excludeVoters(ids, state.id);
  const hasOpening = opening !== undefined && state.tracker.excludedVoters.size > 0;
  state.opening = hasOpening ? { data: opening, afterTerm: state.log.lastTerm } : undefined;
}

/** Returns the configuration that results from each unapplied membership change in the log. */
export function pendingConfigurations(state: RaftState): readonly ConfState[] {
  const { log } = state;
  const configurations: ConfState[] = [];
  // The current configuration already includes all changes up to this index, whether applied or from a snapshot.
  const includedIndex = Math.max(log.applied, state.appliedChangeIndex, state.restoredIndex);
  const laterEntries = log.slice(includedIndex + 1, log.lastIndex + 1, Number.POSITIVE_INFINITY) ?? [];
  for (const { type, data, index } of laterEntries) {
    if (type === EntryType.normal) continue;
    const change = decodeConfChange(type, data);
    assertReadable(change, index);
    configurations.push(configurationAfter(configurations.at(-1) ?? state.tracker.configuration, change).configuration);
  }
  return configurations;
}

/** Fails if a change in the log cannot be decoded. The leader checked that before it appended the entry. */
export function assertReadable(change: ConfChange | undefined, index: number): asserts change is ConfChange {
  assert(change !== undefined, `entry ${index} is committed as a configuration change but cannot be read as one`);
}
