import { scramble } from '../hashing/hash.ts';
import type { AccessPeriods } from './access-periods.ts';

/** Number of keys that each table remembers between two calls of `take`. */
const SLOT_COUNT = 4096;

/**
 * Samples the entries that were read on this node, so that the reads can be reported to the replicated eviction policy.
 * It holds only entries for which an access would change the replicated state. The sample has a fixed size and is not
 * replicated.
 *
 * A busy node reads more keys than it may report. Reads of recently accessed entries therefore have their own table, so
 * that they cannot displace the reads that save an entry from eviction.
 */
export class TouchSample {
  readonly #periods: AccessPeriods;
  /** Entries without a recent access, which may be close to eviction. */
  readonly #urgent = new IdTable();
  readonly #recent = new IdTable();

  constructor(periods: AccessPeriods) {
    this.#periods = periods;
  }

  /** Records a read of an entry. */
  note(id: number): void {
    if (this.#periods.isRecent(id)) this.#recent.note(id);
    else {
      this.#recent.forget(id);
      this.#urgent.note(id);
    }
  }

  /** Removes and returns up to `limit` ids, beginning with the urgent ones. */
  take(limit: number): number[] {
    const ids = this.#urgent.take(limit);
    return ids.length < limit ? ids.concat(this.#recent.take(limit - ids.length)) : ids;
  }

  /** Must be called when an entry is removed, because its id can be reused. */
  forget(id: number): void {
    this.#urgent.forget(id);
    this.#recent.forget(id);
  }
}

/** A set of ids in which each id has two candidate slots. If both are taken, the new id replaces another. */
class IdTable {
  /** 0 marks an empty slot. */
  readonly #ids: Uint32Array = new Uint32Array(SLOT_COUNT);
  #count = 0;
  /** The slot at which the next `take` resumes, so that every slot is eventually visited even with a small limit. */
  #nextSlot = 0;

  note(id: number): void {
    const slot = this.#slotOf(id);
    if (this.#ids[slot] === 0) this.#count++;
    this.#ids[slot] = id;
  }

  /** Removes and returns up to `limit` ids. */
  take(limit: number): number[] {
    const ids: number[] = [];
    while (ids.length < this.#count && ids.length < limit) {
      const id = this.#ids[this.#nextSlot]!;
      if (id !== 0) ids.push(id);
      this.#ids[this.#nextSlot] = 0;
      this.#nextSlot = (this.#nextSlot + 1) & (SLOT_COUNT - 1);
    }
    this.#count -= ids.length;
    return ids;
  }

  forget(id: number): void {
    if (this.#count === 0) return;
    const slot = this.#slotOf(id);
    if (this.#ids[slot] !== id) return;
    this.#ids[slot] = 0;
    this.#count--;
  }

  /** Returns the slot that holds the id, or else the slot to store it in. */
  #slotOf(id: number): number {
    const ids = this.#ids;
    const first = id & (SLOT_COUNT - 1);
    if (ids[first] === id) return first;
    const second = scramble(id) & (SLOT_COUNT - 1);
    return ids[second] === id || (ids[first] !== 0 && ids[second] === 0) ? second : first;
  }
}
