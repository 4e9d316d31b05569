import type { ItemsEvent, ValueEvent } from '#protocol/commands';

/**
 * What happened to a key. `expire` changes the time to live. `expired` and `evicted` remove an entry without a command.
 * `clear` removes all keys. `replaced` means that a snapshot or a database swap may have changed any key.
 */
export type ChangeKind = 'set' | 'delete' | 'expire' | 'expired' | 'evicted' | 'clear' | 'replaced';

type MoveEvent = 'rename_from' | 'rename_to' | 'move_from' | 'move_to' | 'copy_to';

/**
 * One change to the cache, identical on all replicas. It is identified by `index` (its log index plus the state
 * machine's `indexBase`) and `place` (its position within that log entry).
 */
export interface Change {
  readonly index: number;
  readonly place: number;
  readonly kind: ChangeKind;
  /** Empty if the change affects all keys. Valid until the listener returns; copy it to keep it. */
  readonly key: Uint8Array;
  /** The write's revision, or the entry's last revision if it expired or was evicted. */
  readonly revision: number;
  /** The Redis event name of the update, or `quiet` for no event. Undefined if the whole value was written. */
  readonly by?: ValueEvent | 'persist' | MoveEvent | ItemsEvent | undefined;
  /** Whether the write set a TTL. */
  readonly isTimed?: boolean | undefined;
  /**
   * The database that was cleared or replaced, or undefined for all databases. A swap involving database 0 reports 0.
   * For single-key changes, the database is encoded in `key`.
   */
  readonly database?: number | undefined;
}

/** Whether the change covers unreported writes, as a snapshot does. A database swap counts as one reported write. */
export function hidesWrites({ kind, database }: Change): boolean {
  return kind === 'replaced' && database === undefined;
}

export type ChangeListener = (change: Change) => void;
