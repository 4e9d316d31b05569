import type { NodeStatus } from '#protocol';
import type { RaftStatus } from '#raft';

/** A node's status, for operators and health probes. */
export type ServerStatus = NodeStatus & {
  /** The limit for `liveBytes`. */
  readonly maxBytes: number;
};

/**
 * Whether a node is a member with a leader, and has applied the entries that it knows to be committed. A node that was
 * ready before (`wasReady`) may lag, because under load there are always pending entries. `NodeHealth` limits that lag.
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
  if (!wasReady && raft.appliedIndex < raft.commitIndex) return false;
  const { voters, learners, votersOutgoing } = raft.confState;
  // A new node is not ready during a joint configuration. With two voters, the backup acts as a tiebreaker, but it
  // cannot vote in place of this node until the configuration change is complete.
  if (!wasReady && votersOutgoing.length > 0) return false;
  return voters.includes(raft.id) || (learners.includes(raft.id) && (wasReady || !isNeededAsVoter()));
}
