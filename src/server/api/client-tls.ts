import type { Socket } from 'node:net';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import { type Logger, RepeatFilter, settingName, systemClock } from '#base';
import { Mux, type Route, tls } from '#mux';
import { deriveCertificate, loopbackNames } from '../config/security/derived-certificate.ts';
import { isFromThisMachine, refusePlain } from './plain-clients.ts';

const handshakeTimeoutMs = 10_000;

/**
 * Accepts both TLS and plaintext on an embedded node's client ports. The certificate is derived from the node's secret.
 */
export class ClientTls {
  /** Whether plain connections from other machines are rejected. */
  isRequired = false;
  readonly #secret: string;
  readonly #logger: Logger;
  readonly #serve: (socket: Socket) => void;
  readonly #names = new Set(loopbackNames);
  readonly #warnings = new RepeatFilter(systemClock);
  readonly #routes: readonly Route[] = [
    { name: 'tls', matcher: tls, accept: (socket) => this.#acceptTls(socket) },
    { name: 'plain', matcher: () => 'yes', accept: (socket) => this.#acceptPlain(socket) },
  ];
  readonly #mux = new Mux({ routes: this.#routes, allowsSilence: true });
  /** Created for the first TLS client. */
  #server: Server | undefined;

  /** `serve` receives each admitted connection, decrypted and paused. */
  constructor(secret: string, logger: Logger, serve: (socket: Socket) => void) {
    this.#secret = secret;
    this.#logger = logger;
    this.#serve = serve;
  }

  /**
   * Adds host names to the certificate. They must be known in advance, because ioredis and node-redis do not send SNI.
   */
  addNames(names: readonly string[]): void {
    for (const name of names) this.#names.add(name);
    // The next TLS client creates a server with a new certificate.
    this.#server = undefined;
  }

  accept(socket: Socket): void {
    this.#mux.route(socket, this.#routes);
  }

  #acceptPlain(socket: Socket): void {
    if (!this.isRequired || isFromThisMachine(socket)) return this.#serve(socket);
    this.#warn(
      socket,
      `rejected a plaintext client because ${settingName('tls-only')} is set; clients must connect with rediss://`,
    );
    refusePlain(socket);
  }

  #acceptTls(socket: Socket): void {
    this.#server ??= createServer(
      {
        ...deriveCertificate(this.#secret, 'client', [...this.#names]),
        handshakeTimeout: handshakeTimeoutMs,
        ALPNProtocols: ['http/1.1', 'h2'],
      },
      (tlsSocket) => this.#onSecureConnection(tlsSocket),
    ).on('tlsClientError', (_, tlsSocket) => this.#onHandshakeFailure(tlsSocket));
    // A client that rejects the certificate may only half-close. The handshake must then fail instead of waiting.
    socket.allowHalfOpen = false;
    this.#server.emit('connection', socket);
  }

  #onSecureConnection(tlsSocket: TLSSocket): void {
    tlsSocket.allowHalfOpen = true;
    tlsSocket.on('error', () => tlsSocket.destroy());
    // Node.js clients check the certificate after the handshake, so a rejection looks like a close without any data.
    tlsSocket.once('close', () => {
      if (tlsSocket.bytesRead === 0) this.#onHandshakeFailure(tlsSocket);
    });
    this.#serve(tlsSocket.pause());
  }

  #onHandshakeFailure(tlsSocket: TLSSocket): void {
    this.#warn(
      tlsSocket,
      'a TLS client disconnected without sending a command, and may have rejected the certificate. Check that it connects to one of ' +
        `${[...this.#names].join(', ')} (${settingName('tls-names')}), and that it trusts the output of ` +
        '`dcache certificate` for the current secret, for example through NODE_EXTRA_CA_CERTS',
    );
    tlsSocket.destroy();
  }

  #warn({ remoteAddress }: Socket, message: string): void {
    if (this.#warnings.tryRecord(message)) this.#logger.warn({ from: remoteAddress }, message);
  }
}
