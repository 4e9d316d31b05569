// The metadata that a node stores with a value. Example: a sets k with a time to live and a tag. b stores the decoded
// value, its deadline on its own clock, and the tag in the fields below.

import type { Version } from './version.ts';

/** Converts values to bytes and back. */
export interface ValueCodec {
  encode(value: unknown): Uint8Array;
  /** Like `encode`, but faster, for the value of a `Stored`, which needs no validation. */
  encodeStored(value: unknown): Uint8Array;
  /**
   * Decodes a value. Throws an `UnreadableValue` if the application's codec fails, or another error if the bytes are
   * malformed.
   */
  decode(bytes: Uint8Array): Measured;
  /** A copy of a value that was stored with `cloneOnGet`. */
  clone(value: unknown): unknown;
}

/** The first byte of a value that has a tag which a node may not know. Such a node treats the value as a miss. */
export const extendedFormat = 2;

/** Thrown if the application's codec or classes cannot decode a value, perhaps written by a node running different code. */
export class UnreadableValue extends Error {}

/** A value as the cache holds it. */
export interface Stored {
  readonly value: unknown;
  /** Whether each `get` must return a copy. */
  readonly cloneOnGet: boolean;
}

export interface Measured extends Stored {
  /** The memory that the value takes, in bytes. At least the length of its encoding. */
  readonly size: number;
}

/** Fields that only some entries have. */
export interface Extra {
  /** The cluster time at which the record was issued, or 0 if that equals the time of its write (`Version.stamp`). */
  readonly dot: number;
  /** How long the value is kept after it expires, to be returned as a stale value. */
  readonly graceMs: number;
  readonly tags: readonly string[];
  /** How long the `getOrSet` callback took to load the value; 0 for a value stored with `set`. */
  readonly fillMs: number;
}

/** Everything that is needed to store an entry. */
export interface Put extends Version, Stored, Extra {
  readonly bytes: number;
  /** Monotonic time at which the value expires. Infinity for never. */
  readonly deadlineMs: number;
  /** Counters only: the stamp at which this process started its part, or 0 if it has none. */
  readonly begun?: number;
}

export type RemoveReason = 'delete' | 'evict' | 'expire';

/** Why an entry was evicted: a limit was reached, or its namespace is not open on this node. */
export type EvictReason = 'maxKeys' | 'maxBytes' | 'close';

/** Returns an entry's size as counted against `maxBytes`: its key, value and tags. */
export function sizeOf(key: string, valueBytes: number, tags: readonly string[]): number {
  let size = key.length + valueBytes;
  for (const tag of tags) size += tag.length;
  return size;
}
