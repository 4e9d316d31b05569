// Lists entries roughly from the oldest write to the newest. A node that receives them in this order evicts the oldest
// first, also during the transfer. In the order of the slots, the latest writes have replaced the earliest.
//
// Sorting a million entries would block the event loop for 0.3 s. Instead, a sample of the stamps divides the entries into
// age groups of about equal size. Each group takes one scan of the slots, which advances only as its entries are consumed.

import type { Slots } from './slots.ts';

const groupCount = 16;
const samplesPerGroup = 16;

/**
 * Yields each used slot once, one age group after another, or only the slots in `subset`. Entries may change between two
 * steps, and a key that is added meanwhile may be omitted.
 */
export function* slotsByAge(slots: Slots, subset?: readonly number[]): Generator<number> {
  const count = subset?.length ?? slots.highWater;
  const visited = new Uint8Array(count);
  for (const maxStamp of groupLimits(slots, count, subset))
    for (let index = 0; index < count; index++) {
      if (visited[index] === 1) continue;
      const slot = subset?.[index] ?? index;
      if (slots.stamps[slot]! > maxStamp) continue;
      visited[index] = 1;
      if (slots.keyAt(slot) !== undefined) yield slot;
    }
}

/** Returns the highest stamp of each age group, in ascending order. The last group has no limit. */
function groupLimits(slots: Slots, count: number, subset: readonly number[] | undefined): number[] {
  const stamps: number[] = [];
  const stride = Math.ceil(count / (groupCount * samplesPerGroup));
  for (let index = 0; index < count; index += stride) {
    const slot = subset?.[index] ?? index;
    if (slots.keyAt(slot) !== undefined) stamps.push(slots.stamps[slot]!);
  }
  stamps.sort((a, b) => a - b);
  const groupSize = Math.ceil(stamps.length / groupCount);
  return [...stamps.filter((_, index) => (index + 1) % groupSize === 0), Infinity];
}
