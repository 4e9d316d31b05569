import type { Stream } from './stream.ts';

/**
 * The open streams of a connection by id: a hash table whose slots are linked lists of streams. Opening and closing a
 * stream allocates nothing. A `Map` would replace its table after a few dozen streams. V8 keeps an old table, with the
 * streams and requests in it, until the next full garbage collection.
 */
export class StreamTable<Owner> {
  /** The length is a power of two, and at least the number of streams. */
  #slots: (Stream<Owner> | undefined)[] = new Array(8).fill(undefined);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(id: number): Stream<Owner> | undefined {
    let stream = this.#slots[this.#slotOf(id)];
    while (stream && stream.id !== id) stream = stream.next;
    return stream;
  }

  /** Adds a stream, which must not already be in the table. */
  add(stream: Stream<Owner>): void {
    if (this.#size === this.#slots.length) this.#grow();
    this.#size++;
    this.#link(stream);
  }

  /** Removes a stream if it is in the table. */
  delete(stream: Stream<Owner>): void {
    const slot = this.#slotOf(stream.id);
    let previous: Stream<Owner> | undefined;
    let current = this.#slots[slot];
    while (current && current !== stream) {
      previous = current;
      current = current.next;
    }
    if (!current) return;
    if (previous) previous.next = stream.next;
    else this.#slots[slot] = stream.next;
    stream.next = undefined;
    this.#size--;
  }

  /** Returns all streams in the order in which they were opened. */
  all(): Stream<Owner>[] {
    const streams: Stream<Owner>[] = [];
    for (const first of this.#slots) for (let current = first; current; current = current.next) streams.push(current);
    return streams.sort((a, b) => a.id - b.id);
  }

  /** Removes and returns all streams. */
  clear(): Stream<Owner>[] {
    const streams = this.all();
    for (const stream of streams) this.delete(stream);
    return streams;
  }

  /** Drops the lowest bit, because client stream IDs are always odd. */
  #slotOf(id: number): number {
    return (id >>> 1) & (this.#slots.length - 1);
  }

  #link(stream: Stream<Owner>): void {
    const slot = this.#slotOf(stream.id);
    stream.next = this.#slots[slot];
    this.#slots[slot] = stream;
  }

  #grow(): void {
    const streams = this.all();
    this.#slots = new Array(this.#slots.length * 2).fill(undefined);
    for (const stream of streams) this.#link(stream);
  }
}
