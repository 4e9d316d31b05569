/**
 * The in-memory store of the cache. Entries have a binary key and value, a revision, an expiry time and flags. The size
 * is limited, and all replicas that apply the same operations have the same state. The store has no clock: `advance`
 * sets the time.
 *
 * ```ts
 * import { Store } from '#store';
 *
 * const store = new Store({ maxBytes: 64 * 2 ** 20 });
 * const key = new TextEncoder().encode('greeting');
 * store.set(key, new TextEncoder().encode('hello'), { revision: 1, expiresAtMs: 5_000 });
 * store.get(key)?.revision; // 1
 * store.advance(5_000); // 1: one entry has expired
 * ```
 *
 * Reading order: `types.ts`, `options.ts`, `keyspace/keyspace.ts` (which connects the parts), then the parts: `records`,
 * `eviction`, `expiry` and `snapshot`. An entry can have a hash, set, sorted set, list or stream instead of a value:
 * `collection/collections.ts`, then `tree.ts`. The directory `large` contains the optimizations for large values.
 */
export { orderingScores } from './collection/score-order.ts';
export { StoreError, type StoreErrorCode } from './errors.ts';
export type { SharedMisses } from './eviction/miss-sample.ts';
export { hasExpired } from './expiry/has-expired.ts';
export type { KeyHash } from './hashing/hash.ts';
export {
  canBeFull,
  ENTRY_OVERHEAD_BYTES,
  type EvictionPolicy,
  type EvictionVersion,
  evictionPolicies,
  type GroupOf,
  isEvictionPolicy,
  latestEvictionVersion,
  type StoreOptions,
} from './options.ts';
export { type SharedRead, SharedReader } from './shared-reader.ts';
export { type SharingMessage, type SharingPort, type SharingStart, StoreSharing } from './sharing/sharing.ts';
export type { FrozenEntries, FrozenEntry } from './snapshot/frozen-entries.ts';
export { Store } from './store.ts';
export type {
  Damage,
  DamageListener,
  Entry,
  EntryCount,
  EntryMeta,
  ScanEntry,
  ScanOptions,
  ScanPage,
  SetMeta,
  SetResult,
  StoredValue,
  StoreRestorer,
  StoreSnapshot,
  StoreStats,
} from './types.ts';
