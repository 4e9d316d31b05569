/**
 * Adapts the size of the small queue, which holds new entries. It grows when clients miss keys that it has evicted, and
 * shrinks when they miss keys evicted from the main queue (docs/design/store.md#the-size-of-the-small-queue).
 */

import { FIELDS_PER_MISS, type SharedMisses } from '../eviction/miss-sample.ts';
import type { Keyspace } from './keyspace.ts';

/**
 * A miss moves the boundary between the queues by a multiple of the entry's size. The minimum applies while both queues
 * cause misses, and keeps a good boundary stable. If only one queue does, the boundary is far off, and the step grows
 * to the maximum.
 */
const MIN_STEP = 2;
const MAX_STEP = 34;
/**
 * A typical miss moves the boundary by at most this share of the memory limit, even if that is less than `MIN_STEP`.
 * Otherwise a few misses in a cache of large entries would evict most of the main queue.
 */
const MAX_STEP_SHARE = 0.01;
/** If the small queue exceeds its target by this fraction of the memory limit, the main queue is still filling. */
const FILLING_SHARE = 0.2;
/** The small queue's share of the memory limit before any adjustment. */
const BASE_SHARE = 0.25;

// Do not change these numbers, because replaying existing logs depends on them.
/** The range of the adjustment that is added to `BASE_SHARE`. Before eviction version 3, the minimum is 0. */
const MIN_EXTRA_SHARE = -0.15;
const MAX_EXTRA_SHARE = 0.7;
/** Before version 3, each eviction shrinks the small queue by the size of the entry, divided by this. */
const DECAY_DIVISOR = 100;

/** Adds `bytes`, which may be negative, to the small queue's target size, and clamps it to the allowed range. */
export function resizeSmallQueue(keyspace: Keyspace, bytes: number): void {
  const { maxBytes, evictionVersion } = keyspace;
  const minBytes = evictionVersion < 3 ? 0 : MIN_EXTRA_SHARE * maxBytes;
  // Avoid -0, which a limit of 0 can produce. A restore would turn it into 0 and change the state hash.
  keyspace.extraSmallBytes =
    Math.max(minBytes, Math.min(keyspace.extraSmallBytes + bytes, MAX_EXTRA_SHARE * maxBytes)) || 0;
}

/** Must be called for each eviction, with the size of the entry, so that old logs replay to the same state. */
export function decaySmallQueue(keyspace: Keyspace, evictedBytes: number): void {
  if (keyspace.evictionVersion < 3 && keyspace.extraSmallBytes > 0)
    resizeSmallQueue(keyspace, -evictedBytes / DECAY_DIVISOR);
}

/**
 * Records a cache miss, to learn whether an eviction caused it. Only a sample of the misses is looked up in the
 * eviction history, and each sampled miss represents `weight` misses.
 */
export function noteMiss(keyspace: Keyspace, key: Uint8Array): void {
  const { history } = keyspace;
  const weight = history.isEmpty || !keyspace.eviction.hasGhosts ? 0 : keyspace.missSample.nextWeight();
  if (weight > 0)
    keyspace.evictedMisses += history.noteMiss(keyspace.hashOfKey(key), weight, history.smallClock, history.mainClock);
}

/** Like `noteMiss`, for misses that another thread has sampled. Each has a hash, a weight and two clock values. */
export function noteMisses(keyspace: Keyspace, misses: SharedMisses): void {
  if (!keyspace.eviction.hasGhosts) return;
  for (let at = 0; at < misses.length; at += FIELDS_PER_MISS)
    keyspace.evictedMisses += keyspace.history.noteMiss(misses[at]!, misses[at + 1]!, misses[at + 2]!, misses[at + 3]!);
}

/** Returns the adjustment that the misses since the last call suggest, and resets them. See `Store.takeMissedBytes`. */
export function takeMissedBytes(keyspace: Keyspace, includesWrites: boolean): number {
  const { history, missSample, evictionVersion } = keyspace;
  const bytes = history.missedBytes + (includesWrites ? history.recreatedBytes : 0);
  history.missedBytes = 0;
  history.recreatedBytes = 0;
  if (bytes !== 0) history.suggestedSign = Math.sign(bytes);
  missSample.restart();
  // Eviction versions before 4 adjust the queue by the missed bytes, without scaling.
  if (evictionVersion < 4 || bytes === 0) return bytes;
  const maxStep = (MAX_STEP_SHARE * keyspace.maxBytes) / history.meanMissBytes;
  return Math.round(bytes * Math.min(missStep(keyspace), maxStep));
}

/** Returns the factor from missed bytes to the size adjustment, between `MIN_STEP` and `MAX_STEP`. */
function missStep({ eviction, extraSmallBytes, history, maxBytes }: Keyspace): number {
  // A main queue that is still filling evicts nothing, so the absence of its misses says nothing about the boundary.
  if (eviction.smallBytes - extraSmallBytes > (BASE_SHARE + FILLING_SHARE) * maxBytes) return MIN_STEP;
  // The high exponent ignores the small imbalances that occur by chance.
  return Math.round(MIN_STEP + (MAX_STEP - MIN_STEP) * history.imbalance ** 4);
}
