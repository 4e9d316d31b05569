import type { ItemsEvent, ValueEvent } from '@dcache/protocol/commands';

/**
 * What happened to a key. `expire` changes the time to live. `expired` and `evicted` remove an entry without a command.
 * `clear` removes all keys. `replaced` means that a snapshot or an exchange of databases may have changed any key.
 */
export type ChangeKind = 'set' | 'delete' | 'expire' | 'expired' | 'evicted' | 'clear' | 'replaced';

type MoveEvent = 'rename_from' | 'rename_to' | 'move_from' | 'move_to' | 'copy_to';

/**
 * One change of the cache, equal on all replicas. `index` and `place` identify it in the cluster: the index of its log
 * entry plus `indexBase` of the state machine, and its number within this entry.
 */
export interface Change {
  readonly index: number;
  readonly place: number;
  readonly kind: ChangeKind;
  /** Empty if all keys are concerned. Valid until the listener returns; copy it to keep it. */
  readonly key: Uint8Array;
  /** The revision of the write. For an expired or evicted entry, the revision of this entry. */
  readonly revision: number;
  /** The kind of update, with its name in Redis. Undefined if the whole value was written. */
  readonly by?: ValueEvent | 'persist' | MoveEvent | ItemsEvent | undefined;
  /** Whether the write has set a time to live. */
  readonly isTimed?: boolean | undefined;
  /**
   * The database that was cleared or replaced; undefined for all. It is 0 if database 0 was exchanged with another one. The
   * database of a key is in the key.
   */
  readonly database?: number | undefined;
}

/** Whether the change stands for writes that are not reported, as a snapshot does. An exchange of databases is one write. */
export function hidesWrites({ kind, database }: Change): boolean {
  return kind === 'replaced' && database === undefined;
}

export type ChangeListener = (change: Change) => void;
