import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { ByteWriter, type Clock, systemClock, writeAndReturn } from '#base';
import type { Message } from '../core/message.ts';
import { RaftError } from '../errors.ts';
import { decodeMessages, messageSize, uncopiedSize, writeMessages } from '../wire/codec.ts';
import {
  decodeSnapshotAck,
  decodeSnapshotPiece,
  encodeSnapshotAck,
  encodeSnapshotPiece,
  type SnapshotAck,
  type SnapshotPiece,
} from '../wire/snapshot-frame.ts';
import { createFrameReader, encodeFrame, FrameKind, frameHeaderBytes, writeFrameHeader } from './frame.ts';

/** Interval at which both sides are notified of progress while a frame is arriving slowly, in milliseconds. */
const progressIntervalMs = 100;

/** Callbacks of a connection. */
export interface PeerConnectionHandler {
  onMessages(messages: readonly Message[]): void;
  onSnapshotPiece(piece: SnapshotPiece): void;
  onSnapshotAck(ack: SnapshotAck): void;
  /** `kind` is 64 to 255. `payload` is valid only until the callback returns: copy it to keep it. */
  onApplicationFrame(kind: number, payload: Uint8Array): void;
  /** Called when Raft messages are dropped because the send queue is full. */
  onDropped(): void;
  /**
   * Called while a slow frame is making progress in either direction. The peer is alive, even though heartbeats are
   * queued behind the frame.
   */
  onProgress?(): void;
  /** The last callback, called once. `error` is undefined after an orderly end. */
  onClose(error: Error | undefined): void;
}

export interface PeerConnectionOptions {
  /** Maximum size of a frame in both directions, in bytes. Default 64 MiB. */
  readonly maxFrameBytes?: number;
  /**
   * Maximum size of the send queue in bytes. Above it, Raft messages are dropped and application frames are rejected.
   * Default 32 MiB.
   */
  readonly maxOutboundBytes?: number;
  /** Interval at which an idle peer receives a ping, in milliseconds. Default 1000. */
  readonly pingIntervalMs?: number;
  /** Time without any data after which the connection is closed, in milliseconds. Default 5000. */
  readonly silenceTimeoutMs?: number;
  readonly clock?: Clock;
}

/** Counts since the connection was opened. */
export interface PeerConnectionStats {
  readonly sentBytes: number;
  readonly sentFrames: number;
  readonly receivedBytes: number;
  readonly droppedMessages: number;
}

/** Snapshot chunks of at least this size are written as a separate buffer to avoid a copy. */
const largePieceBytes = 16 * 1024;
/** Queued Raft messages below this total size share a write with the next application frame. */
const smallQueueBytes = 16 * 1024;
/** Target size of a batch. It keeps frames well below their size limit and avoids blocking the event loop. */
const maxBatchBytes = 1024 * 1024;

/**
 * Sends and receives frames over a `Duplex` (a socket, a TLS socket, a pipe) whose two ends have authenticated each
 * other. All Raft messages of one turn of the event loop are sent in one frame and one write.
 *
 * `maxOutboundBytes` limits the send queue, and `maxFrameBytes` the received frames. A peer that sends invalid data, or
 * nothing for `silenceTimeoutMs`, is disconnected.
 */
export class PeerConnection {
  readonly #stream: Duplex;
  readonly #handler: PeerConnectionHandler;
  readonly #maxFrameBytes: number;
  readonly #maxOutboundBytes: number;
  readonly #pingIntervalMs: number;
  readonly #silenceTimeoutMs: number;
  readonly #clock: Clock;
  readonly #stopPings: () => void;
  #sendQueue: Message[] = [];
  #queuedBytes = 0;
  #isFlushScheduled = false;
  #lastHeardAtMs: number;
  #lastCheckAtMs: number;
  #isOpen = true;
  #error: Error | undefined;
  #sentBytes = 0;
  #sentFrames = 0;
  #receivedBytes = 0;
  /** When the incomplete frame started to arrive, or when its progress was last reported. */
  #incompleteSinceMs: number | undefined;
  #droppedMessages = 0;

  constructor(stream: Duplex, handler: PeerConnectionHandler, options: PeerConnectionOptions = {}) {
    this.#stream = stream;
    this.#handler = handler;
    this.#maxFrameBytes = options.maxFrameBytes ?? 64 * 1024 * 1024;
    this.#maxOutboundBytes = options.maxOutboundBytes ?? 32 * 1024 * 1024;
    this.#pingIntervalMs = options.pingIntervalMs ?? 1000;
    this.#silenceTimeoutMs = options.silenceTimeoutMs ?? 5000;
    this.#clock = options.clock ?? systemClock;
    this.#lastHeardAtMs = this.#clock.monotonicMs();
    this.#lastCheckAtMs = this.#lastHeardAtMs;
    const frames = createFrameReader(this.#maxFrameBytes, (kind, payload) => this.#onFrame(kind, payload));
    stream.on('data', (chunk: Uint8Array) => {
      if (!this.#isOpen) return;
      this.#lastHeardAtMs = this.#clock.monotonicMs();
      this.#receivedBytes += chunk.length;
      try {
        this.#incompleteSinceMs ??= this.#lastHeardAtMs;
        frames.push(chunk);
        this.#reportProgress();
      } catch (error) {
        this.destroy(error as Error);
        // Invalid data from the peer only closes the connection. Rethrow anything else, so that local bugs are not
        // hidden.
        if (!(error instanceof RaftError)) throw error;
      }
    });
    stream.on('error', (error) => {
      this.#error ??= error;
    });
    stream.on('end', () => this.close());
    stream.on('close', () => this.#onClose());
    this.#stopPings = this.#clock.every(this.#pingIntervalMs, () => this.#checkLiveness());
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Size of the send queue in bytes. */
  get outboundBytes(): number {
    return this.#queuedBytes + this.#stream.writableLength;
  }

  stats(): PeerConnectionStats {
    return {
      sentBytes: this.#sentBytes,
      sentFrames: this.#sentFrames,
      receivedBytes: this.#receivedBytes,
      droppedMessages: this.#droppedMessages,
    };
  }

  /** Queues messages for this event loop turn's batch. If the queue is full, drops them and calls `onDropped`. */
  send(messages: readonly Message[]): void {
    if (!this.#isOpen) return;
    let droppedCount = 0;
    for (const message of messages) {
      const bytes = messageSize(message);
      // An empty queue accepts a message above the limit, because it could never be sent otherwise.
      if (this.outboundBytes > 0 && this.outboundBytes + bytes > this.#maxOutboundBytes) {
        droppedCount++;
        continue;
      }
      this.#sendQueue.push(message);
      this.#queuedBytes += bytes;
    }
    if (this.#sendQueue.length > 0 && !this.#isFlushScheduled) {
      this.#isFlushScheduled = true;
      process.nextTick(() => this.#flush());
    }
    if (droppedCount > 0) {
      this.#droppedMessages += droppedCount;
      this.#handler.onDropped();
    }
  }

  /** Writes a small message now, ahead of the queue. Drops it if the queue is full. */
  sendAtOnce(message: Message): void {
    const writer = new ByteWriter(messageSize(message));
    writeMessages(writer, [message]);
    this.#trySend(FrameKind.raft, writer.finish());
  }

  /** Queues the frame. Returns false if the send queue is full or the connection is closed. */
  sendSnapshotPiece(piece: SnapshotPiece): boolean {
    const payload = encodeSnapshotPiece(piece);
    if (!this.#canSend(payload.length)) return false;
    if (payload.length < largePieceBytes) this.#write([encodeFrame(FrameKind.snapshot, payload)]);
    else this.#writeLarge(FrameKind.snapshot, payload);
    return true;
  }

  /** Queues the frame. Returns false if the send queue is full or the connection is closed. */
  sendSnapshotAck(ack: SnapshotAck): boolean {
    return this.#trySend(FrameKind.snapshotAck, encodeSnapshotAck(ack));
  }

  /**
   * Sends an application frame. Application frames arrive in order. `payload` is copied. Throws a `RaftError`: `busy`
   * if the queue is full, `too-large` above the frame limit, `stopped` if the connection is closed.
   */
  sendApplicationFrame(kind: number, payload: Uint8Array): void {
    if (!Number.isInteger(kind) || kind < FrameKind.application || kind > 255)
      throw new TypeError(`kind must be an integer from ${FrameKind.application} to 255, got ${kind}`);
    if (payload.length + 1 > this.#maxFrameBytes)
      throw new RaftError('too-large', `frame is ${payload.length + 1} bytes; the limit is ${this.#maxFrameBytes}`);
    if (!this.#isOpen) throw new RaftError('stopped', 'the connection to the peer is closed');
    if (!this.#canSend(payload.length))
      throw new RaftError(
        'busy',
        `${this.outboundBytes} bytes are waiting to be sent; the limit is ${this.#maxOutboundBytes}`,
      );
    // If only a few Raft messages are queued, send them first, in the same write.
    this.#stream.cork();
    if (this.#sendQueue.length > 0 && this.#queuedBytes < smallQueueBytes) this.#writeNextBatch();
    this.#write([encodeFrame(kind, payload)]);
    this.#stream.uncork();
  }

  /** Restarts the silence timeout. Call it when the peer has sent data on another connection. */
  noteAlive(): void {
    this.#lastHeardAtMs = this.#clock.monotonicMs();
  }

  /** Closes the connection once all queued data has been sent. */
  close(): void {
    if (!this.#isOpen) return;
    while (this.#sendQueue.length > 0) this.#writeNextBatch();
    this.#isOpen = false;
    this.#stopPings();
    this.#stream.end();
    // A peer that does not read would otherwise keep the stream open forever.
    this.#clock.after(this.#silenceTimeoutMs, () => this.#stream.destroy());
  }

  /** Closes the connection immediately. */
  destroy(error?: Error): void {
    this.#error ??= error;
    this.#isOpen = false;
    this.#stopPings();
    this.#stream.destroy();
  }

  /** Like `destroy`, but also discards the data that the operating system would still try to deliver. */
  reset(error: Error): void {
    // A TLS socket cannot be reset, but the TCP socket under it can.
    const socket = (this.#stream as { _parent?: Duplex | null })._parent ?? this.#stream;
    this.#error ??= error;
    try {
      if (socket instanceof Socket && !socket.destroyed) socket.resetAndDestroy();
    } catch {
      // The socket does not use TCP.
    }
    this.destroy(error);
  }

  #trySend(kind: number, payload: Uint8Array): boolean {
    if (!this.#canSend(payload.length)) return false;
    this.#write([encodeFrame(kind, payload)]);
    return true;
  }

  /** Whether the connection is open and its send queue has space for the frame. */
  #canSend(payloadBytes: number): boolean {
    return this.#isOpen && this.outboundBytes + payloadBytes + frameHeaderBytes <= this.#maxOutboundBytes;
  }

  /**
   * Writes the queue, one batch per turn of the event loop. Encoding all entries for a new node can take a tenth of a
   * second, and would otherwise delay everything else, including heartbeats to other nodes.
   */
  #flush(): void {
    this.#isFlushScheduled = false;
    if (!this.#isOpen || this.#sendQueue.length === 0) return;
    this.#writeNextBatch();
    if (this.#sendQueue.length === 0) return;
    this.#isFlushScheduled = true;
    setImmediate(() => this.#flush());
  }

  #writeNextBatch(): void {
    const messages = this.#sendQueue;
    let count = 0;
    let bytes = 0;
    // The writer references large entries instead of copying them, so its buffer needs no space for them.
    let uncopiedBytes = 0;
    while (count < messages.length && (count === 0 || bytes < maxBatchBytes)) {
      const message = messages[count++]!;
      bytes += messageSize(message);
      uncopiedBytes += uncopiedSize(message);
    }
    this.#sendQueue = messages.slice(count);
    this.#queuedBytes -= bytes;
    const writer = new ByteWriter(frameHeaderBytes + bytes - uncopiedBytes);
    // Reserve the header. Its length field is filled in below.
    writer.u32(0).u8(FrameKind.raft);
    writeMessages(writer, count === messages.length ? messages : messages.slice(0, count));
    const parts = writer.parts();
    writeFrameHeader(parts[0]!, FrameKind.raft, writer.length - frameHeaderBytes);
    this.#write(parts);
  }

  /** Writes a frame without copying its payload, which must not be modified afterwards. */
  #writeLarge(kind: number, payload: Uint8Array): void {
    const header = new Uint8Array(frameHeaderBytes);
    writeFrameHeader(header, kind, payload.length);
    this.#write([header, payload]);
  }

  /** Sends a frame that consists of these parts. `writeAndReturn` releases a pooled buffer once it is written. */
  #write(parts: readonly Uint8Array[]): void {
    this.#sentFrames++;
    if (parts.length > 1) this.#stream.cork();
    for (const part of parts) {
      this.#sentBytes += part.length;
      writeAndReturn(this.#stream, part);
    }
    if (parts.length > 1) this.#stream.uncork();
  }

  /** Reports that a slow frame is still arriving. The sender is notified with a pong that has a payload. */
  #reportProgress(): void {
    if (this.#incompleteSinceMs === undefined || this.#lastHeardAtMs - this.#incompleteSinceMs < progressIntervalMs)
      return;
    this.#incompleteSinceMs = this.#lastHeardAtMs;
    this.#trySend(FrameKind.pong, Uint8Array.of(1));
    this.#handler.onProgress?.();
  }

  #onFrame(kind: number, payload: Uint8Array): void {
    this.#incompleteSinceMs = undefined;
    if (!this.#isOpen) return;
    if (kind >= FrameKind.application) {
      this.#handler.onApplicationFrame(kind, payload);
      return;
    }
    switch (kind) {
      case FrameKind.raft:
        this.#handler.onMessages(decodeMessages(toOwnedBytes(payload)));
        return;
      case FrameKind.snapshot:
        this.#handler.onSnapshotPiece(decodeSnapshotPiece(toOwnedBytes(payload)));
        return;
      case FrameKind.snapshotAck:
        this.#handler.onSnapshotAck(decodeSnapshotAck(payload));
        return;
      case FrameKind.ping:
        this.#trySend(FrameKind.pong, new Uint8Array(0));
        return;
      case FrameKind.pong:
        // A payload marks a progress report (see `#reportProgress`).
        if (payload.length > 0) this.#handler.onProgress?.();
        return;
      default:
        throw new RaftError('corrupt', `received a frame of unknown kind ${kind}`);
    }
  }

  #checkLiveness(): void {
    const nowMs = this.#clock.monotonicMs();
    // After a process pause, this timer fires before pending data is read, so do not count the pause as silence.
    if (nowMs - this.#lastCheckAtMs > 2 * this.#pingIntervalMs) this.#lastHeardAtMs = nowMs;
    this.#lastCheckAtMs = nowMs;
    const silentMs = nowMs - this.#lastHeardAtMs;
    // Do not reset the connection: a paused follower must still find the last entries of a leader that then stops.
    if (silentMs >= this.#silenceTimeoutMs)
      this.destroy(new RaftError('io', `the peer sent nothing for ${Math.round(silentMs)} ms`));
    else if (silentMs >= this.#pingIntervalMs / 2) this.#trySend(FrameKind.ping, new Uint8Array(0));
  }

  #onClose(): void {
    this.#isOpen = false;
    this.#stopPings();
    this.#sendQueue = [];
    this.#queuedBytes = 0;
    this.#handler.onClose(this.#error);
  }
}

/**
 * Returns a payload that is safe to retain. A large frame that arrived in several parts already has its own buffer. Any
 * other payload is copied, so that an entry does not pin the socket's entire buffer. Note that `Buffer.slice` would not
 * copy.
 */
function toOwnedBytes(payload: Uint8Array): Uint8Array {
  return payload.buffer.byteLength <= payload.length + frameHeaderBytes ? payload : new Uint8Array(payload);
}
