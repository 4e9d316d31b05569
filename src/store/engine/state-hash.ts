import { Digest } from '../hashing/digest.ts';
import type { Engine } from './engine.ts';

/** Hashes everything that affects results. Replicas that have applied the same operations get the same hash. */
export function stateHashOf(engine: Engine): string {
  const { maxBytes, eviction, maxKeyBytes, maxValueBytes } = engine.settings;
  // The hand is the entry that SIEVE eviction checks next. IDs differ between replicas, so hash its revision instead,
  // or -1 if the hand is not set.
  const hand = engine.eviction.hand === 0 ? -1 : engine.entries.revision(engine.eviction.hand);
  const parts = [
    engine.contentHash.computeTotal(),
    engine.entries.digest,
    engine.ghosts.digest,
    ...engine.ghosts.range,
    hand,
    engine.nowMs,
  ];
  const text = new TextEncoder().encode([...parts, maxBytes, eviction, maxKeyBytes, maxValueBytes].join(' '));
  const whole = new Digest();
  // The text contains everything, so the two extra numbers that a digest term can include are 0.
  whole.hashBytes(new DataView(text.buffer, text.byteOffset, text.length), 0, text.length, 0, 0).add();
  return whole.toString();
}
