import type { Policy } from '../core/memory/policy.ts';
import type { Slots } from '../core/memory/slots.ts';
import { SlotList } from './list.ts';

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
