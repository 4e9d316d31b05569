import { settingName } from '#base';
import { announcementOf, type PoolMember } from '../gossip/announcement.ts';

/*
 * Decides which of two embedded clusters continues when they discover each other. Such a cluster's ID contains its
 * creation time, so every member knows its age even without a leader (docs/design/membership.md#two-clusters-meet).
 *
 *     id  dca0 | seconds since 1970: 8 hexadecimal digits | 4 random digits
 */
const datedPrefix = 'dca0';

/** Embeds the creation time at the start of a random cluster ID. */
export function datedClusterId(randomId: string, wallMs: number): string {
  const seconds = (Math.floor(wallMs / 1_000) >>> 0).toString(16).padStart(8, '0');
  return `${datedPrefix}${seconds}${randomId.slice(-4)}`;
}

/** Compares cluster IDs by age. An undated ID is older than any dated ID, and two undated IDs are unordered. */
export function isOlder(cluster: string, other: string): boolean {
  return other.startsWith(datedPrefix) && (!cluster.startsWith(datedPrefix) || cluster < other);
}

/**
 * Returns an older cluster among these live members, if it is serving. The remnants of a cluster that has lost its
 * majority must not stop its successor.
 *
 * A cluster is serving if a member announces that it is the leader. Servers without a backup do not announce
 * leadership, so their cluster counts as serving if it has at least two live members and none reports a lost quorum.
 */
export function findOlderCluster(ownCluster: string, liveMembers: readonly PoolMember[]): string | undefined {
  const olderMembers = liveMembers
    .map(announcementOf)
    .filter(({ cluster }) => cluster !== undefined && isOlder(cluster, ownCluster));
  const isServing = (cluster: string | undefined): boolean => {
    const members = olderMembers.filter((member) => member.cluster === cluster);
    if (members.some(({ isLeader }) => isLeader)) return true;
    const hasUnknownLeadership = members.some(({ isLeader }) => isLeader === undefined);
    return hasUnknownLeadership && members.length > 1 && !members.some(({ hasLostQuorum }) => hasLostQuorum);
  };
  return olderMembers.map(({ cluster }) => cluster).find(isServing);
}

/** The node stopped because its cluster discovered an older cluster. */
export class SupersededError extends Error {
  readonly code = 'superseded';

  constructor(ownCluster: string, olderCluster: string) {
    super(
      `this node is stopping, because its cluster ${ownCluster} has discovered the older cluster ${olderCluster}; they ` +
        "share no data. This node's cluster was bootstrapped while it could not reach the older cluster. Before " +
        `you restart this instance, check that ${settingName('join')} points to a running node of the older ` +
        'cluster',
    );
  }
}
