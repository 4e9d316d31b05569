import type { Head, Position } from '#backup';

/** A snapshot is due when the records since the last snapshot reach both this size and twice the size of the state. */
const minCheckpointWeight = 16 * 1_048_576;

export interface UploadOptions {
  /** Marks the backup as released: the cluster has stopped accepting writes, and a successor may take over. */
  readonly isReleased?: boolean;
  /** Adds a record even if nothing has changed. */
  readonly isForced?: boolean;
  /** Also uploads a snapshot, in the background. */
  readonly isCheckpoint?: boolean;
  /** Switches to the new encryption key, starting with this record. */
  readonly changesKey?: boolean;
  /** Lets even a follower upload a snapshot in place of missing entries, because there will be no new leader. */
  readonly isFailover?: boolean;
}

export type UploaderRole =
  | { readonly kind: 'follower' }
  /** These fields go into the leader's next record, where `id` is called `leader`. */
  | {
      readonly kind: 'leader';
      readonly term: number;
      readonly id: string;
      readonly addresses: Head['addresses'];
      readonly hosts?: Head['hosts'];
    };

type LastRecord = Pick<Head, 'term' | 'leader' | 'position' | 'isReleased' | 'addresses' | 'hosts'>;

export interface UploadView {
  readonly role: UploaderRole;
  /** The last record, which belongs to this cluster. Undefined if the backup is empty. */
  readonly head: LastRecord | undefined;
  /**
   * The buffered entries between `head` and this node's state. `none` means that the two are equal, and `unknown` that
   * the buffer does not connect them.
   */
  readonly entries: 'none' | 'some' | 'unknown';
  /** The position before the oldest buffered entry. */
  readonly bufferStart: Pick<Position, 'index' | 'stampMs'>;
  readonly revision: number;
  /** Whether an object that a restore needs is missing. */
  readonly isDamaged: boolean;
}

export type UploadPlan =
  /** The last record is not on this leader's timeline: it does not describe a state that this leader's log produced. */
  | 'diverged'
  /** This follower does not have the entries that follow the last record. */
  | 'leave-to-leader'
  | 'up-to-date'
  | 'append-entries'
  | 'append-snapshot';

/** Decides what the next upload must contain, by comparing the last record with this node's buffered entries. */
export function planUpload(view: UploadView, options: UploadOptions): UploadPlan {
  const { role, head, entries } = view;
  const isBackupAhead = head !== undefined && entries === 'unknown' && !precedesBuffer(head, view);
  // A follower may lag, so only a leader can tell that a record is not on its timeline.
  if (role.kind === 'leader' && head && (isBackupAhead || isFromRival(head, role))) return 'diverged';
  if (isBackupAhead) return 'leave-to-leader';
  if (!head || entries === 'unknown')
    return role.kind === 'leader' || options.isFailover ? 'append-snapshot' : 'leave-to-leader';
  if (view.isDamaged) return 'append-snapshot';
  return needsRecord(head, view, options) ? 'append-entries' : 'up-to-date';
}

/** Whether to upload a snapshot. `weight` measures the size of the records since the last snapshot. */
export function isCheckpointDue(weight: number, stateBytes: number): boolean {
  return weight >= Math.max(minCheckpointWeight, 2 * stateBytes);
}

/** Whether a record is older than all buffered entries. Only then may a snapshot replace its state. */
function precedesBuffer({ position }: LastRecord, { bufferStart }: UploadView): boolean {
  return position.index < bufferStart.index && position.stampMs <= bufferStart.stampMs;
}

/**
 * Whether a copy of this cluster, such as one started from copied data directories, wrote the record. Raft has one
 * leader per term, so another leader in this or a later term must belong to a copy.
 */
function isFromRival({ term, leader }: LastRecord, role: Extract<UploaderRole, { kind: 'leader' }>): boolean {
  return term > role.term || (term === role.term && leader !== undefined && leader !== role.id);
}

/** Whether there is anything to record: new entries, a new term, a change of the release mark or of the hosts. */
function needsRecord(head: LastRecord, view: UploadView, { isReleased = false, isForced }: UploadOptions): boolean {
  const { role } = view;
  if (isForced) return true;
  // Every new leader adds a record, so that two copies of a cluster detect each other even if they receive no writes.
  // Only a leader may revoke a release.
  if (role.kind === 'leader' && (head.term < role.term || isReleased !== head.isReleased)) return true;
  // Keys keep expiring after a release. That needs no record, because the successor expires them itself.
  if (head.isReleased) return head.position.revision !== view.revision;
  return view.entries === 'some' || (role.kind === 'leader' && hasPlacementChanged(role, head));
}

type Placement = Pick<Head, 'addresses' | 'hosts'>;

/** Whether the cluster's addresses or hosts have changed since the last record. */
export function hasPlacementChanged(current: Placement, head: Placement): boolean {
  return JSON.stringify([current.addresses, current.hosts]) !== JSON.stringify([head.addresses, head.hosts]);
}
