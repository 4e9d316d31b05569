/** Number of keys that are remembered between two calls of `take`. */
const PLACES = 4096;

/**
 * A sample of the entries that were read on this node and for which an access would change the replicated state. It has
 * a fixed size and is not replicated. A read stores the id at the position that its low bits select. So an entry that
 * is read often needs one place, and of two entries with the same position, the later one is kept.
 */
export class TouchSample {
  readonly #ids: Uint32Array = new Uint32Array(PLACES);
  #isEmpty = true;
  /** The position at which the next `take` continues, so that all places are returned even with a small limit. */
  #next = 0;

  note(id: number): void {
    this.#ids[id & (PLACES - 1)] = id;
    this.#isEmpty = false;
  }

  /** Removes and returns up to `limit` ids. */
  take(limit: number): number[] {
    const ids: number[] = [];
    let looked = 0;
    for (; !this.#isEmpty && looked < PLACES && ids.length < limit; looked++) {
      const id = this.#ids[this.#next]!;
      if (id !== 0) ids.push(id);
      this.#ids[this.#next] = 0;
      this.#next = (this.#next + 1) & (PLACES - 1);
    }
    this.#isEmpty ||= looked === PLACES;
    return ids;
  }

  /** Must be called when an entry is removed, because its id can be reused. */
  forget(id: number): void {
    if (this.#ids[id & (PLACES - 1)] === id) this.#ids[id & (PLACES - 1)] = 0;
  }
}
