import { ConfChangeType, type ConfChangeV2, Transition } from '../core/conf-change.ts';
import type { ConfState, NodeId } from '../core/message.ts';
import type { PeerStatus, Status } from '../core/ready.ts';
import { RaftError } from '../errors.ts';

/** A change to one member. A node starts as a learner, and becomes a voter once it has caught up. (Thesis §4.2.1) */
export interface MembershipChange {
  /**
   * - `add-learner`: the node receives the log, but does not vote.
   * - `promote`: a learner becomes a voter.
   * - `demote`: a voter becomes a learner.
   * - `remove`: the node leaves the cluster.
   * - `update`: sends `context` to all nodes without changing the membership.
   */
  readonly type: 'add-learner' | 'promote' | 'demote' | 'remove' | 'update';
  readonly id: NodeId;
  /** Passed to every state machine, not interpreted by Raft. For example the name and address of the member. */
  readonly context?: Uint8Array;
}

const changeTypes = {
  'add-learner': ConfChangeType.addLearner,
  promote: ConfChangeType.addNode,
  demote: ConfChangeType.addLearner,
  remove: ConfChangeType.removeNode,
  update: ConfChangeType.updateNode,
} as const;

/**
 * Whether the change results in exactly two voters. Such a change needs a joint configuration if the cluster has a
 * witness, an external tiebreaker that lets one of two voters continue alone.
 *
 * Until the change takes effect, the old quorum can still commit later entries, which one of the two voters may be
 * missing. The joint configuration ends only after those entries.
 */
export function resultsInTwoVoters({ type, id }: MembershipChange, { voters }: ConfState): boolean {
  if (type === 'promote') return voters.length === 1;
  return type !== 'update' && voters.length === 3 && voters.includes(id);
}

/** Converts the change to the core's representation. With `isJoint`, it passes through a joint configuration. */
export function toConfChange(change: MembershipChange, isJoint: boolean = false): ConfChangeV2 {
  const changes = [{ type: changeTypes[change.type], nodeId: change.id }];
  return {
    changes,
    ...(isJoint && { transition: Transition.jointImplicit }),
    ...(change.context && { context: change.context }),
  };
}

/** Whether the change would leave the membership as it is. `update`, and `add-learner` with a context, never count. */
export function isNoOp(change: MembershipChange, { voters, learners }: ConfState): boolean {
  switch (change.type) {
    case 'add-learner':
      return learners.includes(change.id) && change.context === undefined;
    case 'promote':
      return voters.includes(change.id);
    case 'demote':
      return learners.includes(change.id);
    case 'remove':
      return !voters.includes(change.id) && !learners.includes(change.id);
    case 'update':
      return false;
  }
}

/**
 * Returns the error to reject the change with, or undefined if the leader can accept it now. `maxLag` is the number of
 * entries by which a learner may trail the leader and still be promoted.
 */
export function validateChange(change: MembershipChange, status: Status, maxLag: number): RaftError | undefined {
  const { voters, learners } = status.confState;
  const { id } = change;
  if (!Number.isSafeInteger(id) || id < 1 || id >= 2 ** 52)
    return new RaftError('refused', `id must be an integer from 1 to 2^52-1, got ${String(id)}`);
  const isMember = voters.includes(id) || learners.includes(id);
  switch (change.type) {
    case 'add-learner':
      if (voters.includes(id)) return new RaftError('refused', `${id} is a voter, and cannot become a learner`);
      return undefined;
    case 'promote':
      if (!learners.includes(id)) return new RaftError('refused', `${id} is not a learner; add it as one first`);
      return validateCaughtUp(id, status, maxLag);
    case 'demote':
      if (!voters.includes(id)) return new RaftError('refused', `${id} is not a voter`);
      return validateNotLastVoter(id, voters, 'become a learner');
    case 'remove':
      return validateNotLastVoter(id, voters, 'be removed');
    case 'update':
      return isMember ? undefined : new RaftError('refused', `${id} is not a member`);
    default:
      return new RaftError(
        'refused',
        `type must be add-learner, promote, demote, remove or update, got ${String(change.type)}`,
      );
  }
}

function validateNotLastVoter(id: NodeId, voters: readonly NodeId[], effect: string): RaftError | undefined {
  if (voters.length > 1 || voters[0] !== id) return undefined;
  return new RaftError('refused', `${id} is the last voter and cannot ${effect}`);
}

/**
 * Rejects the promotion of a lagging learner, which would count towards the quorum without being able to help commit
 * entries.
 */
function validateCaughtUp(id: NodeId, status: Status, maxLag: number): RaftError | undefined {
  const peer = status.peers.find((other) => other.id === id);
  const lag = status.lastIndex - (peer?.matchIndex ?? 0);
  if (peer === undefined || lag > maxLag)
    return new RaftError('not-caught-up', `learner ${id} is ${lag} entries behind; the limit is ${maxLag}`);
  if (!peer.recentActive || peer.state !== 'replicate')
    return new RaftError(
      'not-caught-up',
      `learner ${id} is not responding or is still catching up (replication state: ${peer.state})`,
    );
  return undefined;
}

/**
 * The other voter with the longest log, among those for which `isEligible` is true. Prefers voters that respond and
 * have free disk space.
 */
export function bestSuccessor(
  { id, peers }: Status,
  isEligible: (peer: PeerStatus) => boolean = () => true,
): NodeId | undefined {
  let best: PeerStatus | undefined;
  for (const peer of peers) {
    if (peer.id === id || peer.isLearner || !isEligible(peer)) continue;
    if (best === undefined || isBetterSuccessor(peer, best)) best = peer;
  }
  return best?.id;
}

function isBetterSuccessor(peer: PeerStatus, best: PeerStatus): boolean {
  if (peer.isSilent !== best.isSilent) return best.isSilent;
  const isFull = peer.hasRoom === false;
  const isBestFull = best.hasRoom === false;
  if (isFull !== isBestFull) return isBestFull;
  if (peer.recentActive !== best.recentActive) return peer.recentActive;
  return peer.matchIndex > best.matchIndex;
}
