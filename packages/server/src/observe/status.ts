import type { NodeStatus } from '@dcache/protocol';
import type { RaftStatus } from '@dcache/raft';

/** A node's status, for operators and health probes. */
export type ServerStatus = NodeStatus & {
  /** The limit for `liveBytes`. */
  readonly maxBytes: number;
};

/** The number of committed entries that a ready node may not have applied yet: about as many as one turn applies. */
const lagEntries = 1_000;

/**
 * Whether a node is a member with a leader, and has applied the entries that it knows to be committed. A node that was
 * ready before (`wasReady`) may lag a little, because under load there are always pending entries.
 *
 * A learner that will become a voter (`isNeededAsVoter`) is not ready: a rolling restart stops the next node as soon as
 * this one is ready, and a learner does not replace the vote of that node.
 */
export function isReady(
  raft: RaftStatus | undefined,
  isStopping: boolean,
  wasReady: boolean,
  isNeededAsVoter: () => boolean,
): boolean {
  if (raft === undefined || isStopping || !raft.isReadable || raft.leader === undefined) return false;
  const mayLag = wasReady ? lagEntries : 0;
  if (raft.appliedIndex + mayLag < raft.commitIndex) return false;
  const { voters, learners, votersOutgoing } = raft.confState;
  // Until the end of a joint configuration, the backup cannot vote in place of this node.
  if (!wasReady && votersOutgoing.length > 0) return false;
  return voters.includes(raft.id) || (learners.includes(raft.id) && (wasReady || !isNeededAsVoter()));
}
