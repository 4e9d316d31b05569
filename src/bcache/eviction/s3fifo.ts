import { QueueSet } from '#base';
import type { Policy } from '../core/memory/policy.ts';
import type { Slots } from '../core/memory/slots.ts';
import { SlotList } from './list.ts';

// Per-slot flags: the entry has been read, and the entry is in the main queue.
const readBit = 1;
const mainBit = 4;
/** The small queue's target share of all entries. */
const smallShare = 0.25;

/**
 * S3-FIFO: new entries go into a small queue, and those that are read there into the main queue. The hashes of evicted
 * keys of the small queue are remembered. If such a key returns soon, it goes into the main queue directly.
 *
 * Each entry has a single read bit, which survives promotion. The paper counts up to three reads and resets the count
 * on promotion. With that scheme, one write can skip a whole main queue of abandoned entries and evict the newly
 * promoted entries.
 *
 * (Yang, Zhang, Qiu, Yue, Rashmi: FIFO queues are all you need for cache eviction, SOSP 2023, §4. The paper's 10% small
 * queue and two reads for promotion evict sessions too early, so we use 25% and one read.)
 */
export class S3FifoPolicy implements Policy {
  readonly #slots: Slots;
  readonly #small: SlotList;
  readonly #main: SlotList;
  /** Hashes of evicted keys, oldest first. Their number is limited to the main queue's target size. */
  readonly #ghosts = new QueueSet<number>();

  constructor(slots: Slots) {
    this.#slots = slots;
    this.#small = new SlotList(slots);
    this.#main = new SlotList(slots);
  }

  inserted(slot: number): void {
    if (this.#ghosts.delete(this.#slots.hashes[slot]!)) this.#addToMain(slot);
    else this.#small.pushTail(slot);
  }

  touched(slot: number): void {
    this.#slots.marks[slot]! |= readBit;
  }

  removed(slot: number): void {
    const { marks } = this.#slots;
    const queue = (marks[slot]! & mainBit) !== 0 ? this.#main : this.#small;
    queue.remove(slot);
    marks[slot]! &= ~(readBit | mainBit);
  }

  /**
   * Selects the entry to evict, other than `writtenSlot`. Entries that were read are promoted or requeued on the way.
   */
  victim(writtenSlot: number): number {
    const { marks } = this.#slots;
    // Recompute the target each time, because the entry count varies under `maxBytes`. Exclude the entry that was just
    // written, which cannot be evicted.
    const entryCount = this.#small.length + this.#main.length - 1;
    const smallTarget = Math.max(1, Math.floor(entryCount * smallShare));
    for (;;) {
      const isMainExhausted = this.#main.length === 0 || (this.#main.length === 1 && this.#main.head === writtenSlot);
      if (isMainExhausted || this.#small.length > smallTarget) {
        const slot = this.#small.head;
        if (slot === writtenSlot) this.#small.moveToTail(slot);
        else if ((marks[slot]! & readBit) === 0) {
          this.#addGhost(this.#slots.hashes[slot]!, entryCount - smallTarget);
          return slot;
        } else {
          this.#small.remove(slot);
          this.#addToMain(slot);
        }
      } else {
        const slot = this.#main.head;
        if (slot !== writtenSlot && (marks[slot]! & readBit) === 0) return slot;
        if (slot !== writtenSlot) marks[slot]! &= ~readBit;
        this.#main.moveToTail(slot);
      }
    }
  }

  #addToMain(slot: number): void {
    this.#slots.marks[slot]! |= mainBit;
    this.#main.pushTail(slot);
  }

  #addGhost(hash: number, maxGhosts: number): void {
    this.#ghosts.delete(hash);
    this.#ghosts.add(hash);
    this.#ghosts.trim(Math.max(1, maxGhosts));
  }
}
