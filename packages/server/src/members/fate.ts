import type { PoolMember } from './founder-vote.js';
import { memberTags } from './member-tags.js';
import { seniorOf } from './seniority.js';

/*
 * The one rule for which cluster serves. With a backup, its chain of records decides. Without one, age does. (ADR 160)
 *
 *   writer   the cluster of the last record. Only the conditional creation of the next record changes it
 *   release  a record by which the writer states that it has uploaded all, and takes no more writes
 *   request  a new instance asks the writer for a release
 *   standby  a node whose cluster was replaced. It refuses clients, and announces no cluster. It never makes a request
 *   call     a node asks the writer for heartbeats
 *   silent   the writer has answered a call with neither a heartbeat nor a record for `--backup-takeover`
 */

/** A node without a leader calls the writer after this time, in milliseconds. An election, also with a split vote, ends before. */
export const electionMs = 5_000;

export interface FateView {
  /** Undefined before the node has founded or joined one. */
  readonly cluster: string | undefined;
  /** The live members of the gossip pool, without this node. */
  readonly others: readonly PoolMember[];
  readonly isStandalone: boolean;
  /** Whether the node has no operator, and so yields to an older cluster. */
  readonly yields: boolean;
  /** Undefined without a backup. */
  readonly backup: BackupView | undefined;
}

export interface BackupView {
  /** `reading` lasts until the storage has answered or failed once. `claiming` is a founder that restores the backup. */
  readonly state: 'reading' | 'claiming' | 'active' | 'standby';
  /** Undefined if the place is empty, or could not be read yet. */
  readonly last: LastRecord | undefined;
  readonly isRequested: boolean;
  readonly isSilent: boolean;
  /** Whether the cluster of this node has ever been the writer. */
  readonly hasWritten: boolean;
  /** Whether the last record has the id of this cluster, but another history: a disk was copied, or has lost its end. */
  readonly hasDiverged: boolean;
  readonly leads: boolean;
  /** 0 while the node knows a leader. */
  readonly leaderlessMs: number;
  /** False if the lost voters may return with acknowledged writes, until an operator gives them up. */
  readonly mayFailOver: boolean;
}

export interface LastRecord {
  readonly cluster: string;
  readonly predecessors: readonly string[];
  readonly isReleased: boolean;
}

export type Fate =
  /** Becomes an empty member of that cluster. */
  | { readonly kind: 'join'; readonly cluster: string }
  /** Stops, because that cluster is older. */
  | { readonly kind: 'superseded'; readonly cluster: string }
  /** Goes on with what it does: it starts, votes for a founder, elects a leader or serves. */
  | { readonly kind: 'go-on' }
  /** The backup belongs to strangers. The node does not start, or reports an error if it runs. */
  | { readonly kind: 'refuse' }
  /** Takes no more writes, uploads the rest and releases the backup. */
  | { readonly kind: 'hand-over' }
  | { readonly kind: 'stand-by' }
  | { readonly kind: 'call' }
  /** Gives its cluster up and stands by. It uploads the end of its log before it resumes. */
  | { readonly kind: 'fail-over' }
  /** Founds a new cluster from the backup. */
  | { readonly kind: 'resume' };

export function fateOf(view: FateView): Fate {
  const { cluster, backup } = view;
  // A founder that joined the old cluster now would take the backup from its own cluster.
  if (backup?.state === 'reading' || backup?.state === 'claiming') return { kind: 'go-on' };
  if (backup?.state === 'standby') return ofStandby(view, backup);
  if (cluster === undefined) return ofNewNode(view, backup?.last);
  // Age must not count here: the older cluster gives the backup to the younger one, so both would give way.
  if (backup) return ofMember(cluster, backup);
  const senior = view.yields ? seniorOf(cluster, view.others) : undefined;
  return senior === undefined ? { kind: 'go-on' } : { kind: 'superseded', cluster: senior };
}

/** Whether the cluster of a member has given the backup up. It may not know that yet, or run version 0.4.0. */
export function isRetired(member: PoolMember, last: LastRecord | undefined): boolean {
  const cluster = clusterOf(member);
  if (cluster === undefined || last === undefined) return false;
  return cluster === last.cluster ? last.isReleased : last.predecessors.includes(cluster);
}

function ofNewNode({ others }: FateView, last: LastRecord | undefined): Fate {
  const clusters = new Set(joinable(others, last).map(clusterOf));
  if (last && clusters.has(last.cluster)) return { kind: 'join', cluster: last.cluster };
  return clusters.size === 1 ? { kind: 'join', cluster: [...clusters][0]! } : { kind: 'go-on' };
}

function ofStandby({ others, isStandalone }: FateView, { last, isRequested, isSilent }: BackupView): Fate {
  // A release after a request is meant for the instance that has asked.
  if (isSilent || (last?.isReleased && !isRequested)) return { kind: 'resume' };
  // Only a leader can add this node. Servers of version 0.4.0 do not announce whether they lead.
  const leads = (member: PoolMember): boolean =>
    clusterOf(member) === last?.cluster && member.tags.get(memberTags.leads) !== 'no';
  if (last && !isStandalone && joinable(others, last).some(leads)) return { kind: 'join', cluster: last.cluster };
  return { kind: 'call' };
}

function ofMember(cluster: string, backup: BackupView): Fate {
  const { last } = backup;
  if (last && last.cluster !== cluster) return { kind: backup.hasWritten ? 'stand-by' : 'refuse' };
  if (backup.hasDiverged) return { kind: 'stand-by' };
  if (backup.leads) return { kind: backup.isRequested ? 'hand-over' : 'go-on' };
  // After a release, no lost voter has a write that the backup lacks.
  if (backup.leaderlessMs < electionMs || !(backup.mayFailOver || last?.isReleased)) return { kind: 'go-on' };
  // A minority behind a partition never finds silence, because the leader answers its call.
  return { kind: backup.isSilent ? 'fail-over' : 'call' };
}

function joinable(others: readonly PoolMember[], last: LastRecord | undefined): PoolMember[] {
  return others.filter((one) => clusterOf(one) && !one.tags.has(memberTags.standalone) && !isRetired(one, last));
}

const clusterOf = ({ tags }: PoolMember): string | undefined => tags.get(memberTags.cluster);
