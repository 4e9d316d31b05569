import { Copies, type Item, item, noBytes, objectBytes, spend } from '@dcache/base';

const copies = new Copies();

/** Memory for items that are being changed. */
export function allocate(length: number): Uint8Array {
  return copies.allocate(length);
}

/** A copy of some bytes of an item, which the caller can keep. */
export function copyOf(bytes: Uint8Array, from: number, to: number): Uint8Array {
  return from === to ? noBytes : copies.take(bytes, from, to);
}

/** An item of copied bytes. Each item that leaves a collection is created here, and counts for the meter of the caller. */
export function copiedItem(member: Uint8Array, value: Uint8Array, score = 0): Item {
  spend(member.length + value.length + objectBytes);
  return item(member, value, score);
}
