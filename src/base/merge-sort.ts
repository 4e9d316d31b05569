import type { Steps } from './steps.ts';

/** The number of items in an initial run, which is sorted in one step. A comparison can take a microsecond. */
const runItems = 256;
/** The number of items merged per step. */
const stepItems = 1_024;

/** Sorts items in steps, and returns a new array. Yields regularly so that other clients can be served. */
export function* mergeSort<T>(items: readonly T[], compare: (a: T, b: T) => number): Steps<readonly T[]> {
  // Preallocate the array, because growing it would copy every element in one long step.
  let sorted = new Array<T>(items.length);
  for (let at = 0; at < items.length; at += runItems) {
    const run = items.slice(at, at + runItems).sort(compare);
    for (const [i, item] of run.entries()) sorted[at + i] = item;
    yield;
  }
  for (let length = runItems; length < items.length; length *= 2) {
    const merged = new Array<T>(items.length);
    let count = 0;
    for (let from = 0; from < items.length; from += 2 * length) {
      const middle = Math.min(from + length, items.length);
      const end = Math.min(from + 2 * length, items.length);
      let left = from;
      let right = middle;
      while (left < middle || right < end) {
        // Equal items keep their order.
        const isLeft = right === end || (left < middle && compare(sorted[left]!, sorted[right]!) <= 0);
        merged[count++] = sorted[isLeft ? left++ : right++]!;
        if (count % stepItems === 0) yield;
      }
    }
    sorted = merged;
  }
  return sorted;
}
