import { randomBytes } from 'node:crypto';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { BytesError, type Clock } from '#base';
import { CacheError } from '../errors.ts';
import { createMessageReader, FrameCipher, frame, maxHandshakeBytes, maxMessageBytes } from './frame.ts';
import {
  type Hello,
  type Identity,
  nonceBytes,
  readHello,
  readProof,
  writeRejection,
  writeReply,
} from './handshake.ts';

/** Options for `node:tls`, in PEM format. Both sides must present a certificate signed by `ca` (mTLS). */
export interface TlsMaterial {
  readonly key: string | Buffer;
  readonly cert: string | Buffer;
  readonly ca: string | Buffer;
}

export interface ListenerOptions {
  readonly identity: Identity;
  readonly tls: TlsMaterial | undefined;
  readonly clock: Clock;
  /** Called with each message. If it throws, the connection to the peer is closed. */
  readonly onMessage: (from: string, message: Uint8Array) => void;
  readonly onError: (error: Error) => void;
}

const keepAliveDelayMs = 10_000;
const handshakeTimeoutMs = 5_000;
/** Maximum number of streams that have not authenticated. */
const maxUnauthenticated = 64;

/** Accepts incoming streams, on which peers send their messages. */
export class Listener {
  readonly #options: ListenerOptions;
  #server: Server;
  readonly #sockets = new Set<Socket>();
  /** The stream of each peer. A new stream replaces the old one. */
  readonly #socketsByPeer = new Map<string, Socket>();
  #pendingHandshakes = 0;
  /** Number of connections that were rejected, or closed because of an invalid message. */
  refusals = 0;
  bytesReceived = 0;

  constructor(options: ListenerOptions) {
    this.#options = options;
    this.#server = this.#createServer();
  }

  #createServer(): Server {
    const onSocket = (socket: Socket): void => this.#accept(socket);
    const { tls } = this.#options;
    const server =
      tls === undefined
        ? createServer(onSocket)
        : createTlsServer({ ...tls, requestCert: true, rejectUnauthorized: true }, onSocket);
    return server.on('tlsClientError', () => this.refusals++);
  }

  /** Starts listening, and returns the port. If `port` is 0, selects a free port that is not in `reservedPorts`. */
  async listen(host: string, port: number, reservedPorts: readonly number[] = []): Promise<number> {
    const boundPort = await this.#bind(host, port);
    if (port !== 0 || !reservedPorts.includes(boundPort)) return boundPort;
    // Keep the port until the system has chosen another one.
    const previousServer = this.#server;
    this.#server = this.#createServer();
    return this.listen(host, port, reservedPorts).finally(() => previousServer.close());
  }

  #bind(host: string, port: number): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      // Without `exclusive`, node:cluster workers would share the port and receive each other's peers.
      this.#server.listen({ host, port, exclusive: true }, () => {
        this.#server.off('error', reject);
        this.#server.on('error', this.#options.onError);
        resolve((this.#server.address() as AddressInfo).port);
      });
    });
  }

  /** Closes the stream of a peer that has left or sends invalid messages. */
  drop(peer: string): void {
    this.#socketsByPeer.get(peer)?.destroy();
  }

  close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    return new Promise((resolve) => this.#server.close(() => resolve()));
  }

  #accept(socket: Socket): void {
    if (this.#pendingHandshakes >= maxUnauthenticated) {
      this.refusals++;
      socket.destroy();
      return;
    }
    this.#pendingHandshakes++;
    this.#sockets.add(socket);
    socket.setKeepAlive(true, keepAliveDelayMs);
    const stream: IncomingStream = new IncomingStream(
      socket,
      this.#options.identity,
      () => {
        endHandshake();
        this.#socketsByPeer.get(stream.peer)?.destroy();
        this.#socketsByPeer.set(stream.peer, socket);
      },
      (message) => this.#options.onMessage(stream.peer, message),
    );
    let isHandshakePending = true;
    const endHandshake = (): void => {
      if (isHandshakePending) this.#pendingHandshakes--;
      isHandshakePending = false;
      cancelTimeout();
    };
    const cancelTimeout = this.#options.clock.after(handshakeTimeoutMs, () => socket.destroy());
    socket.on('data', (chunk: Buffer) => {
      this.bytesReceived += chunk.length;
      try {
        stream.push(chunk);
      } catch (error) {
        this.#reject(socket, stream, error as Error);
      }
    });
    socket.on('error', () => {});
    socket.once('close', () => {
      endHandshake();
      this.#sockets.delete(socket);
      if (this.#socketsByPeer.get(stream.peer) === socket) this.#socketsByPeer.delete(stream.peer);
    });
  }

  /** Closes a stream and reports the error. A peer that fails the handshake is told the reason first. */
  #reject(socket: Socket, stream: IncomingStream, error: Error): void {
    this.refusals++;
    const isPeerError = error instanceof CacheError || error instanceof BytesError;
    if (!stream.isAuthenticated && isPeerError)
      socket.end(frame(writeRejection(error.message)), () => socket.destroy());
    else socket.destroy();
    // `nonsense` is the error code for a malformed message. Errors that the peer did not cause are reported unchanged.
    const fallbackCode = isPeerError ? 'nonsense' : undefined;
    const code = error instanceof CacheError ? error.code : fallbackCode;
    const sender = stream.peer === '' ? `a peer at ${socket.remoteAddress}` : `peer '${stream.peer}'`;
    const message = `dropped the connection from ${sender}: ${error.message}`;
    this.#options.onError(code === undefined ? error : new CacheError(code, message, { cause: error }));
  }
}

/** An incoming stream: first the handshake, then messages. */
class IncomingStream {
  readonly #identity: Identity;
  readonly #socket: Socket;
  readonly #onAuthenticated: () => void;
  readonly #onMessage: (message: Uint8Array) => void;
  readonly #reader = createMessageReader(maxHandshakeBytes, (bytes) => this.#onFrame(bytes));
  readonly #nonce = randomBytes(nonceBytes);
  #hello: Hello | undefined;
  #cipher: FrameCipher | undefined;
  isAuthenticated = false;

  constructor(
    socket: Socket,
    identity: Identity,
    onAuthenticated: () => void,
    onMessage: (message: Uint8Array) => void,
  ) {
    this.#socket = socket;
    this.#identity = identity;
    this.#onAuthenticated = onAuthenticated;
    this.#onMessage = onMessage;
  }

  /** The ID that the peer claims, or an empty string before its hello. */
  get peer(): string {
    return this.#hello?.node ?? '';
  }

  push(chunk: Uint8Array): void {
    this.#reader.push(chunk);
  }

  #onFrame(bytes: Uint8Array): void {
    if (this.isAuthenticated) this.#onMessage(this.#cipher === undefined ? bytes : this.#cipher.open(bytes));
    else if (this.#hello === undefined) {
      this.#hello = readHello(this.#identity, bytes);
      this.#socket.write(frame(writeReply(this.#identity, this.#hello, this.#nonce)));
    } else {
      const key = readProof(this.#identity, this.#hello, this.#nonce, bytes);
      this.#cipher = key === undefined ? undefined : new FrameCipher(key);
      this.isAuthenticated = true;
      this.#reader.maxBytes = maxMessageBytes;
      this.#onAuthenticated();
    }
  }
}
