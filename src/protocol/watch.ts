import { DcacheError } from './errors.ts';
import { checkKey, type Limits, maxManyKeys } from './limits.ts';

/**
 * The kind of a change. `clear` affects all keys. `touch` changes the time to live. `expired` and `evicted` are
 * removals by the cache itself.
 */
export type WatchedKind = 'set' | 'delete' | 'touch' | 'expired' | 'evicted' | 'clear';

/** A change, as reported to a watch. */
export interface WatchedChange {
  readonly kind: WatchedKind;
  /** Empty for `clear`. */
  readonly key: Uint8Array;
  /**
   * The write's revision, or the entry's last revision if it expired or was evicted. If this is lower than the revision
   * of a value that you have read, the change predates that value.
   */
  readonly revision: number;
  /** An opaque token for the point after this change. A watch can resume from it on any node. */
  readonly position: string;
}

/** A batch of changes delivered to a watch. */
export interface WatchUpdate {
  readonly changes: readonly WatchedChange[];
  /** The position after these changes and any skipped changes to unwatched keys. */
  readonly position: string;
  /** Whether changes before `position` are missing, so that the client must read its keys again. */
  readonly hasGap: boolean;
}

/** The watched keys: a list, or all keys with a prefix. */
export type WatchFilter = { readonly prefix: Uint8Array } | { readonly keys: readonly Uint8Array[] };

/** Builds a filter from either a prefix or keys. Throws a `DcacheError` for both, or for invalid or too many keys. */
export function watchFilter(prefix: Uint8Array, keys: readonly Uint8Array[], limits: Limits): WatchFilter {
  if (keys.length > 0 && prefix.length > 0)
    throw new DcacheError('bad-argument', 'a watch must have either a prefix or keys, not both');
  if (keys.length > maxManyKeys)
    throw new DcacheError(
      'bad-argument',
      `a watch must have at most ${maxManyKeys} keys, got ${keys.length}; watch a prefix instead`,
    );
  for (const key of keys) checkKey(key, limits);
  if (prefix.length > 0) checkKey(prefix, limits);
  return keys.length > 0 ? { keys } : { prefix };
}
