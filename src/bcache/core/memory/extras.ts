// Stores the optional fields of entries in parallel arrays, like `slots.ts`. Every filled value has two of these
// fields, and an object per entry would use more memory than the entry itself.
//
// Example: `getOrSet` on node a loads (fills) k, which takes 20 ms. That duration and the time at which the record was
// issued are stored at the slot of k. As long as no value has tags, the array of tags is empty.

import { noTags } from '../record/change.ts';
import type { Extra, Put } from '../record/entry.ts';
import { copyInto, resizedCopy, type Slots } from './slots.ts';

const noNumbers = new Float64Array(0);

/** The `Extra` of entries by slot. An array is allocated when an entry first needs it. */
export class Extras {
  readonly #slots: Slots;
  /** The cluster time at which each record was issued (its dot), or 0 if that equals the time of its write (stamp). */
  #dots: Float64Array = noNumbers;
  #gracePeriodsMs: Float64Array = noNumbers;
  #fillDurationsMs: Float64Array = noNumbers;
  /** For counters only: the cluster time at which this process began its part of the count (`counter.ts`). */
  #partStartStamps: Float64Array = noNumbers;
  #createdAtMs: Float64Array = noNumbers;
  /** The tags of each slot. A single tag is stored without an array. */
  #tags: (string | readonly string[] | undefined)[] = [];

  constructor(slots: Slots) {
    this.#slots = slots;
  }

  at(slot: number): Extra {
    return {
      dot: this.#dots[slot] ?? 0,
      graceMs: this.graceAt(slot),
      fillMs: this.#fillDurationsMs[slot] ?? 0,
      tags: this.tagsAt(slot),
    };
  }

  tagsAt(slot: number): readonly string[] {
    const tags = this.#tags[slot] ?? noTags;
    return typeof tags === 'string' ? [tags] : tags;
  }

  graceAt(slot: number): number {
    return this.#gracePeriodsMs[slot] ?? 0;
  }

  /** Returns the stamp at which this process started its part of the counter, or 0. */
  partStartStampAt(slot: number): number {
    return this.#partStartStamps[slot] ?? 0;
  }

  /** Returns the monotonic time at which the counter in this slot was created. */
  createdAt(slot: number): number {
    return this.#createdAtMs[slot] ?? 0;
  }

  setCreatedAt(slot: number, nowMs: number): void {
    this.#createdAtMs = this.#write(this.#createdAtMs, slot, nowMs);
  }

  set(slot: number, { stamp, dot, graceMs, fillMs, begun = 0, tags }: Put): void {
    this.#dots = this.#write(this.#dots, slot, dot === stamp ? 0 : dot);
    this.#gracePeriodsMs = this.#write(this.#gracePeriodsMs, slot, graceMs);
    this.#fillDurationsMs = this.#write(this.#fillDurationsMs, slot, fillMs);
    this.#partStartStamps = this.#write(this.#partStartStamps, slot, begun);
    if (tags.length > 0 && slot >= this.#tags.length) this.#tags = resizedCopy(this.#tags, this.#slots.capacity);
    if (slot < this.#tags.length) this.#tags[slot] = tags.length > 1 ? tags : tags[0];
  }

  /** Frees the tags of a slot. Its numeric fields remain until `set` replaces them. */
  free(slot: number): void {
    if (slot < this.#tags.length) this.#tags[slot] = undefined;
  }

  /** Frees the arrays of all slots. */
  release(): void {
    this.#dots = this.#gracePeriodsMs = this.#fillDurationsMs = this.#partStartStamps = this.#createdAtMs = noNumbers;
    this.#tags = [];
  }

  /** Stores a number and returns the array, which is replaced if it had to grow. A missing element counts as 0. */
  #write(numbers: Float64Array, slot: number, value: number): Float64Array {
    if (slot >= numbers.length) {
      if (value === 0) return numbers;
      numbers = copyInto(new Float64Array(this.#slots.capacity), numbers);
    }
    numbers[slot] = value;
    return numbers;
  }
}
