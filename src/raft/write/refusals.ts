import type { ConfChange } from '../core/conf-change.ts';
import { type NodeId, noNode, Role } from '../core/message.ts';
import type { RawNode } from '../core/raw-node.ts';
import type { ProposeResult, Status } from '../core/ready.ts';
import { RaftError } from '../errors.ts';

/** The error for a request that only the leader can handle. Names the leader if it is known. */
export function notLeaderError({ leader, role }: RawNode): RaftError {
  if (leader === noNode || role === Role.leader) return new RaftError('no-leader', 'no leader is known');
  return new RaftError('not-leader', `node ${leader} is the leader`, { leader });
}

/** The error during a leadership transfer. The caller can soon try again, at this node or the new leader. */
export function transferringError(): RaftError {
  return new RaftError('handing-over', 'leadership is being transferred to another node');
}

/**
 * The error for writes when no quorum has free disk space, or when the leader's disk is full and no other node takes
 * over.
 */
export function diskFullError({ id, peers }: Status): RaftError {
  const voters = peers.filter(({ isLearner }) => !isLearner);
  const silent = voters.filter(({ isSilent }) => isSilent).map((peer) => peer.id);
  const full = voters.filter((peer) => peer.hasRoom === false && !silent.includes(peer.id)).map((peer) => peer.id);
  return new RaftError('disk-full', noSpaceMessage(id, full, silent), { full, silent });
}

/**
 * Returns an error if `target` should not take over leadership because its disk is full. If the caller did not choose
 * `target` (`isExplicit` is false), it is the best candidate, so all other responsive voters are full too. In that
 * case, an unresponsive target is not reported as full.
 */
export function validateSuccessor(status: Status, target: NodeId, isExplicit: boolean): RaftError | undefined {
  const { hasRoom, isSilent } = status.peers.find(({ id }) => id === target) ?? {};
  if (hasRoom !== false || (isSilent && !isExplicit)) return undefined;
  const clusterError = diskFullError(status);
  const full = isExplicit ? [target] : clusterError.full.filter((id) => id !== status.id);
  const silent = isExplicit ? [] : clusterError.silent;
  const message = `${noSpaceMessage(status.id, full, silent)}, so the new leader could not accept writes`;
  return new RaftError('disk-full', message, { full, silent });
}

/** Describes which nodes have a `full` disk, and which are `silent` (not responding). */
function noSpaceMessage(self: NodeId, full: readonly NodeId[], silent: readonly NodeId[]): string {
  const nodes = full.map((node) => (node === self ? 'this node' : `node ${node}`)).join(' and ');
  const unreachable = silent.length === 0 ? '' : `, and node ${silent.join(' and node ')} cannot be reached`;
  return `there is no disk space for the log on ${nodes}${unreachable}`;
}

/**
 * Returns an error if the core would reject the change now. Check this before proposing: the core replaces a rejected
 * change with an empty entry, so retries would grow the log while nothing is committed.
 */
export function validateConfChange(core: RawNode, change: ConfChange): RaftError | undefined {
  const refusal = core.confChangeRefusal(change);
  if (refusal === undefined) return undefined;
  if (refusal === 'invalid' || refusal === 'malformed')
    return new RaftError('refused', 'this change is not valid for the current membership');
  return new RaftError('busy', 'an earlier membership change may still be pending');
}

/** The index and term of a proposal. Throws the matching `RaftError` if the core dropped it. */
export function requireAppended(core: RawNode, result: ProposeResult): Extract<ProposeResult, { status: 'appended' }> {
  if (result.status === 'appended') return result;
  const reason = result.status === 'dropped' ? result.reason : undefined;
  if (reason === 'transferring') throw transferringError();
  if (reason === 'too-much-uncommitted') throw new RaftError('busy', 'there are too many uncommitted bytes');
  throw notLeaderError(core);
}
