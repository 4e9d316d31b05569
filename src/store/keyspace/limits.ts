import { collectionTypeOf } from '#base';
import { createEviction } from '../eviction/eviction-versions.ts';
import { fingerprintOf } from '../eviction/ghosts.ts';
import { hasExpired } from '../expiry/has-expired.ts';
import { canBeFull, ENTRY_OVERHEAD_BYTES, type EvictionPolicy, type EvictionVersion } from '../options.ts';
import { Queue } from '../records/entries.ts';
import { patchedLength, WHOLE_VALUE } from '../records/record.ts';
import type { SetResult } from '../types.ts';
import type { Keyspace } from './keyspace.ts';
import { decaySmallQueue, resizeSmallQueue } from './small-queue.ts';

// Operations that enforce the memory limit and expiry times.

/** Number of additional entries that a write evicts while the store exceeds a lowered limit. */
const TRIM_STEP = 16;
/** The maximum number of remembered evicted keys (ghosts), relative to the number of entries. */
const GHOSTS_PER_ENTRY = 0.9;

/**
 * Writes an entry, evicting others until it fits. If `at` is given, the key must exist, and `value` is written into its
 * value at that offset. A write that has already expired only removes the old entry.
 *
 * An entry ID of 0 means that the key has no entry.
 */
export function set(
  keyspace: Keyspace,
  key: Uint8Array,
  value: Uint8Array,
  revision: number,
  expiresAtMs: number,
  flags: number,
  at: number = WHOLE_VALUE,
): SetResult {
  const { maxBytes, maxKeyBytes, maxValueBytes, eviction } = keyspace.settings;
  const valueBytes = at === WHOLE_VALUE ? value.length : patchedLength(valueBytesOf(keyspace, key), value, at);
  const size = key.length + valueBytes + ENTRY_OVERHEAD_BYTES;
  if (key.length > maxKeyBytes || valueBytes > maxValueBytes || size > maxBytes) return 'too-large';
  const hash = keyspace.hashOfKey(key);
  let id = keyspace.findOrExpire(key, hash);
  if (hasExpired(expiresAtMs, keyspace.nowMs)) {
    if (id !== 0) keyspace.remove(id, hash);
  } else {
    const oldSize = id === 0 ? 0 : keyspace.sizeOf(id);
    if (canBeFull(eviction) && keyspace.unevictableBytes - unevictableSizeOf(keyspace, id) + size > maxBytes)
      return 'full';
    if (eviction !== 'none') {
      if (id !== 0) keyspace.touch(id);
      // A store can exceed a lowered limit for a while. A write must not increase the size further.
      const ceiling = Math.max(maxBytes, keyspace.liveBytes);
      while (keyspace.liveBytes - (id === 0 ? 0 : oldSize) + size > ceiling) {
        const victim = keyspace.eviction.selectVictim();
        // If the entry being patched is evicted, its whole value must be inserted again.
        if (victim === id && at !== WHOLE_VALUE) value = patchedCopy(keyspace, id, value, at);
        evict(keyspace, victim);
        if (victim === id) id = 0;
      }
    }
    if (id !== 0) keyspace.replace(id, hash, key, value, revision, expiresAtMs, flags, at);
    else keyspace.insert(hash, key, value, revision, expiresAtMs, flags, admit(keyspace, key, hash, expiresAtMs));
    evictExcess(keyspace, TRIM_STEP);
  }
  keyspace.compactor.run();
  return 'stored';
}

/** Returns the length of an existing key's value. */
function valueBytesOf(keyspace: Keyspace, key: Uint8Array): number {
  keyspace.read(keyspace.find(key));
  return keyspace.record.valueBytes;
}

/** Returns a copy of an entry's value, with `bytes` written at offset `at`. */
function patchedCopy(keyspace: Keyspace, id: number, bytes: Uint8Array, at: number): Uint8Array {
  const source = keyspace.read(id);
  const { valueAt, valueBytes, end } = keyspace.record;
  const value = new Uint8Array(patchedLength(valueBytes, bytes, at));
  value.set(source.subarray(valueAt, end));
  value.set(bytes, at);
  return value;
}

/** See `Store.makeRoom`: evicts entries until `growth` more bytes fit. */
export function makeRoom(keyspace: Keyspace, growth: number): SetResult {
  const { maxBytes } = keyspace.settings;
  if (growth > maxBytes) return 'too-large';
  if (keyspace.unevictableBytes + growth > maxBytes) return 'full';
  // The store may already exceed a lowered limit. In that case, only prevent it from growing further.
  const ceiling = Math.max(maxBytes, keyspace.liveBytes);
  while (keyspace.liveBytes + growth > ceiling) evict(keyspace);
  evictExcess(keyspace, TRIM_STEP);
  return 'stored';
}

/** Returns an entry's contribution to `Keyspace.unevictableBytes`, or 0 if `id` is 0. */
export function unevictableSizeOf(keyspace: Keyspace, id: number): number {
  const { eviction } = keyspace.settings;
  const isUnevictable =
    id !== 0 && (eviction === 'none' || (eviction === 'volatile' && keyspace.expiresAtMs(id) === 0));
  return isUnevictable ? keyspace.sizeOf(id) : 0;
}

/** Switches the eviction policy, leaving all entries in their queues. See `Store.setEviction`. */
export function setEviction(keyspace: Keyspace, policy: EvictionPolicy): void {
  if (policy === keyspace.settings.eviction) return;
  keyspace.settings.eviction = policy;
  keyspace.eviction = createEviction(policy, keyspace.evictionVersion, keyspace, keyspace.eviction);
}

/**
 * See `Store.setEvictionVersion`. Preserves the position of SIEVE's search (its hand), because a restore sets the
 * version after it has loaded that position.
 */
export function setEvictionVersion(keyspace: Keyspace, version: EvictionVersion): void {
  const previousPolicy = keyspace.eviction;
  keyspace.evictionVersion = version;
  keyspace.eviction = createEviction(keyspace.settings.eviction, version, keyspace, previousPolicy);
  keyspace.eviction.hand = previousPolicy.hand;
}

/**
 * Advances log time and removes up to `budget` expired entries, whose number it returns. Any remaining budget is spent
 * on evictions if the store exceeds a lowered limit. See `Store.advance`.
 */
export function advance(keyspace: Keyspace, nowMs: number, budget: number): number {
  keyspace.nowMs = Math.max(keyspace.nowMs, nowMs);
  // The index has a listener only while other threads read from this keyspace.
  if (keyspace.index?.listener) keyspace.local.sharing!.nowMs = keyspace.nowMs;
  let count = 0;
  for (; count < budget && keyspace.expiry.firstMs <= keyspace.nowMs; count++) {
    const id = keyspace.expiry.first;
    keyspace.onGone?.('expired', keyspace.keyView(id), keyspace.entries.revision(id));
    keyspace.remove(id, keyspace.hashOf(id));
  }
  keyspace.expirations += count;
  evictExcess(keyspace, budget - count);
  keyspace.compactor.run();
  return count;
}

/** Changes the memory limit, and evicts up to `budget` entries to meet it. Returns the number evicted. */
export function setMaxBytes(keyspace: Keyspace, maxBytes: number, budget: number): number {
  keyspace.settings.maxBytes = maxBytes;
  // An adjustment of 0 clamps the small queue's size to the range that the new limit allows.
  resizeSmallQueue(keyspace, 0);
  const count = evictExcess(keyspace, budget);
  keyspace.compactor.run();
  return count;
}

/** Evicts at most `budget` entries, until the store is within a lowered limit. Returns their number. */
function evictExcess(keyspace: Keyspace, budget: number): number {
  let count = 0;
  for (; count < budget && keyspace.liveBytes > keyspace.settings.maxBytes; count++) {
    if (keyspace.unevictableBytes === keyspace.liveBytes) break;
    evict(keyspace);
  }
  return count;
}

/** Evicts an entry, by default the policy's choice, and records the eviction for the policy and the statistics. */
function evict(keyspace: Keyspace, id: number = keyspace.eviction.selectVictim()): void {
  const bytes = keyspace.sizeOf(id);
  const key = keyspace.keyView(id);
  // `keyView` has loaded the entry into `keyspace.record`.
  const isLostCollection = collectionTypeOf(keyspace.record.flags) !== undefined && keyspace.expiresAtMs(id) === 0;
  if (isLostCollection) keyspace.lostCollections++;
  keyspace.onGone?.('evicted', key, keyspace.entries.revision(id), isLostCollection);
  const hash = keyspace.hashOf(id);
  const queue = keyspace.entries.queue(id);
  if (keyspace.eviction.hasGhosts && queue === Queue.small) {
    // Copy the key out of a resizable buffer, because a single call with such a buffer would slow down the hash
    // function for all callers.
    const isResizable = keyspace.arena.isDedicated(keyspace.entries.segment(id));
    const view = isResizable ? new DataView(key.slice().buffer) : keyspace.arena.views[keyspace.entries.segment(id)]!;
    const fingerprint = fingerprintOf(view, isResizable ? 0 : keyspace.record.keyAt, key.length);
    // Subtract 1 for the victim, which has not been removed yet.
    keyspace.ghosts.push(fingerprint, Math.floor((keyspace.entries.count - 1) * GHOSTS_PER_ENTRY));
  }
  decaySmallQueue(keyspace, bytes);
  keyspace.periods.noteEviction(id, bytes, keyspace.maxBytes - keyspace.unevictableBytes);
  keyspace.remove(id, hash);
  keyspace.evictions++;
  if (!keyspace.eviction.hasGhosts) return;
  keyspace.history.add(hash, bytes, queue);
  // Readers in other threads stamp their misses with these clocks.
  if (keyspace.index?.listener) keyspace.local.sharing!.setClocks(keyspace.history);
}

/**
 * Chooses the queue for a new entry. Call it once per new entry, because it also updates the eviction history and
 * consumes the key's ghost. A recently evicted key starts in the main queue, and other keys in the small queue. Under
 * `volatile`, the small queue holds the entries without an expiry time instead.
 */
export function admit(keyspace: Keyspace, key: Uint8Array, hash: number, expiresAtMs: number): Queue {
  if (keyspace.settings.eviction === 'volatile') return expiresAtMs === 0 ? Queue.small : Queue.main;
  if (!keyspace.eviction.hasGhosts) return Queue.main;
  if (keyspace.evictionVersion >= 4) keyspace.history.noteCreation(hash);
  return keyspace.ghosts.forget(key) ? Queue.main : Queue.small;
}

/** Adds the keys that other threads have read to the sample for `Store.takeTouched`, given their hashes. */
export function noteReads(keyspace: Keyspace, hashes: Uint32Array): void {
  if (keyspace.eviction.maxTouches === 0) return;
  for (const hash of hashes)
    for (let id = keyspace.table.first(hash); id !== 0; id = keyspace.table.next())
      if (keyspace.eviction.needsTouch(id)) keyspace.touchSample.note(id);
}
