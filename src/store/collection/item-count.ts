import { CollectionType, type Item } from '#base';
import { type CollectionHeader, itemSize } from './collection-header.ts';
import { ItemDigest } from './item-digest.ts';
import { MAX_MEMBER_BYTES } from './member-key.ts';
import { SCORE_REST_BYTES, scoreOf } from './score-key.ts';
import { readOrderedItem } from './selected-item.ts';
import type { Tree } from './tree.ts';

// Updates a collection's header as items are added or removed. List elements also need `ItemDigest.updateLink`.

/** Shared by all collections, because it holds only scratch memory. */
export const itemDigest: ItemDigest = new ItemDigest();

/** Adds (`sign` 1) or removes (`sign` -1) an item of a hash, set, sorted set or stream. */
export function accountForItem(header: CollectionHeader, type: CollectionType, item: Item, sign: 1 | -1): void {
  itemDigest.updateItem(header.digest, type, item, sign);
  accountForSize(header, type, item.member.length, item.value.length, sign);
}

/** Like `accountForItem`, for the item at the cursor of `tree`. Short items are read in place, without a copy. */
export function accountForSelected(header: CollectionHeader, type: CollectionType, tree: Tree, sign: 1 | -1): void {
  const { bytes, keyAt, keyBytes, valueBytes } = tree;
  const isSorted = type === CollectionType.sortedSet;
  const memberBytes = isSorted ? keyBytes - SCORE_REST_BYTES : keyBytes;
  if (tree.isLong || memberBytes > MAX_MEMBER_BYTES)
    return accountForItem(header, type, readOrderedItem(tree, type), sign);
  if (isSorted) {
    const score = scoreOf(tree.head, bytes, keyAt);
    itemDigest.updateScoredItem(header.digest, bytes, keyAt + SCORE_REST_BYTES, memberBytes, score, sign);
  } else itemDigest.updateItemAt(header.digest, tree.view, keyAt, keyBytes + valueBytes, keyBytes, sign);
  accountForSize(header, type, memberBytes, valueBytes, sign);
}

/** Adds or subtracts one item in the header's count and logical size. Does not change the digest. */
export function accountForSize(
  header: CollectionHeader,
  type: CollectionType,
  memberBytes: number,
  valueBytes: number,
  sign: 1 | -1,
): void {
  header.count += sign;
  header.bytes += sign * itemSize(type, memberBytes, valueBytes);
}
