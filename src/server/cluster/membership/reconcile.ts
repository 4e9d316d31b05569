import type { GossipMember, MembershipChange, MembershipView } from './membership-view.ts';
import { ensureVoters, keepsQuorum, rebalanceVoters, replaceLeavingVoter } from './voters.ts';

/**
 * Returns the next change that brings the Raft configuration in line with gossip, or undefined if there is none. Gossip
 * is only advisory: the leader makes one change at a time, adds only authenticated nodes, and removes a voter only
 * while enough others are responding. Each call compares the full state, so events that occurred while there was no
 * leader are not missed.
 */
export function nextChange(rawView: MembershipView): MembershipChange | undefined {
  const { selfId, confState } = rawView;
  // A joint configuration means that the previous change is still in progress.
  if (confState.votersOutgoing.length > 0) return undefined;
  // A learner can become leader after the voters have lost their logs. It must promote itself first.
  if (confState.learners.includes(selfId)) return { type: 'promote', id: selfId };
  const view = { ...rawView, gossip: rawView.gossip.filter((member) => ownsRaftId(rawView, member)) };
  // Voters come first: a learner that stops before its removal does no harm.
  const voterChange = removeDeparted(view, confState.voters) ?? replaceLeavingVoter(view) ?? ensureVoters(view);
  const urgentChange = voterChange ?? removeLeavingLearner(view) ?? removeDeparted(view, confState.learners);
  if (urgentChange || view.leaving.has(selfId)) return urgentChange;
  // Do not rebalance during a departure: a leaving voter needs the current voters, and possibly a successor.
  return addNewNode(view) ?? updateAddress(view) ?? (view.leaving.size === 0 ? rebalanceVoters(view) : undefined);
}

/** Removes a departing node that is not a voter. It may not be a member yet. */
function removeLeavingLearner({ leaving, selfId, confState }: MembershipView): MembershipChange | undefined {
  const id = [...leaving].find((candidate) => candidate !== selfId && !confState.voters.includes(candidate));
  return id === undefined ? undefined : { type: 'remove', id, why: 'it is leaving' };
}

/**
 * Whether the node owns the Raft ID that it announces. An ID is permanently tied to one name, so a node that announces
 * it under another name is a different node.
 */
function ownsRaftId({ identityOf }: MembershipView, { raftId, name }: GossipMember): boolean {
  const identity = identityOf(raftId);
  return identity === undefined || identity.name === name;
}

/**
 * Removes a member that has left, has been replaced by a node with the same name, or has been down for longer than the
 * grace period. Gossip is unauthenticated, so it is trusted only if the member is also silent. A member that shuts down
 * gracefully asks the leader directly.
 */
function removeDeparted(view: MembershipView, ids: readonly number[]): MembershipChange | undefined {
  for (const id of ids) {
    if (id === view.selfId) continue;
    const why = reasonToRemove(view, id);
    if (why !== undefined && keepsQuorum(view, id)) return { type: 'remove', id, why };
  }
  return undefined;
}

/** Returns why a member should be removed, for the log, or undefined if it should stay. */
function reasonToRemove(view: MembershipView, id: number): string | undefined {
  if (view.forsaken.has(id)) return 'it has lost its log';
  if (view.hasStopped(id)) return 'it left';
  const gossipMember = view.gossip.find((member) => member.raftId === id);
  const isSilent = view.silent.has(id);
  if (gossipMember?.status === 'left') return isSilent ? 'it left' : undefined;
  const name = view.identityOf(id)?.name;
  // A new node replaces a responsive member only after authenticating under its name. A silent member must be removed
  // if a live node has its name, even in another cluster, so that clients are not sent to that node.
  const successor = view.gossip.find(
    (member) =>
      member.name === name &&
      member.raftId !== id &&
      member.status === 'alive' &&
      (view.authenticated.has(member) || isSilent),
  );
  if (successor && !gossipMember) return 'it was restarted without its data';
  if (gossipMember && gossipMember.status !== 'failed') return undefined;
  // Do this even if the member is not silent, because the first call to `missingSinceMs` starts the grace period.
  const downSinceMs = gossipMember ? gossipMember.sinceMs : view.missingSinceMs(id);
  if (!isSilent) return undefined;
  const downMs = view.nowMs - downSinceMs;
  return downMs >= view.removeFailedAfterMs ? `it failed ${Math.round(downMs)} ms ago` : undefined;
}

function addNewNode(view: MembershipView): MembershipChange | undefined {
  const memberIds = new Set([...view.confState.voters, ...view.confState.learners]);
  const member = view.gossip.find(
    (candidate) =>
      candidate.status === 'alive' &&
      candidate.cluster === view.cluster &&
      !memberIds.has(candidate.raftId) &&
      !view.hasStopped(candidate.raftId) &&
      view.authenticated.has(candidate),
  );
  if (!member) return undefined;
  return { type: 'add-learner', id: member.raftId, identity: { name: member.name, rpcAddr: member.rpcAddr } };
}

/** Updates the address of a durable node that has restarted elsewhere. */
function updateAddress(view: MembershipView): MembershipChange | undefined {
  for (const member of view.gossip) {
    const identity = view.identityOf(member.raftId);
    if (!identity || member.status !== 'alive' || !view.relocated.has(member)) continue;
    if (identity.rpcAddr === member.rpcAddr) continue;
    return { type: 'update', id: member.raftId, identity: { name: member.name, rpcAddr: member.rpcAddr } };
  }
  return undefined;
}
