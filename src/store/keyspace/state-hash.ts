import { Digest } from '../hashing/digest.ts';
import type { Keyspace } from './keyspace.ts';

/** Hashes everything that affects results. Replicas that have applied the same operations get the same hash. */
export function stateHashOf(keyspace: Keyspace): string {
  const { maxBytes, eviction, maxKeyBytes, maxValueBytes } = keyspace.settings;
  // The hand is the entry that SIEVE eviction checks next. IDs differ between replicas, so hash its revision instead,
  // or -1 if the hand is not set.
  const hand = keyspace.eviction.hand === 0 ? -1 : keyspace.entries.revision(keyspace.eviction.hand);
  const parts = [
    keyspace.contentHash.computeTotal(),
    keyspace.entries.digest,
    keyspace.ghosts.digest,
    ...keyspace.ghosts.range,
    hand,
    keyspace.nowMs,
  ];
  const text = new TextEncoder().encode([...parts, maxBytes, eviction, maxKeyBytes, maxValueBytes].join(' '));
  const whole = new Digest();
  // The text contains everything, so the two extra numbers that a digest term can include are 0.
  whole.hashBytes(new DataView(text.buffer, text.byteOffset, text.length), 0, text.length, 0, 0).add();
  return whole.toString();
}
