import { Copies, noBytes } from '@dcache/base';

const copies = new Copies();

/** Memory for items that are being changed. */
export function allocate(length: number): Uint8Array {
  return copies.allocate(length);
}

/** A copy of some bytes of an item, which the caller can keep. */
export function copyOf(bytes: Uint8Array, from: number, to: number): Uint8Array {
  return from === to ? noBytes : copies.take(bytes, from, to);
}
