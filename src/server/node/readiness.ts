import { type Clock, timeoutScale } from '#base';
import type { RaftStatus } from '#raft';
import type { Membership } from '../cluster/membership/membership.ts';
import { hasDeadVoter } from '../cluster/membership/standing.ts';
import type { Replica } from '../replica/replica.ts';

interface ReadyReplica extends Pick<Replica, 'status'> {
  readonly log: Pick<Replica['log'], 'isLeader' | 'readBarrier'>;
  readonly cluster: { readonly membership: Pick<Membership, 'isNeededAsVoter' | 'observeVoters'> };
}

/**
 * How long a new member stays unready while it waits for the leader to demote a dead voter, which takes at most ten
 * seconds. The wait is limited because the voter may only appear dead to this node, and then is never demoted.
 */
const deadVoterWaitMs = 15_000;
/** A follower has not caught up if a linearizable read takes longer than this many milliseconds. */
const maxReadMs = 2_000 * timeoutScale;

/**
 * Returns a stateful readiness check. A replacement node first becomes ready when the cluster can survive the next
 * failure, because a rolling deployment continues at that point (docs/design/membership.md#shutdown-and-deployments).
 */
export function createReadinessCheck(replica: ReadyReplica, isServing: () => boolean, clock: Clock): () => boolean {
  let wasReady = false;
  let caughtUpAtMs: number | undefined;
  const pollReadProbe = createReadProbe(replica, clock);
  return () => {
    const isNeededAsVoter = (): boolean => replica.cluster.membership.isNeededAsVoter;
    if (!isReady(replica.status(), !isServing(), wasReady, isNeededAsVoter)) return false;
    if (!wasReady && !replica.log.isLeader && !pollReadProbe()) return false;
    caughtUpAtMs ??= clock.monotonicMs();
    wasReady ||=
      clock.monotonicMs() - caughtUpAtMs >= deadVoterWaitMs ||
      !hasDeadVoter(replica.cluster.membership.observeVoters());
    return wasReady;
  };
}

/**
 * Returns a function that reports whether a linearizable read has succeeded in time. Until one has, each call starts a
 * read in the background if none is running. A follower learns the commit index only as far as its own log reaches, so
 * its status cannot show how far it lags.
 */
function createReadProbe({ log }: ReadyReplica, clock: Clock): () => boolean {
  let state: 'idle' | 'reading' | 'passed' = 'idle';
  const read = async (): Promise<void> => {
    state = 'reading';
    const startMs = clock.monotonicMs();
    const hasRead = await log.readBarrier().then(
      () => true,
      () => false,
    );
    state = hasRead && clock.monotonicMs() - startMs <= maxReadMs ? 'passed' : 'idle';
  };
  return () => {
    if (state === 'idle') void read();
    return state === 'passed';
  };
}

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
