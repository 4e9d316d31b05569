import { Duplex } from 'node:stream';
import type { RespConnection } from '#redis';
import type { PeerCertificate } from '../../config/security/tls.ts';
import type { RelayEnd, RelayedClient, ToThread } from './messages.ts';
import { compact } from './outbox.ts';

/**
 * How many response bytes the I/O thread may buffer before writes block. This is less than the amount that any client
 * is allowed to leave unread.
 */
const windowBytes = 16_384;
/** Client input is acknowledged in batches of this size, which must be smaller than the I/O thread's window. */
const ackBytes = 32_768;

/**
 * The main thread's end of a connection that an I/O thread has accepted. It implements the subset of `Socket` that the
 * protocol servers use.
 */
export class RelayedSocket extends Duplex implements RelayEnd {
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  readonly peerCertificate: PeerCertificate | undefined;
  /** Makes callers treat this like a TLS socket, where a chunk counts as pending until all of it is sent. */
  readonly encrypted = true;
  /** Total bytes received from the client. */
  receivedBytes = 0;
  /** Set for a RESP connection. */
  respConnection: Pick<RespConnection, 'isPlainAndIdle' | 'failPipeline' | 'client'> | undefined;
  readonly id: number;
  readonly #send: (message: ToThread) => void;
  /** Received bytes that have not been acknowledged to the I/O thread yet. */
  #unacknowledgedInputBytes = 0;
  #unacknowledgedOutputBytes = 0;
  /** The callback of a `_write` or `_final` that is waiting for the I/O thread to acknowledge output. */
  #pendingWriteCallback: (() => void) | undefined;
  #timeoutMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #wasClosedByIoThread = false;
  /**
   * Whether the output has ended, and `finish` is waiting for the I/O thread to send the last bytes. Without this wait,
   * a shutdown would lose those bytes.
   */
  #isFlushing = false;

  constructor(id: number, { address, port, certificate }: RelayedClient, send: (message: ToThread) => void) {
    super({ allowHalfOpen: true });
    this.id = id;
    this.#send = send;
    this.remoteAddress = address;
    this.remotePort = port;
    this.peerCertificate = certificate;
  }

  /** Handles bytes from the client. */
  receive(bytes: Uint8Array): void {
    this.#refreshTimeout();
    this.receivedBytes += bytes.length;
    this.#unacknowledgedInputBytes += bytes.length;
    const wantsMore = this.push(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
    // Under backpressure, the acknowledgment waits for `_read`, so that the I/O thread pauses the client.
    if (wantsMore) this.#acknowledgeInputIfDue();
  }

  /** Handles a half-close by the client. */
  receiveEnd(): void {
    this.push(null);
  }

  /** Handles the end of the connection or of its I/O thread. */
  receiveClose(): void {
    this.#wasClosedByIoThread = true;
    this.destroy();
  }

  /** Handles an acknowledgment that bytes were written to the client's socket. */
  onAcknowledged(bytes: number): void {
    this.#refreshTimeout();
    this.#unacknowledgedOutputBytes -= bytes;
    if (this.#unacknowledgedOutputBytes > (this.#isFlushing ? 0 : windowBytes)) return;
    const callback = this.#pendingWriteCallback;
    this.#pendingWriteCallback = undefined;
    callback?.();
  }

  /** Like `Socket.setTimeout`: emits `timeout` after this period of inactivity. 0 disables the timeout. */
  setTimeout(timeoutMs: number, onTimeout?: () => void): this {
    this.#timeoutMs = timeoutMs;
    if (onTimeout) {
      if (timeoutMs === 0) this.off('timeout', onTimeout);
      else this.once('timeout', onTimeout);
    }
    clearTimeout(this.#timer);
    this.#timer = timeoutMs === 0 ? undefined : setTimeout(() => this.emit('timeout'), timeoutMs).unref();
    return this;
  }

  /** Like `Socket.destroySoon`: closes the connection once all data has been written. */
  destroySoon(): void {
    if (this.writable) this.end();
    if (this.writableFinished) this.destroy();
    else this.once('finish', () => this.destroy());
  }

  // The following methods do nothing, because the I/O thread configures the real socket.
  setNoDelay(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  override _read(): void {
    this.#acknowledgeInputIfDue();
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, callback: () => void): void {
    this.#refreshTimeout();
    this.#send(['data', this.id, compact(chunk)]);
    this.#unacknowledgedOutputBytes += chunk.length;
    if (this.#unacknowledgedOutputBytes <= windowBytes) callback();
    else this.#pendingWriteCallback = callback;
  }

  override _writev(chunks: { readonly chunk: Buffer }[], callback: () => void): void {
    const bytes = chunks.length === 1 ? chunks[0]!.chunk : Buffer.concat(chunks.map(({ chunk }) => chunk));
    this._write(bytes, 'binary', callback);
  }

  override _final(done: () => void): void {
    this.#send(['end', this.id]);
    this.#isFlushing = true;
    if (this.#unacknowledgedOutputBytes === 0) done();
    else this.#pendingWriteCallback = done;
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    clearTimeout(this.#timer);
    if (!this.#wasClosedByIoThread) this.#send(['close', this.id]);
    done(error);
  }

  #acknowledgeInputIfDue(): void {
    if (this.#unacknowledgedInputBytes < ackBytes) return;
    this.#send(['accepted', this.id, this.#unacknowledgedInputBytes]);
    this.#unacknowledgedInputBytes = 0;
  }

  #refreshTimeout(): void {
    if (this.#timeoutMs > 0) this.#timer?.refresh();
  }
}
