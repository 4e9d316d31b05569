import type { Space, SpaceCounters } from '../core/memory/space.ts';

/** A namespace's current size on this node, and its counters since startup. */
export interface NamespaceStats extends Readonly<SpaceCounters> {
  readonly keys: number;
  /** Size of the keys and tags, plus the estimated memory of the values. */
  readonly bytes: number;
}

export function statsOf({ index, bytes, hits, misses, evictions, expirations }: Space): NamespaceStats {
  return { keys: index.size, bytes, hits, misses, evictions, expirations };
}
