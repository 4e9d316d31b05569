// Decides whether an incoming record is newer than a node's own data. `LocalStore.factsOf` collects its input.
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
   * How the node's stored value relates to the record. `older` is an earlier write, `renewed` is the same write before
   * the record gave it a new TTL, and `current` is this record or a later one.
   */
  readonly held: 'none' | 'older' | 'renewed' | 'current';
  /** What the key's own tombstones show. Ignored if the node holds a value. */
  readonly ofKey: Evidence;
  /** What the tombstones for the record's tags, prefixes and namespace show. */
  readonly ofGroups: Evidence;
  /** Whether the sender had seen every relevant update that this node may have forgotten. */
  readonly isVouched: boolean;
}

/** A verdict is `unknown` if the node has dropped tombstones that might have superseded the record. */
export type Verdict = 'newer' | 'outdated' | 'unknown';

export function classify({ held, ofKey, ofGroups, isVouched }: Facts): Verdict {
  if (held === 'current') return 'outdated';
  // Any deletion of this write would have removed the held value.
  if (held === 'renewed') return 'newer';
  const keyEvidence = held === 'none' ? ofKey : 'none';
  if (keyEvidence === 'later' || ofGroups === 'later') return 'outdated';
  if (keyEvidence === 'forgotten' || ofGroups === 'forgotten') return isVouched ? 'newer' : 'unknown';
  return 'newer';
}

/** Whether a record proves that the known write of its key was overwritten, even if the record itself is not stored. */
export function supersedes({ held, ofKey }: Facts): boolean {
  return held === 'none' ? ofKey !== 'later' : held === 'older';
}
