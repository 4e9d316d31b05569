import type { Announcement } from '../../cluster/gossip/announcement.ts';
import type { LogRank } from '../../cluster/recovery/recovery-plan.ts';

/*
 * Two rules for whether a follower fails over without an operator: the follower's own decision, and the leader's
 * prediction of it. If the leader misses a possible failover, two clusters may serve clients at once. If it predicts
 * one that cannot happen, the cluster stops needlessly during an object store outage. The unit test compares the two
 * rules for all input combinations.
 */

export interface FollowerFacts {
  readonly usesDiscovery: boolean;
  /** The role of this node and the number of voters, in the Raft configuration that it has applied. */
  readonly role: 'voter' | 'learner' | 'none';
  readonly voters: number;
  /** Whether logs are volatile, so that a lost voter cannot come back with its data. */
  readonly isVolatile: boolean;
  /** Whether this node is a former standby that has joined a cluster but has not received any entries yet. */
  readonly isUnadmitted: boolean;
  /** How this node's log compares with the others. Known only on a leaderless member that uses discovery. */
  readonly logRank: LogRank;
}

/**
 * Whether a follower may fail over without an operator. A cluster with three or more durable voters guarantees that no
 * acknowledged write is lost. Its members therefore fail over only if they use discovery and their own log is known to
 * be complete.
 */
export function failsOverAutomatically(facts: FollowerFacts): boolean {
  const { isVolatile, isUnadmitted, usesDiscovery, voters, role, logRank } = facts;
  return isVolatile || isUnadmitted || (usesDiscovery && (voters < 3 || role === 'none' || logRank === 'complete'));
}

/** The leader's prediction of `failsOverAutomatically` for a member, as of their last contact. */
export function isExpectedToFailOver(
  member: Pick<Announcement, 'disk' | 'hasWitness' | 'usesDiscovery' | 'storeAccess'>,
  leader: Pick<Announcement, 'storeAccess'>,
  voters: number,
): boolean {
  // A member without a backup cannot claim it, and does not announce its disk.
  if (!member.hasWitness) return false;
  if (voters < 3) return member.disk === undefined || member.usesDiscovery;
  // A member that is affected by the same object store outage as the leader is unlikely to claim the backup. Expecting
  // it to fail over would needlessly stop the remaining majority when that member crashes.
  const sharesOutage = member.storeAccess ? member.storeAccess === 'failing' : leader.storeAccess !== undefined;
  return member.disk === undefined && !sharesOutage;
}
