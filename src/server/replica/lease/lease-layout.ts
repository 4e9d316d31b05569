/* The layout of the shared memory that holds a node's read lease. Times are milliseconds on the node's clock. */

import { SharedNumbers } from './shared-numbers.ts';

/** Indexes of the shared times. */
export const TimeIndex = {
  /** When the lease expires, on the monotonic clock and on the wall clock. */
  until: 0,
  untilWall: 1,
  /** The time after which a read requests a lease renewal. */
  renew: 2,
  /** The latest timestamp, in log time, of the entries that `LeaseTable` has decoded. It skips very large entries. */
  stamp: 3,
} as const;

/** The number of counters that keys are hashed to. Each counts the unapplied entries that change one of its keys. */
const keyCounterCount = 16_384;

/** Indexes of the counters of unapplied entries. They follow the counters for the key groups. */
export const CounterIndex: { readonly blocking: number; readonly all: number } = {
  /**
   * Counts the reasons why no key may be read: each entry that can change any key, a closed lease, and a suspension.
   */
  blocking: keyCounterCount,
  /** Counts all unapplied entries. */
  all: keyCounterCount + 1,
};

/** The memory begins with the four 64-bit times. The 32-bit counters follow. */
const timesBytes = 32;

export function newLeaseMemory(): SharedArrayBuffer {
  return new SharedArrayBuffer(timesBytes + 4 * (keyCounterCount + 2));
}

export function timesIn(memory: SharedArrayBuffer): SharedNumbers {
  return new SharedNumbers(memory, timesBytes / 8);
}

export function countsIn(memory: SharedArrayBuffer): Int32Array {
  return new Int32Array(memory, timesBytes);
}

/** Hashes a key to its counter with FNV-1a. No seed is needed, because a collision only sends a read to the leader. */
export function counterOf(key: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key[i]!, 0x01000193);
  return (hash ^ (hash >>> 15)) & (keyCounterCount - 1);
}
