/**
 * The size of the small queue of S3-FIFO. It grows when reads miss keys that it has evicted and that nobody writes again, and shrinks
 * with each eviction (docs/design/store.md#the-size-of-the-small-queue).
 */

import { fingerprintOfKey } from '../eviction/ghosts.js';
import { MISS_NUMBERS, type SharedMisses } from '../eviction/miss-sample.js';
import { Queue } from '../records/entries.js';
import type { Engine } from './engine.js';

/** The small queue has a quarter of the memory, and at most this share in addition. Logs depend on this number. */
const MAX_EXTRA_SHARE = 0.7;
/** Each eviction shrinks the small queue by the size of the entry, divided by this. Logs depend on this number. */
const DECAY_DIVISOR = 100;

/** See `Store.resizeSmallQueue`. */
export function resizeSmallQueue(engine: Engine, bytes: number): void {
  engine.extraSmallBytes = Math.max(0, Math.min(engine.extraSmallBytes + bytes, MAX_EXTRA_SHARE * engine.maxBytes));
}

/** Must be called for each eviction, with the size of the entry. */
export function decaySmallQueue(engine: Engine, evictedBytes: number): void {
  if (engine.extraSmallBytes > 0) resizeSmallQueue(engine, -evictedBytes / DECAY_DIVISOR);
}

/** See `Store.noteMiss`. */
export function noteMiss(engine: Engine, key: Uint8Array): void {
  const weight = engine.ghosts.size > 0 && engine.eviction.hasGhosts ? engine.missSample.nextWeight() : 0;
  const place = weight === 0 ? -1 : engine.ghosts.placeOf(fingerprintOfKey(key));
  if (place >= 0) countMiss(engine, place, weight);
}

/** See `Store.noteMisses`. */
export function noteMisses(engine: Engine, misses: SharedMisses): void {
  if (!engine.eviction.hasGhosts) return;
  for (let at = 0; at < misses.length; at += MISS_NUMBERS) {
    const place = engine.ghosts.placeOf([misses[at]!, misses[at + 1]!]);
    // A key in a later place was written after the miss, and evicted again.
    if (place >= 0 && place < misses[at + 2]!) countMiss(engine, place, misses[at + 3]!);
  }
}

/** See `Store.takeMissedBytes`. */
export function takeMissedBytes({ ghosts, missSample }: Engine): number {
  const { missedBytes } = ghosts;
  ghosts.missedBytes = 0;
  missSample.restart();
  return missedBytes;
}

/** Counts `weight` misses of the key at this place of `Ghosts`. It changes no replicated state. */
function countMiss(engine: Engine, place: number, weight: number): void {
  const { ghosts, entries, eviction, maxBytes } = engine;
  engine.evictedMisses += weight;
  const meanBytes = eviction.smallBytes / Math.max(1, entries.counts[Queue.small]);
  const neededBytes = eviction.smallBytes + (ghosts.range[1] - place) * meanBytes;
  // If even the largest small queue would have lost the key, growth would only displace keys that are in use.
  if (neededBytes <= (0.25 + MAX_EXTRA_SHARE) * maxBytes) ghosts.markMissed(place, meanBytes, weight);
}
