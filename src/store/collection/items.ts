import type { CollectionDraft, Item, Ranks } from '#base';

/** A collection's items, either packed or in trees. The methods match `CollectionDraft`. */
export interface Items
  extends Omit<
    CollectionDraft,
    'at' | 'keep' | 'draft' | 'become' | 'expiring' | 'hidden' | 'firstExpiryMs' | 'expiryOf' | 'asOf' | 'expire'
  > {
  /** As in `Collection`, but `count` is at least 1, and there is an item at `rank`. */
  range(rank: number, count: number, step?: 1 | -1): Item[];
  /** Calls `visit` with each item in order. */
  each(visit: (item: Item) => void): void;
}

/** Removes the items at `ranks`, which must be in ascending order. Calls `visit` with each item before removing it. */
export function removeOneByOne(
  items: Pick<Items, 'range' | 'removeAt'>,
  ranks: Ranks,
  visit?: (item: Item) => void,
): void {
  // Each removal shifts the later ranks down by one.
  for (let i = 0; i < ranks.length; i++) {
    visit?.(items.range(ranks[i]! - i, 1)[0]!);
    items.removeAt(ranks[i]! - i, 1);
  }
}
