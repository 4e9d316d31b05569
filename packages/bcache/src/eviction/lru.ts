import type { Policy } from '../core/memory/policy.js';
import type { Slots } from '../core/memory/slots.js';
import { SlotList } from './list.js';

/** Evicts the least recently used entry. */
export class LruPolicy implements Policy {
  readonly #list: SlotList;

  constructor(slots: Slots) {
    this.#list = new SlotList(slots);
  }

  inserted(slot: number): void {
    this.#list.pushTail(slot);
  }

  touched(slot: number): void {
    this.#list.moveToTail(slot);
  }

  removed(slot: number): void {
    this.#list.remove(slot);
  }

  victim(): number {
    return this.#list.head;
  }
}
