/*
 * A per-thread pool of buffers for large, short-lived data. Because of page faults and garbage collection, allocating a
 * buffer costs ten times as much as copying into an existing one (docs/design/store.md#lent-buffers). See
 * `reused-memory.ts` for how long views stay valid.
 */

import { hostLimits } from '../host/memory.ts';
import { markReusable } from './reused-memory.ts';

/** Smaller buffers are not worth pooling. */
const minBytes = 8_192;
/** A free buffer is reused if it is at most this many times as large as requested. */
const maxOversize = 1.5;
/** Limit for the free buffers, in bytes. */
const maxFreeBytes = (): number => hostLimits().buffers.bufferPoolBytes;

/** Free buffers by size. Both the sizes and their buffers are ordered by when they were last returned. */
const freeBuffersBySize = new Map<number, ArrayBufferLike[]>();
let freeBytes = 0;
/** Threshold for `totalLentLargeBytes`. Batches of small values rarely need a buffer this large. */
const largeBytes = 49_152;
let lentLargeBytes = 0;
/** The arrays that are currently borrowed. Only these can be returned, and only once. */
const lentArrays = new WeakSet<Uint8Array>();
/** The borrowed array behind each view that was passed to `tie`. */
const lentArrayByView = new WeakMap<Uint8Array, Uint8Array>();

/**
 * Borrows an uninitialized buffer from the pool. Its last owner may call `returnBuffer`; otherwise, the garbage
 * collector frees it. Never use the buffer after passing it to code that returns it.
 */
export function lendBuffer(length: number): Buffer {
  if (length >= largeBytes) lentLargeBytes += length;
  if (length < minBytes || length > maxFreeBytes()) return Buffer.allocUnsafeSlow(length);
  let pooledBuffer: ArrayBufferLike | undefined;
  // Also accept somewhat larger buffers. Otherwise, values of varying sizes would miss the pool half of the time.
  for (let size = sizeClassOf(length); !pooledBuffer && size <= maxOversize * length; size = sizeClassOf(size + 1))
    pooledBuffer = freeBuffersBySize.get(size)?.pop();
  if (pooledBuffer) freeBytes -= pooledBuffer.byteLength;
  const bytes = Buffer.from(pooledBuffer ?? Buffer.allocUnsafeSlow(sizeClassOf(length)).buffer, 0, length);
  lentArrays.add(bytes);
  return bytes;
}

/** Rounds a length up to its size class. There are eight classes between consecutive powers of two. */
function sizeClassOf(length: number): number {
  // `31 - clz32` is the position of the highest set bit. Three bits lower is an eighth of that power of two.
  const step = 1 << (28 - Math.clz32(length));
  return Math.ceil(length / step) * step;
}

/**
 * The cumulative size of the large buffers that this thread has lent. Returning a buffer does not reduce it, so its
 * growth shows that large values are being transferred.
 */
export function totalLentLargeBytes(): number {
  return lentLargeBytes;
}

/** Whether the array was borrowed from the pool and can be passed to `returnBuffer`. */
export function isLent(bytes: Uint8Array): boolean {
  return lentArrays.has(bytes);
}

/**
 * Returns a view from `at` to the end. If the array is borrowed, ownership moves to the view, so it must be the last
 * part in use.
 */
export function tailOf(bytes: Uint8Array, at: number): Uint8Array {
  if (at === 0) return bytes;
  const tail = bytes.subarray(at);
  if (lentArrays.delete(bytes)) lentArrays.add(tail);
  return tail;
}

/** Like `tailOf`, for a view of the first `length` bytes. */
export function headOf(bytes: Uint8Array, length: number): Uint8Array {
  if (length === bytes.length) return bytes;
  const head = bytes.subarray(0, length);
  if (bytes.length >= minBytes && lentArrays.delete(bytes)) lentArrays.add(head);
  return head;
}

/** Splits an array into chunks of at most `maxBytes`. The last chunk takes over ownership, as with `tailOf`. */
export function* inParts(bytes: Uint8Array, maxBytes: number): Generator<Uint8Array, void> {
  for (let at = 0; at < bytes.length; at += maxBytes)
    yield at + maxBytes < bytes.length ? bytes.subarray(at, at + maxBytes) : tailOf(bytes, at);
}

/**
 * Returns a buffer from `lendBuffer` to the pool, and ignores any other array. Do not use the buffer or its views
 * afterwards.
 */
export function returnBuffer(bytes: Uint8Array): void {
  if (!lentArrays.delete(bytes)) return;
  const { buffer } = bytes;
  const size = buffer.byteLength;
  markReusable(new Uint8Array(buffer));
  if (freeBytes + size > maxFreeBytes()) makeRoomFor(size);
  if (freeBytes + size > maxFreeBytes()) return;
  freeBytes += size;
  const buffers = freeBuffersBySize.get(size) ?? [];
  buffers.push(buffer);
  // Reinsert the size to mark it as the most recently used.
  freeBuffersBySize.delete(size);
  freeBuffersBySize.set(size, buffers);
}

/** Drops free buffers of other sizes, least recently used first, so that obsolete sizes cannot fill the pool. */
function makeRoomFor(size: number): void {
  for (const [otherSize, buffers] of freeBuffersBySize) {
    if (otherSize === size) continue;
    while (buffers.length > 0 && freeBytes + size > maxFreeBytes()) {
      buffers.pop();
      freeBytes -= otherSize;
    }
  }
}

/**
 * Associates `view` with a borrowed array, so that only `returnTied` can release the array through it. The view can
 * then safely be passed to any code, or sent more than once.
 */
export function tie(view: Uint8Array, bytes: Uint8Array): void {
  if (lentArrays.has(bytes)) lentArrayByView.set(view, bytes);
}

/** Releases the array that is tied to `view`, if any, back to the pool. */
export function returnTied(view: Uint8Array): void {
  const bytes = view.length < minBytes ? undefined : lentArrayByView.get(view);
  if (bytes) returnBuffer(bytes);
}

/** Leaves the free buffers to the garbage collector. */
export function emptyBufferPool(): void {
  freeBuffersBySize.clear();
  freeBytes = 0;
}
