import { CollectionType, collectionFlags, collectionTypeOf } from '#base';
import { treeBytesAt } from './collection-header.ts';
import { floatAt } from './score-key.ts';
import { wordAt } from './words.ts';

/*
 * Layout of a collection entry's value. A hash with expiring fields has a second part: a sorted set of those fields,
 * scored by expiry time.
 *
 *   value  part | [part | bytes of the second part:u32 | earliest time:f64]
 *   part   the packed items, or a `CollectionHeader` if they are in trees
 */

// Entry flag bits. Part of the format.
const IN_TREES = 0x1000;
const HAS_TIMES = 0x2000;
const TIMES_IN_TREES = 0x4000;

/** The size of the trailer after the second part: that part's length and the earliest expiry time. */
export const TAIL_BYTES = 12;
const TIME_BYTES = 8;

/** The location of the items or the expiry times within an entry's value. */
export interface Part {
  readonly type: CollectionType;
  readonly isInTrees: boolean;
  readonly at: number;
  readonly end: number;
}

/** An encoded part, ready to be written into an entry's value. */
export interface EncodedPart {
  readonly bytes: Uint8Array;
  readonly isInTrees: boolean;
}

export interface EncodedValue {
  readonly value: Uint8Array;
  readonly flags: number;
}

/** Whether an entry with these flags has any trees. */
export function hasTrees(flags: number): boolean {
  return (flags & (IN_TREES | TIMES_IN_TREES)) !== 0 && collectionTypeOf(flags) !== undefined;
}

/** Whether the items of a collection are in trees. */
export function hasItemTrees(flags: number): boolean {
  return (flags & IN_TREES) !== 0 && collectionTypeOf(flags) !== undefined;
}

/** Whether the flags describe a hash with expiring fields. */
export function hasFieldExpiry(flags: number): boolean {
  return (flags & HAS_TIMES) !== 0 && collectionTypeOf(flags) === CollectionType.hash;
}

/** The earliest expiry time of a field in the value that ends at `end`, or Infinity. */
export function firstFieldExpiryMs(flags: number, bytes: Uint8Array, end: number): number {
  return hasFieldExpiry(flags) ? floatAt(bytes, end - TIME_BYTES) : Number.POSITIVE_INFINITY;
}

/** Locates the parts of the collection value that spans `at` to `end`. */
export function partsOf(
  flags: number,
  bytes: Uint8Array,
  at: number,
  end: number,
): readonly [items: Part, times?: Part] {
  const type = collectionTypeOf(flags)!;
  const isInTrees = (flags & IN_TREES) !== 0;
  if (!hasFieldExpiry(flags)) return [{ type, isInTrees, at, end }];
  const tailAt = end - TAIL_BYTES;
  const timesAt = tailAt - wordAt(bytes, tailAt);
  return [
    { type, isInTrees, at, end: timesAt },
    { type: CollectionType.sortedSet, isInTrees: (flags & TIMES_IN_TREES) !== 0, at: timesAt, end: tailAt },
  ];
}

/** Returns the logical size of an entry's value, including any items stored in trees. */
export function logicalBytes(flags: number, bytes: Uint8Array, valueAt: number, valueBytes: number): number {
  if (!hasTrees(flags)) return valueBytes;
  if (!hasFieldExpiry(flags)) return valueBytes + treeBytesAt(bytes, valueAt);
  let sum = valueBytes;
  for (const part of partsOf(flags, bytes, valueAt, valueAt + valueBytes))
    if (part?.isInTrees) sum += treeBytesAt(bytes, part.at);
  return sum;
}

/** Returns the value and flags for a collection without field expiry times. */
export function valueOfItems(type: CollectionType, { bytes, isInTrees }: EncodedPart): EncodedValue {
  return { value: bytes, flags: collectionFlags(type) | (isInTrees ? IN_TREES : 0) };
}

/** Appends the field expiry times to a hash's encoded value. `firstMs` is the earliest of them. */
export function withFieldExpiry(items: EncodedValue, { bytes, isInTrees }: EncodedPart, firstMs: number): EncodedValue {
  const tailAt = items.value.length + bytes.length;
  const value = new Uint8Array(tailAt + TAIL_BYTES);
  value.set(items.value);
  value.set(bytes, items.value.length);
  const view = new DataView(value.buffer);
  view.setUint32(tailAt, bytes.length);
  view.setFloat64(value.length - TIME_BYTES, firstMs);
  return { value, flags: items.flags | HAS_TIMES | (isInTrees ? TIMES_IN_TREES : 0) };
}
