import { announcementOf, type PoolMember } from '../gossip/announcement.ts';
import { findOlderCluster } from './seniority.ts';

/*
 * Decides which cluster serves clients. If there is a backup, its records decide. Otherwise, the older cluster wins.
 * docs/design/failover.md explains the design.
 *
 *   writer        the cluster that wrote the last record. It changes only by a conditional write of the next record
 *   release       a record by which the writer states that it has uploaded everything and accepts no more writes
 *   request       a new process's request that the writer release the backup
 *   standby       a node outside the writer's cluster. It serves no client, and announces no cluster
 *   probe         a request for heartbeats, which a node sends to the writer through the object store
 *   unresponsive  the writer has answered a probe with neither a heartbeat nor a record for the failover timeout
 */

export interface ClusterView {
  /** This node's cluster ID. Undefined until it has bootstrapped or joined a cluster. */
  readonly cluster: string | undefined;
  /** The live members of the gossip pool, excluding this node. */
  readonly others: readonly PoolMember[];
  readonly isStandalone: boolean;
  /** Whether the node stops when it discovers an older cluster, because it has no operator to resolve the conflict. */
  readonly yields: boolean;
  /** Undefined if no backup is configured. */
  readonly backup: BackupView | undefined;
}

/** The backup's state as input to `decideAction`. `backup/policy/failover-policy.ts` derives it from observations. */
export interface BackupView {
  /** The node is `reading` until its first object store request ends, and `claiming` while it restores the backup. */
  readonly state: 'reading' | 'claiming' | 'active' | 'standby';
  /** The backup's last record. Undefined if the backup is empty or has not been read yet. */
  readonly last: LastRecord | undefined;
  /** Whether a newer version has added records after `last` that this one cannot read. */
  readonly hasNewerFormat: boolean;
  /** Whether a new process has requested a handover. */
  readonly isRequested: boolean;
  /** Whether the writer has ignored probes for the whole failover timeout. */
  readonly isUnresponsive: boolean;
  /** Whether this process uses discovery and has not served clients yet. */
  readonly isDiscovering: boolean;
  /** Whether a new process has given up joining the writer, and no network between instances is known to exist. */
  readonly isUnreachable: boolean;
  /** Whether this node's cluster has ever been the writer. */
  readonly hasWritten: boolean;
  /** Whether the last record is from a diverged timeline of this cluster, because a log was copied or truncated. */
  readonly hasDiverged: boolean;
  /** Whether this cluster's leader may use another backup location, in which case its silence here proves nothing. */
  readonly isSeparate?: boolean;
  readonly isLeader: boolean;
  /** Whether the node has no leader, and no longer expects an election. */
  readonly hasLostLeader: boolean;
  /** False while the lost voters may return with acknowledged writes, unless an operator has declared them gone. */
  readonly mayFailOver: boolean;
}

export interface LastRecord {
  readonly cluster: string;
  /** The clusters that most recently wrote the backup before `cluster`. */
  readonly predecessors: readonly string[];
  /** Whether the record is a release, after which its writer accepts no more writes. */
  readonly isReleased: boolean;
}

export type ClusterAction =
  /** Join `cluster` as a new member without data. */
  | { readonly kind: 'join'; readonly cluster: string }
  /** Stop, because `cluster` is older and takes precedence. */
  | { readonly kind: 'superseded'; readonly cluster: string }
  /** Carry on with the current activity: starting, voting on a bootstrap, electing a leader or serving. */
  | { readonly kind: 'continue' }
  /** Refuse to start, or report an error if already running, because the backup belongs to an unrelated cluster. */
  | { readonly kind: 'refuse' }
  /** Reject further writes, upload the remaining writes, and release the backup. */
  | { readonly kind: 'hand-over' }
  /** Ask the writer for a release, and bootstrap a new cluster from the backup. */
  | { readonly kind: 'request-handover' }
  | { readonly kind: 'enter-standby' }
  | { readonly kind: 'probe' }
  /** Abandon the cluster and enter standby. The tail of the log is uploaded before the node is promoted. */
  | { readonly kind: 'fail-over' }
  /** Bootstrap a new cluster from the backup, unless another node adds a record first. */
  | { readonly kind: 'promote' };

/** Returns what this node should do next, given the gossip pool and the backup. Has no side effects. */
export function decideAction(view: ClusterView): ClusterAction {
  const { cluster, backup } = view;
  // A claiming node must not join the old cluster, because its claim would then take the backup from its own cluster.
  if (backup?.state === 'reading' || backup?.state === 'claiming') return { kind: 'continue' };
  if (backup?.state === 'standby') return standbyAction(view, backup);
  if (cluster === undefined) return newNodeAction(view, backup?.last);
  // Ignore age if there is a backup. The older cluster hands over to the younger, so both would stop serving.
  if (backup) return memberAction(cluster, backup);
  const olderCluster = view.yields ? findOlderCluster(cluster, view.others) : undefined;
  return olderCluster === undefined ? { kind: 'continue' } : { kind: 'superseded', cluster: olderCluster };
}

/** Whether a member's cluster has released or lost the backup. The member may not know that yet. */
export function isRetired(member: PoolMember, last: LastRecord | undefined): boolean {
  const cluster = clusterOf(member);
  if (cluster === undefined || last === undefined) return false;
  return cluster === last.cluster ? last.isReleased : last.predecessors.includes(cluster);
}

/** Chooses a cluster for a node without one: the backup's writer, or else the only cluster in the pool. */
function newNodeAction({ others }: ClusterView, last: LastRecord | undefined): ClusterAction {
  const clusters = new Set(joinableMembers(others, last).map(clusterOf));
  if (last && clusters.has(last.cluster)) return { kind: 'join', cluster: last.cluster };
  return clusters.size === 1 ? { kind: 'join', cluster: [...clusters][0]! } : { kind: 'continue' };
}

/** Decides whether a standby takes over the backup, joins the writer, or keeps probing it. */
function standbyAction({ others, isStandalone }: ClusterView, backup: BackupView): ClusterAction {
  const { last } = backup;
  // If several instances find an empty backup, the conditional write ensures that only one bootstraps.
  if (backup.isDiscovering && !last) return { kind: 'promote' };
  if (backup.hasNewerFormat) return { kind: 'probe' };
  if (backup.isUnresponsive || isVacant(backup)) return { kind: 'promote' };
  // Check this before joining, because gossip may work even if the replication port is blocked.
  if (backup.isDiscovering && backup.isUnreachable) return { kind: 'request-handover' };
  // Only a leader can add this node.
  const isLeader = (member: PoolMember): boolean =>
    clusterOf(member) === last?.cluster && announcementOf(member).isLeader === true;
  if (last && !isStandalone && joinableMembers(others, last).some(isLeader))
    return { kind: 'join', cluster: last.cluster };
  return { kind: 'probe' };
}

/** Decides whether a cluster member keeps running, gives way to another writer, or fails over. */
function memberAction(cluster: string, backup: BackupView): ClusterAction {
  const { last } = backup;
  if (last && last.cluster !== cluster) return { kind: backup.hasWritten ? 'enter-standby' : 'refuse' };
  if (backup.hasDiverged || backup.hasNewerFormat) return { kind: 'enter-standby' };
  if (backup.isLeader) return { kind: backup.isRequested ? 'hand-over' : 'continue' };
  if (!backup.hasLostLeader) return { kind: 'continue' };
  if (backup.isSeparate) return { kind: 'continue' };
  // After a release, no lost voter has a write that the backup lacks.
  const mayFailOver = backup.mayFailOver || last?.isReleased;
  // A minority behind a partition never fails over, because the leader answers its probe.
  if (mayFailOver && backup.isUnresponsive) return { kind: 'fail-over' };
  if (backup.isDiscovering && backup.isUnreachable) return { kind: 'request-handover' };
  return { kind: mayFailOver || backup.isDiscovering ? 'probe' : 'continue' };
}

/** Whether any node may claim the backup immediately. A requested release is reserved for the requester. */
export function isVacant({ last, isRequested }: Pick<BackupView, 'last' | 'isRequested'>): boolean {
  return last?.isReleased === true && !isRequested;
}

function joinableMembers(others: readonly PoolMember[], last: LastRecord | undefined): PoolMember[] {
  return others.filter((other) => clusterOf(other) && !announcementOf(other).isStandalone && !isRetired(other, last));
}

const clusterOf = (member: PoolMember): string | undefined => announcementOf(member).cluster;
