import type { Announcement } from '../../members/announcement.js';
import type { LogRank } from '../../members/recovery-plan.js';

/*
 * Whether a follower fails over without an operator: its own decision, and the prediction of its leader. If the
 * prediction is too narrow, two clusters serve. If it is too wide, a cluster stops needlessly in an outage of the
 * object store. The test compares the two in all combinations.
 */

export interface FollowerFacts {
  readonly usesDiscovery: boolean;
  /** The role of this node and the number of voters, in the Raft configuration that it has applied. */
  readonly role: 'voter' | 'learner' | 'none';
  readonly voters: number;
  /** Whether lost voters cannot return with their logs. */
  readonly isVolatile: boolean;
  /** Whether this former standby has joined a cluster that has sent it nothing. */
  readonly isUnadmitted: boolean;
  /** Only known with discovery, on a member without a leader. */
  readonly logRank: LogRank;
}

/**
 * Whether a follower may fail over without an operator. Three or more durable voters guarantee that no acknowledged
 * write is lost, so they wait until one log is known to be complete.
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
  // A member that cannot reach the object store either is unlikely to claim it, so its crash need not stop a majority.
  const sharesOutage = member.storeAccess ? member.storeAccess === 'failing' : leader.storeAccess !== undefined;
  return member.disk === undefined && !sharesOutage;
}
