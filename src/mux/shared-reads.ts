import { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { lendBuffer, markReusable } from '#base';

/*
 * Node.js allocates a buffer for each socket read. The `onread` option avoids that, but accepted sockets take no
 * options, so this file sets the option's internal fields directly. On runtimes without those fields, sockets read as
 * usual (docs/design/protocols.md#the-read-buffer).
 */

const sharedBuffer = Buffer.allocUnsafeSlow(65_536);
/** Up to this length, a loop is faster than calling `copy`. */
const maxLoopCopyBytes = 64;
const slabBytes = 4_096;

// Deno has the fields, but a socket that uses them delivers no further data.
const fields = 'deno' in process.versions ? [] : Object.getOwnPropertySymbols(new Socket());
const bufferField = fields.find(({ description }) => description === 'kBuffer');
const callbackField = fields.find(({ description }) => description === 'kBufferCb');

/**
 * Creates one socket's read callback, which emits a chunk and returns whether to keep reading. Small chunks share a
 * per-socket slab. With Node.js's pool, each retained chunk could pin up to 64 KiB of other connections' data.
 */
function createReadCallback(): (this: Socket, length: number) => boolean {
  let slab: ArrayBufferLike | undefined;
  // Start as if the slab were full, so that the first small chunk allocates it.
  let usedBytes = slabBytes;
  const allocate = (length: number): Buffer => {
    if (length > slabBytes / 2) return lendBuffer(length);
    if (usedBytes + length > slabBytes) {
      slab = Buffer.allocUnsafeSlow(slabBytes).buffer;
      usedBytes = 0;
    }
    usedBytes += length;
    return Buffer.from(slab!, usedBytes - length, length);
  };
  return function deliver(length) {
    const chunk = allocate(length);
    if (length > maxLoopCopyBytes) sharedBuffer.copy(chunk, 0, 0, length);
    else for (let at = 0; at < length; at++) chunk[at] = sharedBuffer[at]!;
    // In tests, this overwrites the buffer to expose any stale view of it.
    markReusable(sharedBuffer, length);
    const canEmitDirectly = this.readableFlowing === true && this.readableLength === 0;
    // `emit` returns false if there is no listener, in which case the stream must buffer the chunk.
    if (canEmitDirectly && this.emit('data', chunk)) return true;
    return this.push(chunk);
  };
}

/**
 * Makes a TCP socket read into this thread's shared buffer, which saves a fifth of a small request's time. The socket
 * still emits ordinary chunks: they are copies, and large ones come from `lendBuffer`. Does nothing for other streams,
 * such as TLS. Do not call `setEncoding` afterwards.
 */
export function shareReadBuffer(stream: Duplex): void {
  const socket = stream as Socket & Record<symbol, unknown> & { _handle?: { useUserBuffer?(buffer: Buffer): void } };
  if (!bufferField || !callbackField || stream.constructor !== Socket) return;
  if (!socket._handle?.useUserBuffer || socket[bufferField]) return;
  socket[bufferField] = sharedBuffer;
  socket[callbackField] = createReadCallback();
  // Use the generic stream methods. With `onread`, pausing would stop reads immediately and so miss a disconnect.
  const { pause, resume, read } = Duplex.prototype;
  Object.assign(socket, { pause, resume, read });
  socket._handle.useUserBuffer(sharedBuffer);
}
