import { equalBytes } from '#base';
import type { EventSlot, UserEventMessage } from './message.ts';

/**
 * Limits on the number and total size of the events remembered per Lamport time. Further events are dropped, so that a
 * hostile peer cannot exhaust memory.
 */
const maxEventsPerSlot = 256;
const maxBytesPerSlot = 32_768;

interface Slot {
  readonly lTime: number;
  bytes: number;
  readonly events: { readonly name: string; readonly payload: Uint8Array }[];
}

/**
 * Remembers the events of the latest Lamport times, to detect duplicates. A ring buffer: a time is stored at its value
 * modulo the size, and replaces an older one.
 */
export class EventBuffer {
  readonly #slots: (Slot | undefined)[];
  /** Earlier events are ignored: they happened before this member joined, or before its restart. */
  #minLTime = 0;

  constructor(size: number) {
    this.#slots = new Array<Slot | undefined>(size).fill(undefined);
  }

  ignoreBefore(lTime: number): void {
    this.#minLTime = Math.max(this.#minLTime, lTime);
  }

  /**
   * Records an event for deduplication. Returns false if it is a duplicate, is too old, or exceeds a limit. `clockTime`
   * is the local Lamport time, which must already be advanced past the event's.
   */
  add(event: UserEventMessage, clockTime: number): boolean {
    const size = this.#slots.length;
    if (event.lTime < this.#minLTime) return false;
    // The event is older than anything the buffer covers, so it cannot be told from a duplicate.
    if (clockTime > size && event.lTime < clockTime - size) return false;
    const index = event.lTime % size;
    const { name, payload } = event;
    const bytes = name.length + payload.length;
    if (bytes > maxBytesPerSlot) return false;
    const slot = this.#slots[index];
    if (slot === undefined || slot.lTime !== event.lTime) {
      this.#slots[index] = { lTime: event.lTime, bytes, events: [{ name, payload }] };
      return true;
    }
    if (slot.events.some((seen) => seen.name === name && equalBytes(seen.payload, payload))) return false;
    if (slot.events.length >= maxEventsPerSlot || slot.bytes + bytes > maxBytesPerSlot) return false;
    slot.bytes += bytes;
    slot.events.push({ name, payload });
    return true;
  }

  /** All remembered events, for a push/pull. */
  slots(): readonly (EventSlot | undefined)[] {
    return this.#slots;
  }
}
