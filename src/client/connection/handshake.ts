import { connect, isIP, type Socket } from 'node:net';
import { checkServerIdentity, type SecureContext, connect as tlsConnect } from 'node:tls';
import { type Address, realTimers } from '#base';
import { ClientSession, type PingInterval } from '#grpc/client';
import {
  ConnectError,
  type ConnectFault,
  closedAfterHandshake,
  closedSilently,
  noAnswer,
  notGrpc,
  socketFault,
  tlsFault,
} from '../errors/connect-fault.ts';
import { type HttpProxy, openTunnel } from './proxy.ts';
import type { Resolver } from './resolver.ts';

/** How to reach one server. */
export interface Route {
  readonly target: Address;
  readonly proxy: HttpProxy | undefined;
  readonly tls: RouteTls | undefined;
  /** Resolves the name of the proxy if there is one, and otherwise the name of the target. */
  readonly resolver: Resolver;
  readonly pingInterval?: PingInterval;
}

/** The owner of a connection attempt. */
export interface Dialer {
  /** Whether any call is waiting for the connection. */
  isAwaited(): boolean;
  onClose(session: ClientSession): void;
}

interface RouteTls {
  readonly context: SecureContext;
  /** The expected name in the server's certificate. */
  readonly name: string;
  /** Whether the client has a certificate. */
  readonly hasCertificate: boolean;
}

/** The response size limit. It is well above the largest valid response, which holds 32 MiB of values. */
const maxMessageBytes = 256 * 1_048_576;
/** How often to check whether a pending TCP connection is still needed. Long enough to survive one lost SYN. */
const awaitedCheckMs = 1_500;

/**
 * Connects to one IP address of the server or its proxy. Opens the TCP connection, sets up the proxy tunnel and TLS if
 * needed, and waits for the server's HTTP/2 settings, all before any call is sent. Rejects with a `ConnectError`.
 * `signal` cancels the attempt, but does not affect an established session.
 */
export async function handshake(
  ip: string,
  { target, proxy, tls, pingInterval }: Route,
  signal: AbortSignal,
  { isAwaited, onClose }: Dialer,
): Promise<ClientSession> {
  // It is safe to unref the socket, because each waiting call has a timer that keeps the process alive.
  const tcpSocket = openSocket({ host: ip, port: (proxy ?? target).port }, tls === undefined).unref();
  let socket = tcpSocket;
  const destroy = (): void => {
    socket.destroy();
    tcpSocket.destroy();
  };
  signal.addEventListener('abort', destroy);
  try {
    await waitForConnect(tcpSocket, isAwaited);
    if (proxy) await openTunnel(tcpSocket, proxy, target);
    if (tls) {
      socket = startTls(tcpSocket, tls);
      await waitForEvent(socket, 'secureConnect', (error) => tlsFault(error, tls.name, tls.hasCertificate));
    }
    return await startSession(socket, tls, pingInterval, onClose);
  } catch (error) {
    destroy();
    throw error;
  } finally {
    signal.removeEventListener('abort', destroy);
  }
}

/**
 * All plaintext connections share this read buffer, because allocating for each read would dominate the cost of a large
 * value.
 */
let readBuffer: Buffer | undefined;
const readBufferBytes = 262_144;

/** Opens a TCP connection. If `sharesBuffer` is set, a `data` event's bytes are valid only during that event. */
function openSocket(address: Address, sharesBuffer: boolean): Socket {
  if (!sharesBuffer) return connect({ ...address, noDelay: true });
  readBuffer ??= Buffer.allocUnsafeSlow(readBufferBytes);
  const buffer = readBuffer;
  const callback = (length: number, bytes: Uint8Array): boolean => {
    socket.emit('data', Buffer.from(bytes.buffer, bytes.byteOffset, length));
    return true;
  };
  const socket = connect({ ...address, noDelay: true, onread: { buffer, callback } });
  return socket;
}

/**
 * Waits for the socket to connect. A pending TCP connection keeps the process alive despite `unref`, so it is abandoned
 * once no call is waiting for it.
 */
function waitForConnect(socket: Socket, isAwaited: () => boolean): Promise<void> {
  let timer: NodeJS.Timeout;
  return new Promise<void>((resolve, reject) => {
    timer = realTimers
      .setInterval(() => {
        if (!isAwaited()) reject(new ConnectError(noAnswer));
      }, awaitedCheckMs)
      .unref();
    waitForEvent(socket, 'connect', socketFault).then(resolve, reject);
  }).finally(() => realTimers.clearInterval(timer));
}

/** Waits for a socket event. The error listener stays installed, because an unhandled error would crash the process. */
function waitForEvent(socket: Socket, event: string, faultOf: (error: Error) => ConnectFault): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.once(event, resolve);
    socket.on('error', (cause) => reject(new ConnectError(faultOf(cause), cause)));
    socket.once('close', () => reject(new ConnectError(closedSilently)));
  });
}

/** Starts TLS on a socket. An IP address is not sent as the server name (RFC 6066 §3). */
function startTls(socket: Socket, { context, name }: RouteTls): Socket {
  return tlsConnect({
    socket,
    secureContext: context,
    ALPNProtocols: ['h2'],
    ...(isIP(name) === 0 ? { servername: name } : {}),
    checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate),
  });
}

/** Starts HTTP/2, and resolves when the server's settings arrive. `onClose` is called whenever the session closes. */
function startSession(
  socket: Socket,
  tls: RouteTls | undefined,
  pingInterval: PingInterval | undefined,
  onClose: (session: ClientSession) => void,
): Promise<ClientSession> {
  return new Promise((resolve, reject) => {
    // In TLS 1.3, a server may reject the client's certificate after the client has completed the handshake.
    if (tls)
      socket.on('error', (cause) => reject(new ConnectError(tlsFault(cause, tls.name, tls.hasCertificate), cause)));
    const session: ClientSession = new ClientSession(socket, {
      maxMessageBytes,
      pingInterval,
      onReady: () => resolve(session),
      onClose: (violation) => {
        // A server that silently closes a plaintext connection may expect TLS, which a probe can find out.
        const closeFault = tls?.hasCertificate ? closedAfterHandshake : { ...closedSilently, isGuess: !tls };
        reject(new ConnectError(violation ? notGrpc : closeFault, violation));
        onClose(session);
      },
    });
  });
}
