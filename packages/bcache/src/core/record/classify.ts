// The one rule for whether a record is newer than what a node knows. `LocalStore.factsOf` collects its input.
//
// Example: b gets a value of k from yesterday. If b holds an older value, the record is newer. If b remembers that k
// was deleted today, the record is outdated. If b has forgotten which keys were deleted today, the result is unknown.

/**
 * What tombstones show about a version: nothing later, a later version, or that a later one may have been forgotten.
 */
export type Evidence = 'none' | 'later' | 'forgotten';

/** What a node knows about the key of a record. */
export interface Facts {
  /**
   * The value that the node holds. `older`: an earlier write. `renewed`: the same write, to which the record gives a
   * new TTL. `current`: this record, or a later one.
   */
  readonly held: 'none' | 'older' | 'renewed' | 'current';
  /** The tombstones of the key. They are irrelevant if a value is held. */
  readonly ofKey: Evidence;
  /** The tombstones of the record's tags, prefixes and namespace. */
  readonly ofGroups: Evidence;
  /** The sender had seen every update that this node may have forgotten and that concerns the record. */
  readonly isVouched: boolean;
}

export type Verdict = 'newer' | 'outdated' | 'unknown';

export function classify({ held, ofKey, ofGroups, isVouched }: Facts): Verdict {
  if (held === 'current') return 'outdated';
  // Any deletion of this write would have removed the held value.
  if (held === 'renewed') return 'newer';
  const own = held === 'none' ? ofKey : 'none';
  if (own === 'later' || ofGroups === 'later') return 'outdated';
  if (own === 'forgotten' || ofGroups === 'forgotten') return isVouched ? 'newer' : 'unknown';
  return 'newer';
}

/** Whether a record proves that the known write of its key was overwritten, even if the record itself is not stored. */
export function supersedes({ held, ofKey }: Facts): boolean {
  return held === 'none' ? ofKey !== 'later' : held === 'older';
}
