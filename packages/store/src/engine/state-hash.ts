import { Digest } from '../hashing/digest.js';
import type { Engine } from './engine.js';

/** Hashes everything that affects results. Replicas that have applied the same operations get the same hash. */
export function stateHashOf(engine: Engine): string {
  const { maxBytes, eviction, maxKeyBytes, maxValueBytes } = engine.settings;
  const hand = engine.eviction.hand === 0 ? -1 : engine.entries.revision(engine.eviction.hand);
  const parts = [
    engine.content.total(),
    engine.entries.digest,
    engine.ghosts.digest,
    ...engine.ghosts.range,
    hand,
    engine.nowMs,
  ];
  const text = new TextEncoder().encode([...parts, maxBytes, eviction, maxKeyBytes, maxValueBytes].join(' '));
  const whole = new Digest();
  whole.ofBytes(new DataView(text.buffer, text.byteOffset, text.length), 0, text.length, 0, 0).add();
  return whole.toString();
}
