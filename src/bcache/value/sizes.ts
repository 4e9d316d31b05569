import { maxFastProperties } from './build.ts';

/** Object sizes on a 64-bit V8 heap, in bytes. `heap.long.test.ts` compares the result with the measured heap. */
export const heap = {
  pointer: 8,
  /** A number that is not a small integer, or the header of a string or BigInt. */
  box: 16,
  object: 24,
  array: 48,
  date: 112,
  /** The headers of a hash table and of its owner. */
  table: 80,
  dictionarySlot: 24,
  mapSlot: 28,
  setSlot: 20,
  /** A hidden class with its descriptor and transition. */
  shape: 150,
  /** A typed array, its ArrayBuffer and their bookkeeping. */
  view: 200,
  closure: 120,
  regexp: 200,
  error: 300,
  /** The least for an instance of a registered class, such as a Temporal value with its native part. */
  instance: 200,
} as const;

/** V8 stores smaller integers in the pointer itself. */
export const smallIntegerLimit: number = 2 ** 31;
/** The part of a value's memory that is already covered by the per-key overhead documented in the manual. */
const allowanceBytes = 64;
const dictionarySlotsPerKey = 1.5;
/** Entry sizes are stored in 32 bits. */
const maxBytes = 2 ** 31;

/** The size of a value as counted against `maxBytes`. */
export function valueBytes(encodedBytes: number, heapBytes: number): number {
  return Math.min(maxBytes, Math.max(encodedBytes, heapBytes - allowanceBytes));
}

/** The size of an object without its names and values. V8 stores integer keys separately. */
export function objectBytes(nameCount: number, indexCount: number, isBare: boolean): number {
  const names = nameCount > maxFastProperties ? dictionaryBytes(nameCount) : nameCount * heap.pointer;
  // An object without a prototype keeps its properties beyond the first four in a separate array.
  return heap.object + (isBare ? heap.pointer * 3 : 0) + names + (indexCount > 0 ? dictionaryBytes(indexCount) : 0);
}

/** The size of a Latin-1 string. V8 shares the empty string and single characters. */
export function latin1Bytes(length: number): number {
  return length < 2 ? 0 : boxedBytes(length);
}

/** The size of a string or BigInt, whose content is padded to a multiple of 8 bytes. */
export function boxedBytes(contentBytes: number): number {
  return heap.box + ((contentBytes + 7) & ~7);
}

/** Estimates the size of a hash table, whose capacity is rounded up to a power of two. */
export function hashTableBytes(minSlots: number, slotBytes: number): number {
  return heap.table + slotBytes * (1 << (32 - Math.clz32(Math.max(4, minSlots) - 1)));
}

function dictionaryBytes(count: number): number {
  return hashTableBytes(dictionarySlotsPerKey * count, heap.dictionarySlot);
}
