import { randomInt } from 'node:crypto';
import { type KeyHash, seededHash } from './hashing/hash.ts';
import type { StoreSharing } from './sharing/sharing.ts';

/**
 * Determines which entries are evicted when the store is full.
 * - `s3fifo`: balances a queue of new entries against an LRU queue of accessed entries, as ARC does.
 * - `sieve`: an alias for `s3fifo`.
 * - `fifo`: evicts the oldest entries.
 * - `volatile`: evicts the least recently used entry with a TTL. If there are no such entries, behaves like `none`.
 * - `none`: evicts nothing. A write that does not fit is rejected with `'full'`.
 */
export type EvictionPolicy = 'sieve' | 's3fifo' | 'fifo' | 'volatile' | 'none';

/**
 * Selects the algorithms that implement the policies. Version 1 matches releases up to 0.7.0, version 2 matches
 * releases up to 0.9.0, and version 3 matches 0.10.0. They are kept for replaying old logs.
 */
export type EvictionVersion = 1 | 2 | 3 | 4;
export const latestEvictionVersion: EvictionVersion = 4;

export const evictionPolicies: readonly EvictionPolicy[] = ['sieve', 's3fifo', 'fifo', 'volatile', 'none'];

export function isEvictionPolicy(text: string): text is EvictionPolicy {
  return evictionPolicies.some((policy) => policy === text);
}

/** Whether a policy may reject a write because it cannot evict enough entries. */
export function canBeFull(policy: EvictionPolicy): boolean {
  return policy === 'none' || policy === 'volatile';
}

export interface StoreOptions {
  /**
   * Maximum logical size of all entries: key + value + `ENTRY_OVERHEAD_BYTES` each. This is replicated state: all
   * replicas start with the same value, and call `setMaxBytes` at the same position of the log. Default 1 GiB.
   */
  readonly maxBytes?: number;
  /** Replicated state, like `maxBytes`. Default `'sieve'`. */
  readonly eviction?: EvictionPolicy;
  /** Must be the same on all replicas. Not saved in snapshots. Default 4. */
  readonly evictionVersion?: EvictionVersion;
  /** Maximum size of a key, 0 to 65,536 bytes. Must be equal on all replicas. Default 65,536. */
  readonly maxKeyBytes?: number;
  /** Maximum size of a value, 0 to 2^31-1 bytes. Must be equal on all replicas. Default 512 MiB. */
  readonly maxValueBytes?: number;
  /**
   * Seed of the key hash, which prevents deliberate collisions. Stores with the same seed scan in the same order.
   * Default: random.
   */
  readonly seed?: number;
  /** Overrides the key hash, for testing collisions. Must return an integer from 0 to 2^32-1. */
  readonly hash?: KeyHash;
  /**
   * Assigns keys to groups, for `countOf`, `deleteGroup` and `exchange`. Must be the same on all replicas. By default,
   * there is a single group.
   */
  readonly groupOf?: GroupOf;
  /**
   * The size of a memory segment, from 4 KiB to 64 MiB. A record larger than a quarter of this gets a dedicated buffer.
   * Not replicated. Default 1 MiB.
   */
  readonly segmentBytes?: number;
  /** Lets other threads read the store, at a cost of about 45 bytes per entry. Cannot be combined with `hash`. */
  readonly sharing?: StoreSharing | undefined;
}

/** Returns the group, from 0 to 16, of the key that starts at offset `at`. */
export type GroupOf = (bytes: Uint8Array, at: number, keyBytes: number) => number;

/** Replicated settings. They must be equal on all replicas, so snapshots contain them. */
export interface Settings {
  maxBytes: number;
  eviction: EvictionPolicy;
  readonly maxKeyBytes: number;
  readonly maxValueBytes: number;
}

/** Settings that snapshots do not contain. All except `groupOf` can differ between replicas. */
export interface LocalSettings {
  readonly hash: KeyHash;
  readonly groupOf: GroupOf;
  readonly seed: number;
  readonly segmentBytes: number;
  /** Undefined if only this thread reads the store. */
  readonly sharing: StoreSharing | undefined;
}

export type ResolvedOptions = Readonly<Settings> & LocalSettings;

/**
 * The logical overhead per entry, in addition to its key and value. It approximates the entry's table slot, queue links
 * and record header, so that `maxBytes` is accurate even for small values.
 */
export const ENTRY_OVERHEAD_BYTES = 40;

export const MAX_KEY_BYTES = 65_536;
export const MAX_VALUE_BYTES: number = 2 ** 31 - 1;

/**
 * Validates the options and applies defaults. Throws a `TypeError` that names the invalid option, its value and the
 * allowed values.
 */
export function resolveOptions(options: StoreOptions): ResolvedOptions {
  const eviction = options.eviction ?? 'sieve';
  if (!isEvictionPolicy(eviction))
    throw new TypeError(`eviction must be one of ${evictionPolicies.join(', ')}, got ${String(eviction)}`);
  const { sharing } = options;
  if (sharing && options.hash)
    throw new TypeError(
      'hash cannot be combined with sharing, because readers derive their hash function from the seed',
    );
  const seed = checkInteger(
    'seed',
    options.seed ?? randomInt(2 ** 48 - 1),
    Number.MIN_SAFE_INTEGER,
    Number.MAX_SAFE_INTEGER,
  );
  return {
    maxBytes: checkInteger('maxBytes', options.maxBytes ?? 2 ** 30, 0, Number.MAX_SAFE_INTEGER),
    eviction,
    maxKeyBytes: checkInteger('maxKeyBytes', options.maxKeyBytes ?? MAX_KEY_BYTES, 0, MAX_KEY_BYTES),
    maxValueBytes: checkInteger('maxValueBytes', options.maxValueBytes ?? 512 * 2 ** 20, 0, MAX_VALUE_BYTES),
    seed,
    hash: options.hash ?? seededHash(seed),
    groupOf: options.groupOf ?? (() => 0),
    segmentBytes: checkInteger('segmentBytes', options.segmentBytes ?? 2 ** 20, 4096, 64 * 2 ** 20),
    sharing,
  };
}

/** Returns `value` if it is an integer in the range. Throws a `TypeError` otherwise. */
export function checkInteger(name: string, value: number, min: number, max: number): number {
  if (!Number.isSafeInteger(value) || value < min || value > max)
    throw new TypeError(`${name} must be an integer from ${min} to ${max}, got ${String(value)}`);
  return value;
}
