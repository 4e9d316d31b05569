import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { inParts, isLent, returnBuffer } from '../bytes/buffer-pool.ts';

/** Maximum number of bytes buffered in the socket. Small enough to detect whether a slow client is still reading. */
const maxBufferedBytes = 262_144;

/** Writes a connection's output with backpressure, and releases borrowed buffers once they are written. */
export class SocketWriter {
  readonly #socket: Socket;
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #writtenBytes = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Bytes that the operating system has not accepted yet. */
  get waitingBytes(): number {
    return this.#queuedBytes + this.#socket.writableLength;
  }

  /** Total bytes that the operating system has accepted. */
  get takenBytes(): number {
    return this.#writtenBytes - this.#socket.writableLength;
  }

  /** Writes or queues the parts. Returns false if the caller should wait for the socket to drain. */
  write(parts: readonly Uint8Array[]): boolean {
    if (parts.length === 1 && this.#queue.length === 0 && parts[0]!.length <= maxBufferedBytes)
      return this.#writePart(parts[0]!);
    for (const part of parts) {
      if (part.length > maxBufferedBytes) this.#queue.push(...inParts(part, maxBufferedBytes));
      else if (part.length > 0) this.#queue.push(part);
      this.#queuedBytes += part.length;
    }
    return this.flush();
  }

  /**
   * Writes queued parts until the socket buffers `maxBytes`. Returns true if the queue is empty and the socket accepts
   * more data. Call this when the socket has drained.
   */
  flush(maxBytes: number = maxBufferedBytes): boolean {
    let canWrite = !this.#socket.writableNeedDrain;
    let writtenCount = 0;
    this.#socket.cork();
    for (; writtenCount < this.#queue.length && this.#socket.writableLength < maxBytes; writtenCount++)
      canWrite = this.#writePart(this.#queue[writtenCount]!);
    this.#socket.uncork();
    for (let i = 0; i < writtenCount; i++) this.#queuedBytes -= this.#queue[i]!.length;
    this.#queue = writtenCount === this.#queue.length ? [] : this.#queue.slice(writtenCount);
    return canWrite && this.#queue.length === 0;
  }

  /** Closes the connection once all queued output has been written. */
  end(): void {
    this.flush(Number.POSITIVE_INFINITY);
    this.#socket.destroySoon();
  }

  #writePart(part: Uint8Array): boolean {
    this.#writtenBytes += part.length;
    return writeAndReturn(this.#socket, part);
  }
}

/** Like `stream.write`, but releases a borrowed buffer to the pool once the operating system has its bytes. */
export function writeAndReturn(stream: Duplex, bytes: Uint8Array): boolean {
  return isLent(bytes) && copiesWrites(stream) ? stream.write(bytes, () => returnBuffer(bytes)) : stream.write(bytes);
}

/**
 * Whether a stream is done with a buffer when its write callback runs. An in-process stream may pass the buffer on
 * instead.
 */
export function copiesWrites(stream: Duplex): boolean {
  // Only streams that are backed by the operating system have a native handle.
  return '_handle' in stream;
}
