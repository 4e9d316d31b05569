import type { Clock } from '#base';
import type { LeaderChange, RaftStatus } from '#raft';
import type { Peers } from '../cluster/peers/peers.ts';
import type { AbandonedWrites } from './abandoned-writes.ts';

/** A follower or leader gives up only after at least one election timeout of silence. */
const electionTimeoutMs = 500;
/** A later response to a probe may answer a retransmission, after the network has recovered. */
const maxProbeMs = 900;

export interface LeaderLossOptions {
  readonly abandonedWrites: Pick<AbandonedWrites, 'onDown' | 'onUp'>;
  readonly status: () => Pick<RaftStatus, 'id' | 'confState'>;
  /** Whether writes or tasks may still be on their way to the leader. */
  readonly hasUnansweredRequests: () => boolean;
  /** Whether a backup lets one of two voters continue alone. */
  readonly hasWitness: boolean;
  readonly links: Pick<Peers, 'reset' | 'probeHost'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/** Returns a listener for leader changes that keeps abandoned writes out of the log. */
export function trackLeaderLoss(options: LeaderLossOptions): (change: LeaderChange) => void {
  const { abandonedWrites, status, hasUnansweredRequests, hasWitness, links, clock } = options;
  let last: { readonly leader: number; readonly term: number; mayBeUnreachable: boolean } | undefined;
  return ({ leader, term }) => {
    if (leader !== undefined) {
      abandonedWrites.onUp(last?.mayBeUnreachable ?? false);
      last = { leader, term, mayBeUnreachable: false };
      return;
    }
    const lost = last;
    // A leadership transfer raises the term. A timeout does not, because it starts with a pre-vote.
    if (term !== lost?.term) return abandonedWrites.onDown();
    abandonedWrites.onDown(electionTimeoutMs);
    const { id, confState } = status();
    // After a partition, TCP would still deliver these requests, and they could undo newer writes. A leader that needs
    // this node for its quorum steps down instead, and the reset could make it miss this node's leave notice.
    const isNeededForQuorum = !hasWitness && confState.voters.length === 2 && confState.voters.includes(id);
    if (lost.leader !== id && !isNeededForQuorum && hasUnansweredRequests()) links.reset(lost.leader);
    // The hosts of stopped or frozen processes still respond. If one does, this node's network is working.
    lost.mayBeUnreachable = true;
    const lostAtMs = clock.monotonicMs();
    for (const voter of confState.voters.filter((voter) => voter !== id))
      void links.probeHost(voter).then((responds) => {
        if (responds && clock.monotonicMs() - lostAtMs < maxProbeMs) lost.mayBeUnreachable = false;
      });
  };
}
