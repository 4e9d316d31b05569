import { finish, type Steps } from '#base';

/** The number of ranks scanned per step. */
const stepRanks = 16_384;
/** Below this fraction of the ranks, drawing random ranks is cheaper than scanning all of them. */
const minScanFraction = 1 / 32;

/**
 * Returns up to `count` distinct random ranks (item positions) below `size`, in ascending order. The result depends
 * only on the arguments, so a logged command selects the same items on all nodes.
 */
export function randomRanks(size: number, count: number, seed: number): Float64Array {
  return finish(randomRanksInSteps(size, count, seed));
}

/** Incremental version of `randomRanks`. */
export function* randomRanksInSteps(size: number, count: number, seed: number): Steps<Float64Array> {
  if (count >= size) return Float64Array.from({ length: size }, (_, at) => at);
  const nextRandom = mulberry32(seed);
  const ranks = new Float64Array(count);
  if (count > size * minScanFraction) {
    // Selection sampling: Knuth, The Art of Computer Programming, 3.4.2, algorithm S.
    for (let rank = 0, selectedCount = 0; selectedCount < count; rank++) {
      if (nextRandom() * (size - rank) < count - selectedCount) ranks[selectedCount++] = rank;
      if (rank % stepRanks === 0) yield;
    }
    return ranks;
  }
  // Floyd's algorithm: Bentley, Floyd, A Sample of Brilliance, 1987.
  const drawn = new Set<number>();
  for (let bound = size - count; bound < size; bound++) {
    const rank = Math.floor(nextRandom() * (bound + 1));
    drawn.add(drawn.has(rank) ? bound : rank);
  }
  return Float64Array.from(drawn).sort();
}

/**
 * The Mulberry32 generator, returning numbers in [0, 1). Like the algorithms above, it is part of the log format:
 * changing it would make replicas diverge.
 */
function mulberry32(seed: number): () => number {
  let state = seed | 0;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 0x1_0000_0000;
  };
}
