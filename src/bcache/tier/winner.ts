import { type Change, ChangeKind } from '../core/record/change.ts';
import { clockErrorMs, msOf } from '../core/record/cluster-time.ts';
import { decodeCounterTags, isCounter } from '../core/record/counter.ts';
import { compareVersions } from '../core/record/version.ts';

/** What a node needs to know to merge a record with the one in the store. */
export interface MergeContext {
  /** The cluster time, in milliseconds since 1970. */
  readonly nowMs: number;
  /** Merges a counter with another record of its key. Returns the counter itself if the other record has no effect. */
  readonly join: (counter: Change, other: Change) => Change;
}

/** Whether a record has the parts of a counter, and is not the deletion that stands in for a lost counter. */
export function holdsCounter({ kind, tags }: Change): boolean {
  return kind === ChangeKind.set && isCounter(tags);
}

/**
 * Returns the record that the store should hold after `change` has arrived: `stored` itself if nothing needs to be
 * written. Like the merge between nodes, it gives the same result in any order.
 */
export function winnerOf(change: Change, stored: Change | undefined, { nowMs, join }: MergeContext): Change {
  if (stored === undefined) return change;
  // Only a wrong clock can have written a record from the future, which must not block its key.
  const isFromFuture = msOf(stored.stamp) > nowMs + clockErrorMs;
  if (isFromFuture && !(holdsCounter(change) && stored.kind === ChangeKind.set)) return change;
  const order = compareVersions(change, stored);
  // A deletion with the version of a value only stands in for that value.
  const newer =
    order > 0 || (order === 0 && change.kind === ChangeKind.set && stored.kind !== ChangeKind.set) ? change : stored;
  const [counter, other] = holdsCounter(change) ? [change, stored] : [stored, change];
  if (!holdsCounter(counter) || (counter === stored && order >= 0)) return newer;
  const joined = join(counter, other);
  if (joined === counter) return newer;
  // All parts have expired, or they began before a concurrent deletion.
  if (decodeCounterTags(joined.tags).parts.size === 0) return other.kind === ChangeKind.delete ? other : newer;
  const hasNews = !holdsCounter(stored) || new Set(joined.tags).symmetricDifference(new Set(stored.tags)).size > 0;
  return hasNews ? joined : stored;
}
