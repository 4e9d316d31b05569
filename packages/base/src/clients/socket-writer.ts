import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { inParts, isLent, returnBuffer } from '../bytes/buffer-pool.js';

/** Maximum number of bytes buffered in the socket. Small enough to detect whether a slow client is still reading. */
const maxBufferedBytes = 262_144;

/** Writes a connection's output with backpressure, and releases borrowed buffers once they are written. */
export class SocketWriter {
  readonly #socket: Socket;
  #parts: Uint8Array[] = [];
  #partsBytes = 0;
  #writtenBytes = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Bytes that the operating system has not accepted yet. */
  get waitingBytes(): number {
    return this.#partsBytes + this.#socket.writableLength;
  }

  /** Total bytes that the operating system has accepted. */
  get takenBytes(): number {
    return this.#writtenBytes - this.#socket.writableLength;
  }

  /** Writes or queues the parts. Returns false if the caller should wait for the socket to drain. */
  write(parts: readonly Uint8Array[]): boolean {
    if (parts.length === 1 && this.#parts.length === 0 && parts[0]!.length <= maxBufferedBytes)
      return this.#writePart(parts[0]!);
    for (const part of parts) {
      if (part.length > maxBufferedBytes) this.#parts.push(...inParts(part, maxBufferedBytes));
      else if (part.length > 0) this.#parts.push(part);
      this.#partsBytes += part.length;
    }
    return this.flush();
  }

  /** Writes queued parts, and returns whether the socket accepts more. Call this when the socket has drained. */
  flush(maxBytes: number = maxBufferedBytes): boolean {
    let canWrite = !this.#socket.writableNeedDrain;
    let at = 0;
    this.#socket.cork();
    for (; at < this.#parts.length && this.#socket.writableLength < maxBytes; at++)
      canWrite = this.#writePart(this.#parts[at]!);
    this.#socket.uncork();
    for (let i = 0; i < at; i++) this.#partsBytes -= this.#parts[i]!.length;
    this.#parts = at === this.#parts.length ? [] : this.#parts.slice(at);
    return canWrite && this.#parts.length === 0;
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
  return '_handle' in stream;
}
