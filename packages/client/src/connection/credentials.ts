import { isIP, type Socket } from 'node:net';
import { checkServerIdentity, type SecureContext, connect as tlsConnect } from 'node:tls';
import { CallCredentials, ChannelCredentials } from '@grpc/grpc-js';
import { type ConnectFault, silence, silenceAtCertificate, tlsFault } from '../errors/connect-fault.js';
import { secureContext, type TlsOptions } from '../options/tls.js';

type Connector = ReturnType<ChannelCredentials['_createSecureConnector']>;

/**
 * Secures the connections to one server with TLS, or not at all. Replaces the credentials of grpc-js, which send an IP
 * address as the server name, contrary to RFC 6066 §3, and report failures only as text. The methods with underscores
 * have types, but may change in a minor version, so package.json limits the version (`~`).
 */
export class LinkCredentials extends ChannelCredentials {
  readonly #secure: SecureContext | undefined;
  readonly #name: string;
  readonly #hasCertificate: boolean;
  readonly #sockets = new Set<Socket>();
  /** Connections whose TLS handshake is not complete. */
  readonly #inHandshake = new Set<Socket>();
  #isClosed = false;
  /**
   * Why the last connection failed after TCP was established. Remains set during the next attempt, because a call may
   * ask for it only then.
   */
  fault: ConnectFault | undefined;

  /** Throws the error of OpenSSL for an invalid certificate or key. */
  constructor(host: string, tls: TlsOptions | undefined) {
    super();
    this.#name = tls?.serverName ?? host;
    this.#hasCertificate = tls?.cert !== undefined;
    this.#secure = tls && secureContext(tls);
  }

  override _isSecure(): boolean {
    return this.#secure !== undefined;
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  override _createSecureConnector(_target: unknown, _options: unknown, credentials?: CallCredentials): Connector {
    const callCredentials = credentials ?? CallCredentials.createEmpty();
    return {
      connect: async (socket) => {
        // `close` aborts the socket, possibly when nothing else listens to it (`dial.ts`).
        socket.on('error', () => {});
        // The client may have been closed during the connection attempt. An exception here closes the connection.
        if (this.#isClosed) throw new Error('the client was closed');
        return this.#secure ? { socket: await this.#encrypt(socket, this.#secure), secure: true } : this.#watch(socket);
      },
      waitForReady: async () => {},
      getCallCredentials: () => callCredentials,
      destroy: () => {},
    };
  }

  /** Closes connections that are not yet usable, which grpc-js leaves open. */
  close(): void {
    this.#isClosed = true;
    for (const socket of this.#sockets) if (socket.bytesRead === 0 || this.#inHandshake.has(socket)) socket.destroy();
  }

  #keep(socket: Socket): void {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
  }

  #watch(socket: Socket): { socket: Socket; secure: boolean } {
    this.#keep(socket);
    socket.once('close', () => {
      this.fault = socket.bytesRead === 0 ? { ...silence, isGuess: true } : undefined;
    });
    return { socket, secure: false };
  }

  #encrypt(plain: Socket, secureContext: SecureContext): Promise<Socket> {
    const name = this.#name;
    return new Promise((resolve, reject) => {
      const socket = tlsConnect(
        {
          socket: plain,
          secureContext,
          ALPNProtocols: ['h2'],
          ...(isIP(name) === 0 ? { servername: name } : {}),
          checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate),
        },
        () => {
          this.#inHandshake.delete(socket);
          resolve(socket);
        },
      );
      let own: ConnectFault | undefined;
      this.#keep(socket);
      this.#inHandshake.add(socket);
      // In TLS 1.3, a server may refuse the client's certificate after the client has completed the handshake.
      socket.on('error', (error) => {
        own = tlsFault(error, name, this.#hasCertificate);
        this.fault = own;
        reject(error);
      });
      socket.once('close', () => {
        this.#inHandshake.delete(socket);
        if (socket.bytesRead === 0) own ??= this.#hasCertificate ? silenceAtCertificate : silence;
        this.fault = own;
        reject(new Error('the connection was closed'));
      });
    });
  }
}
