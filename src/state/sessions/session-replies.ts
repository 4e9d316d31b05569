import { type Reply, ReplyType } from '#protocol/commands';

/** Each slot holds three numbers: the write's sequence number, its revision, and its insertion position. */
const slotWidth = 3;
const revisionOffset = 1;
const positionOffset = 2;

const initialSlots = 16;
/** The ring shrinks to a quarter of its size once fewer than one in this many slots are used. */
const shrinkRatio = 16;
/** A collision grows the ring only if at least one in this many slots is used. */
const growRatio = 4;

export interface StoredReply {
  readonly sequence: number;
  readonly reply: Reply;
  /** The order in which the replies were added, starting at 1. */
  readonly position: number;
}

/**
 * A session's stored replies, by sequence number. Most replies are a plain OK, and sequence numbers are consecutive.
 * Such replies are stored as three numbers in a ring, indexed by sequence number modulo the slot count, which avoids
 * allocation and garbage collection. All other replies go in a `Map`.
 */
export class SessionReplies {
  /** Allocated on first use. A slot whose position is 0 is free. */
  #ring = new Float64Array(0);
  #slotCount = 0;
  /** Number of used slots. */
  #usedSlots = 0;
  readonly #overflow = new Map<number, StoredReply>();
  #lastPosition = 0;

  get size(): number {
    return this.#usedSlots + this.#overflow.size;
  }

  get(sequence: number): Reply | undefined {
    const at = this.#find(sequence);
    if (at === -1) return this.#overflow.get(sequence)?.reply;
    return { type: ReplyType.ok, revision: this.#ring[at + revisionOffset]! };
  }

  /** Stores a reply. The sequence number must not already have one. */
  add(sequence: number, reply: Reply): void {
    this.#put(sequence, reply, ++this.#lastPosition);
  }

  delete(sequence: number): void {
    const at = this.#find(sequence);
    if (at === -1) {
      this.#overflow.delete(sequence);
      return;
    }
    this.#ring[at + positionOffset] = 0;
    this.#usedSlots--;
    // Shrink a ring that is almost empty.
    if (this.#slotCount > initialSlots && this.#usedSlots * shrinkRatio < this.#slotCount)
      this.#resize(this.#slotCount / 4);
  }

  /** Returns all replies in the order in which they were added. */
  all(): StoredReply[] {
    const all = [...this.#overflow.values()];
    const ring = this.#ring;
    for (let at = 0; at < ring.length; at += slotWidth) {
      const position = ring[at + positionOffset]!;
      if (position > 0)
        all.push({
          sequence: ring[at]!,
          reply: { type: ReplyType.ok, revision: ring[at + revisionOffset]! },
          position,
        });
    }
    return all.sort((a, b) => a.position - b.position);
  }

  /** Returns the ring offset of the slot that holds `sequence`, or -1. */
  #find(sequence: number): number {
    const at = this.#slotOffset(sequence);
    return this.#ring[at] === sequence && this.#ring[at + positionOffset]! > 0 ? at : -1;
  }

  /** Returns the ring offset for a sequence number. It is NaN until the ring is allocated, so reads give undefined. */
  #slotOffset(sequence: number): number {
    return (sequence % this.#slotCount) * slotWidth;
  }

  #put(sequence: number, reply: Reply, position: number): void {
    if (!isPlainOk(reply)) {
      this.#overflow.set(sequence, { sequence, reply, position });
      return;
    }
    // Grow the ring on a collision, unless it is mostly empty: growing does not help with sparse sequence numbers.
    // An unallocated ring also enters this loop, which allocates it.
    while (this.#ring[this.#slotOffset(sequence) + positionOffset] !== 0) {
      if (this.#usedSlots * growRatio < this.#slotCount) {
        this.#overflow.set(sequence, { sequence, reply, position });
        return;
      }
      this.#resize(Math.max(initialSlots, this.#slotCount * 2));
    }
    const at = this.#slotOffset(sequence);
    this.#ring[at] = sequence;
    this.#ring[at + revisionOffset] = reply.revision;
    this.#ring[at + positionOffset] = position;
    this.#usedSlots++;
  }

  #resize(slots: number): void {
    const oldRing = this.#ring;
    this.#ring = new Float64Array(slots * slotWidth);
    this.#slotCount = slots;
    this.#usedSlots = 0;
    for (let at = 0; at < oldRing.length; at += slotWidth)
      if (oldRing[at + positionOffset]! > 0)
        this.#put(
          oldRing[at]!,
          { type: ReplyType.ok, revision: oldRing[at + revisionOffset]! },
          oldRing[at + positionOffset]!,
        );
  }
}

function isPlainOk({ type, count, value, results }: Reply): boolean {
  return type === ReplyType.ok && count === undefined && value === undefined && results === undefined;
}
