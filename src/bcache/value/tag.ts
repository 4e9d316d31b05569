/**
 * The first byte of each encoded value. The comment on a tag describes what follows that byte. Append only: these
 * numbers are part of the wire format.
 */
export const Tag = {
  undefined: 0,
  null: 1,
  true: 2,
  false: 3,
  /** varint */
  positive: 4,
  /** varint of `-1 - n` */
  negative: 5,
  float: 6,
  /** varint length, magnitude big-endian */
  bigPositive: 7,
  bigNegative: 8,
  /** varint count of characters, one byte each */
  latin1: 9,
  /** varint length in bytes, UTF-8 */
  utf8: 10,
  /** varint length in bytes, UTF-16LE: text with a lone surrogate */
  utf16: 11,
  /** varint length, elements; a hole is the tag `hole` */
  array: 12,
  hole: 13,
  /** varint count, (text, value)*; a padded count marks an object without a prototype */
  object: 14,
  map: 15,
  set: 16,
  /** f64 milliseconds */
  date: 17,
  /** source, flags */
  regexp: 18,
  /** varint length, bytes */
  arrayBuffer: 19,
  /** u8 kind (`viewKinds`), varint length in bytes, bytes; `ValueWriter.bytes` marks a Buffer */
  view: 20,
  /** name, message, stack (text or undefined), has cause, [cause] */
  error: 21,
  /** a primitive in an object: Number, String, Boolean, BigInt */
  boxed: 22,
  /** varint: the n-th object of this value, counted in the order in which they begin */
  reference: 23,
  // The following tags require `extendedFormat`.
  /** the name of a class (`classes.ts`), its data; references within the data count from its start */
  instance: 24,
  /** like `error`, then varint count, (text, is enumerable, value)* */
  errorWithFields: 25,
} as const;

/** Whether the varint that ends before `end` is padded (`ValueWriter.padVarint`). A tag must precede the varint. */
export function isPadded(bytes: Uint8Array, end: number): boolean {
  return bytes[end - 1] === 0 && bytes[end - 2]! >= 0x80;
}

/** Typed arrays by number. Append only. */
export const viewKinds: readonly ViewConstructor[] = [
  Uint8Array,
  Int8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
  DataView,
  Float16Array,
];
/** This and all later kinds require `extendedFormat`. */
export const firstExtendedView = 12;

export interface ViewConstructor {
  readonly name: string;
  readonly prototype: object;
  new (buffer: ArrayBuffer, byteOffset?: number, length?: number): ArrayBufferView;
}

/** The format version, written as one byte before the value, unless that needs `extendedFormat`. */
export const formatVersion = 1;
/** Values nested deeper than this are rejected by both the encoder and the decoder. */
export const maxDepth = 500;
