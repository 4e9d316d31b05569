import { CollectionType, copyViewed, type Item, type ItemSink, noBytes } from '#base';
import { allocateUnfilled, borrowScratch, copyOf, createMeteredItem } from './item-copy.ts';
import { MAX_MEMBER_BYTES } from './member-key.ts';
import { readScore, SCORE_REST_BYTES, scoreOf } from './score-key.ts';
import type { Tree } from './tree.ts';

// Functions that read a tree's selected item. A member too long for its key is stored as a prefix of the value.

/** The size of the length prefix that precedes a long member. */
const LENGTH_BYTES = 4;
const SCORE_BYTES = 8;

/** Reads the selected item from a collection's ordered tree. */
export function readOrderedItem(tree: Tree, type: CollectionType): Item {
  switch (type) {
    case CollectionType.list:
      return createMeteredItem(noBytes, tree.value());
    case CollectionType.sortedSet: {
      const score = scoreOf(tree.head, tree.bytes, tree.keyAt);
      const isLongMember = tree.keyBytes > SCORE_REST_BYTES + MAX_MEMBER_BYTES;
      const member = isLongMember
        ? splitMember(tree.value())[0]
        : copyOf(tree.bytes, tree.keyAt + SCORE_REST_BYTES, tree.valueAt);
      return createMeteredItem(member, noBytes, score);
    }
    default:
      return readMemberItem(tree, type);
  }
}

/** Like `readOrderedItem`, but adds the item to `packer`. */
export function packOrderedItem(tree: Tree, type: CollectionType, packer: ItemSink): void {
  const isSortedSet = type === CollectionType.sortedSet;
  const keyBytes = isSortedSet ? tree.keyBytes - SCORE_REST_BYTES : tree.keyBytes;
  // A long member is stored in front of the value.
  const isLongMember = keyBytes > MAX_MEMBER_BYTES;
  const memberBytes = isLongMember ? tree.firstWordOfValue : keyBytes;
  const valueBytes = tree.wholeValueBytes - (isLongMember ? LENGTH_BYTES + memberBytes : 0);
  const at = packer.add(memberBytes, valueBytes, isSortedSet ? scoreOf(tree.head, tree.bytes, tree.keyAt) : 0);
  const { target } = packer;
  if (isLongMember) tree.copyValue(LENGTH_BYTES, target.bytes, at);
  else if (tree.isLong) tree.copyValue(0, target.bytes, copyViewed(tree, tree.keyAt, target, at, memberBytes));
  // A page stores the value directly after the member.
  else copyViewed(tree, tree.valueAt - memberBytes, target, at, memberBytes + valueBytes);
}

/** Reads the selected item from the tree keyed by member. Pass `knownMember`, if available, to avoid a copy. */
export function readMemberItem(tree: Tree, type: CollectionType, knownMember?: Uint8Array): Item {
  const isLongMember = tree.keyBytes > MAX_MEMBER_BYTES;
  if (type === CollectionType.sortedSet) {
    const score = selectedScoreOf(tree);
    return createMeteredItem(
      knownMember ?? (isLongMember ? splitMember(tree.value())[0] : shortMember(tree)),
      noBytes,
      score,
    );
  }
  if (isLongMember) return createMeteredItem(...splitMember(tree.value()));
  return createMeteredItem(knownMember ?? shortMember(tree), tree.value());
}

/** The score of the selected member, which is at the end of its value. */
export function selectedScoreOf(tree: Tree): number {
  if (tree.keyBytes <= MAX_MEMBER_BYTES) return readScore(tree.bytes, tree.valueAt);
  const value = tree.value(borrowScratch);
  return readScore(value, value.length - SCORE_BYTES);
}

/** Returns the value to store in a tree. A long member is prepended to it. */
export function prependLongMember(member: Uint8Array, value: Uint8Array): Uint8Array {
  if (member.length <= MAX_MEMBER_BYTES) return value;
  const stored = allocateUnfilled(LENGTH_BYTES + member.length + value.length);
  new DataView(stored.buffer, stored.byteOffset).setUint32(0, member.length);
  stored.set(member, LENGTH_BYTES);
  stored.set(value, LENGTH_BYTES + member.length);
  return stored;
}

/** Splits a stored value into its long member and the original value. */
function splitMember(stored: Uint8Array): [member: Uint8Array, value: Uint8Array] {
  const end = LENGTH_BYTES + new DataView(stored.buffer, stored.byteOffset).getUint32(0);
  return [stored.subarray(LENGTH_BYTES, end), stored.subarray(end)];
}

function shortMember(tree: Tree): Uint8Array {
  return copyOf(tree.bytes, tree.keyAt, tree.valueAt);
}
