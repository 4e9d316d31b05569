import { randomBytes } from 'node:crypto';
import { connect as connectTcp, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { type Clock, formatAddress } from '#base';
import { CacheError } from '../errors.ts';
import { createMessageReader, FrameCipher, frame, maxHandshakeBytes } from './frame.ts';
import { type Identity, nonceBytes, readReply, writeHello } from './handshake.ts';
import type { TlsMaterial } from './listener.ts';

export interface LinkOptions {
  readonly identity: Identity;
  readonly peer: string;
  /** Identifies the run of the peer that gossip has announced. The handshake fails if another run replies. */
  readonly peerIncarnation?: string | undefined;
  readonly host: string;
  readonly port: number;
  readonly tls: TlsMaterial | undefined;
  readonly clock: Clock;
  /** Returns a random number from 0 to 1, used to add jitter to reconnects. */
  readonly random: () => number;
  readonly maxQueueBytes: number;
  readonly onOpen: () => void;
  readonly onError: (error: Error) => void;
}

const initialRedialMs = 50;
const maxRedialMs = 3_000;
const maxRedialDoublings = 10;
const keepAliveDelayMs = 10_000;
const handshakeTimeoutMs = 5_000;
/** Limit for messages that wait for the stream to open. Once it is open, `maxQueueBytes` applies instead. */
const maxBufferedBytes = 256 * 1024;

/** The outgoing stream to one peer. It reconnects after every failure until it is closed. */
export class Link {
  readonly #options: LinkOptions;
  #socket: Socket | undefined;
  #cipher: FrameCipher | undefined;
  /** Whether the current connection has completed its handshake. */
  #isOpen = false;
  /** Set by `close`, after which the link no longer reconnects. */
  #isStopped = false;
  #consecutiveFailures = 0;
  #cancelRedial: () => void = () => {};
  #pendingMessages: Uint8Array[] = [];
  #bufferedBytes = 0;
  /** Number of messages dropped because a queue was full. */
  overflows = 0;
  bytesSent = 0;

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#dial();
  }

  /** The bytes that the socket has not yet passed to the operating system. */
  get queuedBytes(): number {
    return this.#socket?.writableLength ?? 0;
  }

  /** Sends a message, or drops it if the queue is full. Pass `framed` if the message has already been framed. */
  send(message: Uint8Array, framed?: Buffer): void {
    const socket = this.#socket;
    if (!this.#isOpen || socket === undefined) {
      this.#buffer(message);
      return;
    }
    if (socket.writableLength > this.#options.maxQueueBytes) {
      this.overflows++;
      return;
    }
    const bytes = this.#cipher === undefined ? (framed ?? frame(message)) : frame(this.#cipher.seal(message));
    this.bytesSent += bytes.length;
    socket.write(bytes);
  }

  /** Buffers a limited amount of data until the stream opens. The peer fetches dropped updates later. */
  #buffer(message: Uint8Array): void {
    if (this.#bufferedBytes + message.length > maxBufferedBytes) {
      this.overflows++;
      return;
    }
    this.#pendingMessages.push(message);
    this.#bufferedBytes += message.length;
  }

  #sendBuffered(): void {
    const messages = this.#pendingMessages;
    this.#pendingMessages = [];
    this.#bufferedBytes = 0;
    for (const message of messages) this.send(message);
  }

  close(): void {
    this.#isStopped = true;
    this.#isOpen = false;
    this.#cancelRedial();
    this.#socket?.destroy();
  }

  #dial(): void {
    const { host, port, tls, identity, peer } = this.#options;
    const socket = tls === undefined ? connectTcp({ host, port }) : connectTls({ ...tls, host, port, servername: '' });
    this.#socket = socket;
    socket.setNoDelay(true);
    // Enable keep-alive only after connecting. Otherwise, the connection would fail on systems that do not support it.
    socket.once('connect', () => socket.setKeepAlive(true, keepAliveDelayMs));
    const nonce = randomBytes(nonceBytes);
    // Assigned when the socket connects, before any reply can arrive.
    let hello: ReturnType<typeof writeHello>;
    const reader = createMessageReader(maxHandshakeBytes, (reply) => {
      // After the handshake, the peer sends nothing on this stream.
      if (this.#isOpen) return;
      const { proof, streamKey } = readReply(peer, { ...hello, nonce }, reply, this.#options.peerIncarnation);
      socket.write(frame(proof));
      cancelTimeout();
      this.#cipher = streamKey === undefined ? undefined : new FrameCipher(streamKey);
      this.#isOpen = true;
      this.#consecutiveFailures = 0;
      this.#sendBuffered();
      this.#options.onOpen();
    });
    const cancelTimeout = this.#options.clock.after(handshakeTimeoutMs, () => {
      const message = socket.connecting
        ? `failed to connect within ${handshakeTimeoutMs} ms; check for a firewall between the nodes`
        : `no response within ${handshakeTimeoutMs} ms; the peer may be overloaded or paused`;
      socket.destroy(new CacheError('unreachable', message));
    });
    socket.once(tls === undefined ? 'connect' : 'secureConnect', () => {
      hello = writeHello(identity, nonce);
      socket.write(frame(hello.bytes));
    });
    socket.on('data', (chunk: Buffer) => {
      if (this.#isOpen) return;
      try {
        reader.push(chunk);
      } catch (error) {
        socket.destroy(error as Error);
      }
    });
    let socketError: Error | undefined;
    socket.on('error', (error) => {
      socketError = error;
    });
    socket.once('close', () => {
      cancelTimeout();
      this.#onDisconnect(socketError);
    });
  }

  /** Reports the error, if any, and reconnects with exponential backoff. */
  #onDisconnect(socketError: Error | undefined): void {
    const { host, port, peer } = this.#options;
    this.#isOpen = false;
    if (this.#isStopped) return;
    this.#consecutiveFailures++;
    if (socketError !== undefined)
      this.#options.onError(
        new CacheError(
          socketError instanceof CacheError ? socketError.code : 'unreachable',
          `peer '${peer}' at ${formatAddress(host, port)}: ${socketError.message}`,
          { cause: socketError },
        ),
      );
    const waitMs = Math.min(
      maxRedialMs,
      initialRedialMs * 2 ** Math.min(this.#consecutiveFailures, maxRedialDoublings),
    );
    this.#cancelRedial = this.#options.clock.after(waitMs * (0.5 + this.#options.random() / 2), () => this.#dial());
  }
}
