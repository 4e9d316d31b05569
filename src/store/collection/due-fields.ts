import { type Collection, finish, type Item, type Steps } from '#base';
import type { Items } from './items.ts';

/** Number of expiry times read per step. */
const STEP_ITEMS = 1_024;

/**
 * A hash's expired fields that the log has not yet removed. There are usually none, or only a few for a few
 * milliseconds. Valid until the hash changes.
 */
export class DueFields {
  readonly count: number;
  readonly #fields: Items;
  /** A sorted set of the fields that have an expiry time, scored by that time. */
  readonly #times: Collection;
  readonly #nowMs: number;
  /** The expired fields' ranks in ascending order. Computed lazily, because only reads by rank need them. */
  #ranks: Uint32Array | undefined;

  private constructor(fields: Items, times: Collection, nowMs: number, count: number) {
    this.count = count;
    this.#fields = fields;
    this.#times = times;
    this.#nowMs = nowMs;
  }

  /** Finds the fields that have expired by `nowMs`. Returns undefined if there are none. */
  static of(fields: Items, times: Collection, nowMs: number): DueFields | undefined {
    const count = times.countBelow(nowMs, /* orEqual */ true);
    return count === 0 ? undefined : new DueFields(fields, times, nowMs, count);
  }

  /** Whether the field has expired. */
  has(member: Uint8Array): boolean {
    return (this.#times.find(member)?.score ?? Number.POSITIVE_INFINITY) <= this.#nowMs;
  }

  /** Like `Items.range`, but skips expired fields. */
  liveRange(rank: number, count: number, step: 1 | -1): Item[] {
    const items: Item[] = [];
    const size = this.#fields.size - this.count;
    for (let at = rank; items.length < count && at >= 0 && at < size; at += step)
      items.push(this.#fields.range(at + this.#countBefore(at), 1)[0]!);
    return items;
  }

  /** Returns the number of expired fields before the unexpired field at `rank`, using binary search. */
  #countBefore(rank: number): number {
    const ranks = this.#ranks ?? finish(this.findingRanks());
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      // `ranks[middle] - middle` is the number of unexpired fields before this expired field.
      if (ranks[middle]! - middle <= rank) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Computes and caches the sorted ranks of the expired fields, yielding between batches. */
  *findingRanks(): Steps<Uint32Array> {
    const ranks = new Uint32Array(this.count);
    for (let at = 0; at < this.count;) {
      if (at > 0) yield;
      for (const { member } of this.#times.range(at, Math.min(STEP_ITEMS, this.count - at)))
        ranks[at++] = this.#fields.rankOf(member)!;
    }
    this.#ranks = ranks.sort();
    return ranks;
  }
}
