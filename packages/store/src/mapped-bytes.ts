/*
 * V8 maps a resizable buffer itself, outside the heap of the C library, so it returns to the system when it is collected
 * (ADR 108).
 */

/** Linux allows a process 65,530 mappings by default. A store that has this many buffers creates ordinary ones. */
const MAX_MAPPED = 16_384;
/** A smaller mapping would waste much of its last page. */
const MIN_MAPPED_BYTES = 65_536;

type Resizable = new (bytes: number, options?: { readonly maxByteLength: number }) => ArrayBufferLike;

/** `count` is the number of buffers that the caller has. Access to a private one is slower than to an ordinary buffer. */
export function mappedBytes(kind: Resizable, length: number, count: number): Uint8Array {
  const isMapped = count < MAX_MAPPED && length >= MIN_MAPPED_BYTES;
  return new Uint8Array(isMapped ? new kind(length, { maxByteLength: length }) : new kind(length), 0, length);
}

/** Returns the memory of a private buffer to the system now. Nothing may use it any more. */
export function unmap({ buffer }: Uint8Array): void {
  const mapped = buffer as { readonly resizable?: boolean; resize?(bytes: number): void };
  if (mapped.resizable) mapped.resize?.(0);
}
