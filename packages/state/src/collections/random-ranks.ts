import { finish, type Steps } from '@dcache/base';

/** Numbers that are visited in one step. */
const stepRanks = 16_384;
/** If less than this share is selected, drawing numbers costs less than visiting all. */
const visitedShare = 1 / 32;

/**
 * `count` different numbers below `size`, or all of them, from the lowest to the highest. They depend only on the
 * arguments, so a command in the log selects the same items on all nodes.
 */
export function randomRanks(size: number, count: number, seed: number): Float64Array {
  return finish(drawingRanks(size, count, seed));
}

/** The same in steps. */
export function* drawingRanks(size: number, count: number, seed: number): Steps<Float64Array> {
  if (count >= size) return Float64Array.from({ length: size }, (_, at) => at);
  const next = generator(seed);
  const ranks = new Float64Array(count);
  if (count > size * visitedShare) {
    // Selection sampling: Knuth, The Art of Computer Programming, 3.4.2, algorithm S.
    for (let rank = 0, found = 0; found < count; rank++) {
      if (next() * (size - rank) < count - found) ranks[found++] = rank;
      if (rank % stepRanks === 0) yield;
    }
    return ranks;
  }
  // Floyd's algorithm: Bentley, Floyd, A Sample of Brilliance, 1987.
  const drawn = new Set<number>();
  for (let bound = size - count; bound < size; bound++) {
    const rank = Math.floor(next() * (bound + 1));
    drawn.add(drawn.has(rank) ? bound : rank);
  }
  return Float64Array.from(drawn).sort();
}

/**
 * Mulberry32: numbers from 0 to 1. Part of the format, like the algorithms above: with other numbers, the states of nodes
 * would differ.
 */
function generator(seed: number): () => number {
  let state = seed | 0;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 0x1_0000_0000;
  };
}
