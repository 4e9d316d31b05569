import { collectionTypeOf } from '#base';
import { createEviction } from '../eviction/eviction-versions.ts';
import { fingerprintOf } from '../eviction/ghosts.ts';
import { hasExpired } from '../expiry/has-expired.ts';
import { canBeFull, ENTRY_OVERHEAD_BYTES, type EvictionPolicy, type EvictionVersion } from '../options.ts';
import { Queue } from '../records/entries.ts';
import { patchedLength, WHOLE_VALUE } from '../records/record.ts';
import type { SetResult } from '../types.ts';
import type { Engine } from './engine.ts';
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
  engine: Engine,
  key: Uint8Array,
  value: Uint8Array,
  revision: number,
  expiresAtMs: number,
  flags: number,
  at: number = WHOLE_VALUE,
): SetResult {
  const { maxBytes, maxKeyBytes, maxValueBytes, eviction } = engine.settings;
  const valueBytes = at === WHOLE_VALUE ? value.length : patchedLength(valueBytesOf(engine, key), value, at);
  const size = key.length + valueBytes + ENTRY_OVERHEAD_BYTES;
  if (key.length > maxKeyBytes || valueBytes > maxValueBytes || size > maxBytes) return 'too-large';
  const hash = engine.hashOfKey(key);
  let id = engine.findOrExpire(key, hash);
  if (hasExpired(expiresAtMs, engine.nowMs)) {
    if (id !== 0) engine.remove(id, hash);
  } else {
    const oldSize = id === 0 ? 0 : engine.sizeOf(id);
    if (canBeFull(eviction) && engine.unevictableBytes - unevictableSizeOf(engine, id) + size > maxBytes) return 'full';
    if (eviction !== 'none') {
      if (id !== 0) engine.touch(id);
      // A store can exceed a lowered limit for a while. A write must not increase the size further.
      const ceiling = Math.max(maxBytes, engine.liveBytes);
      while (engine.liveBytes - (id === 0 ? 0 : oldSize) + size > ceiling) {
        const victim = engine.eviction.selectVictim();
        // If the entry being patched is evicted, its whole value must be inserted again.
        if (victim === id && at !== WHOLE_VALUE) value = patchedCopy(engine, id, value, at);
        evict(engine, victim);
        if (victim === id) id = 0;
      }
    }
    if (id !== 0) engine.replace(id, hash, key, value, revision, expiresAtMs, flags, at);
    else engine.insert(hash, key, value, revision, expiresAtMs, flags, admit(engine, key, hash, expiresAtMs));
    evictExcess(engine, TRIM_STEP);
  }
  engine.compactor.run();
  return 'stored';
}

/** Returns the length of an existing key's value. */
function valueBytesOf(engine: Engine, key: Uint8Array): number {
  engine.read(engine.find(key));
  return engine.record.valueBytes;
}

/** Returns a copy of an entry's value, with `bytes` written at offset `at`. */
function patchedCopy(engine: Engine, id: number, bytes: Uint8Array, at: number): Uint8Array {
  const source = engine.read(id);
  const { valueAt, valueBytes, end } = engine.record;
  const value = new Uint8Array(patchedLength(valueBytes, bytes, at));
  value.set(source.subarray(valueAt, end));
  value.set(bytes, at);
  return value;
}

/** See `Store.makeRoom`: evicts entries until `growth` more bytes fit. */
export function makeRoom(engine: Engine, growth: number): SetResult {
  const { maxBytes } = engine.settings;
  if (growth > maxBytes) return 'too-large';
  if (engine.unevictableBytes + growth > maxBytes) return 'full';
  // The store may already exceed a lowered limit. In that case, only prevent it from growing further.
  const ceiling = Math.max(maxBytes, engine.liveBytes);
  while (engine.liveBytes + growth > ceiling) evict(engine);
  evictExcess(engine, TRIM_STEP);
  return 'stored';
}

/** Returns an entry's contribution to `Engine.unevictableBytes`, or 0 if `id` is 0. */
export function unevictableSizeOf(engine: Engine, id: number): number {
  const { eviction } = engine.settings;
  const isUnevictable = id !== 0 && (eviction === 'none' || (eviction === 'volatile' && engine.expiresAtMs(id) === 0));
  return isUnevictable ? engine.sizeOf(id) : 0;
}

/** Switches the eviction policy, leaving all entries in their queues. See `Store.setEviction`. */
export function setEviction(engine: Engine, policy: EvictionPolicy): void {
  if (policy === engine.settings.eviction) return;
  engine.settings.eviction = policy;
  engine.eviction = createEviction(policy, engine.evictionVersion, engine, engine.eviction);
}

/**
 * See `Store.setEvictionVersion`. Preserves the position of SIEVE's search (its hand), because a restore sets the
 * version after it has loaded that position.
 */
export function setEvictionVersion(engine: Engine, version: EvictionVersion): void {
  const previousPolicy = engine.eviction;
  engine.evictionVersion = version;
  engine.eviction = createEviction(engine.settings.eviction, version, engine, previousPolicy);
  engine.eviction.hand = previousPolicy.hand;
}

/**
 * Advances log time and removes up to `budget` expired entries, whose number it returns. Any remaining budget is spent
 * on evictions if the store exceeds a lowered limit. See `Store.advance`.
 */
export function advance(engine: Engine, nowMs: number, budget: number): number {
  engine.nowMs = Math.max(engine.nowMs, nowMs);
  // The index has a listener only while other threads read from this engine.
  if (engine.index?.listener) engine.local.sharing!.nowMs = engine.nowMs;
  let count = 0;
  for (; count < budget && engine.expiry.firstMs <= engine.nowMs; count++) {
    const id = engine.expiry.first;
    engine.onGone?.('expired', engine.keyView(id), engine.entries.revision(id));
    engine.remove(id, engine.hashOf(id));
  }
  engine.expirations += count;
  evictExcess(engine, budget - count);
  engine.compactor.run();
  return count;
}

/** Changes the memory limit, and evicts up to `budget` entries to meet it. Returns the number evicted. */
export function setMaxBytes(engine: Engine, maxBytes: number, budget: number): number {
  engine.settings.maxBytes = maxBytes;
  // An adjustment of 0 clamps the small queue's size to the range that the new limit allows.
  resizeSmallQueue(engine, 0);
  const count = evictExcess(engine, budget);
  engine.compactor.run();
  return count;
}

/** Evicts at most `budget` entries, until the store is within a lowered limit. Returns their number. */
function evictExcess(engine: Engine, budget: number): number {
  let count = 0;
  for (; count < budget && engine.liveBytes > engine.settings.maxBytes; count++) {
    if (engine.unevictableBytes === engine.liveBytes) break;
    evict(engine);
  }
  return count;
}

/** Evicts an entry, by default the policy's choice, and records the eviction for the policy and the statistics. */
function evict(engine: Engine, id: number = engine.eviction.selectVictim()): void {
  const bytes = engine.sizeOf(id);
  const key = engine.keyView(id);
  // `keyView` has loaded the entry into `engine.record`.
  const isLostCollection = collectionTypeOf(engine.record.flags) !== undefined && engine.expiresAtMs(id) === 0;
  if (isLostCollection) engine.lostCollections++;
  engine.onGone?.('evicted', key, engine.entries.revision(id), isLostCollection);
  const hash = engine.hashOf(id);
  const queue = engine.entries.queue(id);
  if (engine.eviction.hasGhosts && queue === Queue.small) {
    // Copy the key out of a resizable buffer, because a single call with such a buffer would slow down the hash
    // function for all callers.
    const isResizable = engine.arena.isDedicated(engine.entries.segment(id));
    const view = isResizable ? new DataView(key.slice().buffer) : engine.arena.views[engine.entries.segment(id)]!;
    const fingerprint = fingerprintOf(view, isResizable ? 0 : engine.record.keyAt, key.length);
    // Subtract 1 for the victim, which has not been removed yet.
    engine.ghosts.push(fingerprint, Math.floor((engine.entries.count - 1) * GHOSTS_PER_ENTRY));
  }
  decaySmallQueue(engine, bytes);
  engine.periods.noteEviction(id, bytes, engine.maxBytes - engine.unevictableBytes);
  engine.remove(id, hash);
  engine.evictions++;
  if (!engine.eviction.hasGhosts) return;
  engine.history.add(hash, bytes, queue);
  // Readers in other threads stamp their misses with these clocks.
  if (engine.index?.listener) engine.local.sharing!.setClocks(engine.history);
}

/**
 * Chooses the queue for a new entry. Call it once per new entry, because it also updates the eviction history and
 * consumes the key's ghost. A recently evicted key starts in the main queue, and other keys in the small queue. Under
 * `volatile`, the small queue holds the entries without an expiry time instead.
 */
export function admit(engine: Engine, key: Uint8Array, hash: number, expiresAtMs: number): Queue {
  if (engine.settings.eviction === 'volatile') return expiresAtMs === 0 ? Queue.small : Queue.main;
  if (!engine.eviction.hasGhosts) return Queue.main;
  if (engine.evictionVersion >= 4) engine.history.noteCreation(hash);
  return engine.ghosts.forget(key) ? Queue.main : Queue.small;
}

/** Adds the keys that other threads have read to the sample for `Store.takeTouched`, given their hashes. */
export function noteReads(engine: Engine, hashes: Uint32Array): void {
  if (engine.eviction.maxTouches === 0) return;
  for (const hash of hashes)
    for (let id = engine.table.first(hash); id !== 0; id = engine.table.next())
      if (engine.eviction.needsTouch(id)) engine.touchSample.note(id);
}
