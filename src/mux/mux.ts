import { createServer, type ListenOptions, type Server, type Socket } from 'node:net';
import { type Clock, formatAddress, type Logger, silentLogger, systemClock } from '#base';
import { MuxError } from './errors.ts';
import type { Matcher } from './matchers.ts';

/** A protocol on the port. */
export interface Route {
  /** The name for logs and counters. */
  readonly name: string;
  readonly matcher: Matcher;
  /**
   * Takes over the connection. The socket is paused, its sniffed bytes are put back, and the mux's sniffing listeners
   * are removed. If this throws, the connection is closed.
   */
  readonly accept: (socket: Socket) => void;
  /**
   * Called if this route still needs more bytes at `maxSniffBytes`, to send an error. Default: close the connection.
   */
  readonly overlong?: (socket: Socket) => void;
  /**
   * Set this if the first bytes do not identify the client, as with TLS. At `maxConnections`, the connection can then
   * be evicted until you call `settle`, or `route` identifies its inner stream. Default false.
   */
  readonly isProvisional?: boolean;
}

export interface MuxOptions {
  /** Checked in order. The first `yes` wins, but only if all routes before it returned `no`. */
  readonly routes: readonly Route[];
  /** Maximum number of bytes that are checked before an unknown connection is closed. Default 16,384. */
  readonly maxSniffBytes?: number;
  /** Time limit for the first bytes in milliseconds. Default 10,000. */
  readonly sniffTimeoutMs?: number;
  /**
   * Whether a connection may stay open without sending anything, as pooled connections do. Such connections are closed
   * first when `maxConnections` is reached. Default false, which requires the first bytes within `sniffTimeoutMs`.
   */
  readonly allowsSilence?: boolean;
  /**
   * Maximum number of open connections of all protocols. If the port is full, a new connection replaces the oldest one
   * whose protocol is not yet known. If there is none, the new one is closed. Default 10,000.
   */
  readonly maxConnections?: number;
  /** Sent before closing a connection whose protocol is not recognized. By default, nothing is sent. */
  readonly refusal?: Uint8Array;
  /**
   * A connection count shared by all muxes on the port, to which `maxConnections` then applies. By default, each mux
   * counts only its own connections.
   */
  readonly count?: SharedCount;
  /**
   * Called for each connection that `listen` accepts, before anything is read. Return true to take it over, and the mux
   * will neither count nor serve it.
   */
  readonly divert?: (socket: Socket) => boolean;
  /** Called for each connection that `listen` accepts. */
  readonly onAccept?: (() => void) | undefined;
  readonly logger?: Logger;
  /** Defaults to the system clock. */
  readonly clock?: Clock;
}

/** A connection counter shared by several muxes. */
export interface SharedCount {
  change(by: 1 | -1): void;
  readonly total: number;
}

/** Up to this length, the matchers are called for each received chunk. */
const eagerMatchBytes = 1_024;
const lineFeed = 0x0a;

/** Connection counters since the mux was created. */
export interface MuxStats {
  readonly open: number;
  /** Number of accepted connections for each route. */
  readonly accepted: Readonly<Record<string, number>>;
  /** Connections that were closed because no route matched their first bytes. */
  readonly refused: number;
  /** Connections that were closed because their first bytes did not arrive in time. */
  readonly timedOut: number;
  /** Connections that were closed or replaced because the port was full. */
  readonly dropped: number;
}

/**
 * Serves several protocols on one TCP port. It reads (sniffs) the first bytes of each connection until a route matches,
 * with limits for size and time. Then it passes the socket to the route, as if the route had accepted it.
 *
 * It keeps track of routed connections too, so that it can enforce `maxConnections` and close them all.
 */
export class Mux {
  readonly #routes: readonly Route[];
  readonly #maxSniffBytes: number;
  readonly #sniffTimeoutMs: number;
  readonly #allowsSilence: boolean;
  readonly #refusal: Uint8Array | undefined;
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #servers: Server[] = [];
  readonly #maxConnections: number;
  readonly #sharedCount: SharedCount | undefined;
  readonly #divert: MuxOptions['divert'];
  readonly #onAccept: MuxOptions['onAccept'];
  readonly #sockets = new Set<Socket>();
  /**
   * Connections whose protocol is not yet known, oldest first. A client that sends its request immediately stays here
   * only briefly, so an attacker would need thousands of connections in that time to evict it. A per-address limit
   * would be less effective, and would penalize proxies.
   */
  readonly #unidentifiedSockets = new Set<Socket>();
  /**
   * Connections of provisional routes, by their remote address. A stream within the connection has the same address.
   */
  readonly #provisionalSockets = new Map<string, Socket>();
  readonly #acceptedByRoute = new Map<string, number>();
  #refusedCount = 0;
  #timedOutCount = 0;
  #droppedCount = 0;

  constructor(options: MuxOptions) {
    this.#routes = options.routes;
    this.#maxSniffBytes = options.maxSniffBytes ?? 16_384;
    this.#sniffTimeoutMs = options.sniffTimeoutMs ?? 10_000;
    this.#allowsSilence = options.allowsSilence ?? false;
    this.#refusal = options.refusal;
    this.#logger = options.logger ?? silentLogger;
    this.#clock = options.clock ?? systemClock;
    for (const route of this.#routes) this.#acceptedByRoute.set(route.name, 0);
    this.#maxConnections = options.maxConnections ?? 10_000;
    this.#sharedCount = options.count;
    this.#divert = options.divert;
    this.#onAccept = options.onAccept;
  }

  /**
   * Starts listening. Port 0 selects a free port. Can be called again to listen on another address with the same port.
   * Rejects with a `MuxError` that names the address. If `isShared` is set, other muxes can bind the same address, and
   * the system divides the connections between them (on Linux).
   */
  listen(
    host: string,
    port: number,
    { isShared = false }: { readonly isShared?: boolean } = {},
  ): Promise<{ readonly host: string; readonly port: number }> {
    // Allow half-open connections, because an HTTP client may close its side after the request.
    const options = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 15_000 };
    const server = createServer({ ...options, pauseOnConnect: this.#divert !== undefined }, (socket) => {
      this.#onAccept?.();
      if (!this.#divert?.(socket)) this.take(socket);
    });
    return new Promise((resolve, reject) => {
      const fail = (error: NodeJS.ErrnoException): void => reject(listenError(formatAddress(host, port), error));
      server.once('error', fail);
      const address: ListenOptions & { readonly reusePort?: boolean } = { host, port, exclusive: true };
      server.listen(isShared ? { ...address, reusePort: true } : address, () => {
        this.#servers.push(server);
        server.off('error', fail);
        server.on('error', (error) => this.#logger.warn({ err: error }, 'failed to accept a connection'));
        const boundAddress = server.address();
        resolve({ host, port: typeof boundAddress === 'object' && boundAddress ? boundAddress.port : port });
      });
    });
  }

  stats(): MuxStats {
    return {
      open: this.#sockets.size,
      accepted: Object.fromEntries(this.#acceptedByRoute),
      refused: this.#refusedCount,
      timedOut: this.#timedOutCount,
      dropped: this.#droppedCount,
    };
  }

  /** Stops listening. Open connections continue until `destroyConnections`. */
  close(): void {
    for (const server of this.#servers.splice(0)) server.close();
  }

  /**
   * Closes all connections, including routed ones, except for `socketsToKeep`. You can list a connection or its inner
   * stream.
   */
  destroyConnections(socketsToKeep: Iterable<Socket> = []): void {
    const keptEndpoints = new Set([...socketsToKeep].map(endpointOf));
    for (const socket of this.#sockets) if (!keptEndpoints.has(endpointOf(socket))) socket.destroy();
  }

  /**
   * Detects the protocol of a stream within a connection, such as the decrypted stream of TLS, and passes it to one of
   * `routes`. `maxSniffBytes` and `sniffTimeoutMs` apply, but the stream does not count as another connection.
   */
  route(socket: Socket, routes: readonly Route[]): void {
    this.#sniff(socket, routes);
  }

  /** Marks a connection of a provisional route, or a stream within it, as identified. */
  settle(socket: Socket): void {
    const endpoint = endpointOf(socket);
    this.#unidentifiedSockets.delete(this.#provisionalSockets.get(endpoint) ?? socket);
    this.#provisionalSockets.delete(endpoint);
  }

  /** Serves a connection that was accepted elsewhere, as if it had arrived on this port. */
  take(socket: Socket): void {
    const endpoint = endpointOf(socket);
    this.#sockets.add(socket);
    this.#sharedCount?.change(1);
    this.#unidentifiedSockets.add(socket);
    socket.once('close', () => {
      this.#forget(socket);
      if (this.#provisionalSockets.get(endpoint) === socket) this.#provisionalSockets.delete(endpoint);
    });
    this.#sniff(socket, this.#routes);
    if ((this.#sharedCount?.total ?? this.#sockets.size) > this.#maxConnections) this.#evictFor(socket);
  }

  /** Closes the oldest unidentified connection, which may be `newSocket` itself, because the port is full. */
  #evictFor(newSocket: Socket): void {
    const [oldest = newSocket] = this.#unidentifiedSockets;
    this.#droppedCount++;
    const victimLabel =
      oldest === newSocket
        ? 'the newest connection, because all others have a known protocol'
        : 'the oldest unidentified connection';
    this.#logger.debug({ from: oldest.remoteAddress }, `connection limit reached; closing ${victimLabel}`);
    // Remove it now rather than on `close`, because another connection may arrive before that.
    this.#forget(oldest);
    oldest.destroy();
  }

  #forget(socket: Socket): void {
    if (this.#sockets.delete(socket)) this.#sharedCount?.change(-1);
    this.#unidentifiedSockets.delete(socket);
  }

  /** Reads from the socket until a route matches, every route declines, or the size or time limit is reached. */
  #sniff(socket: Socket, routes: readonly Route[]): void {
    // The matchers have seen `prefix`, but not yet `newChunks`.
    let prefix: Buffer = Buffer.alloc(0);
    const newChunks: Buffer[] = [];
    let newBytes = 0;
    const cleanUp = (): void => {
      cancelTimeout();
      socket.off('readable', onReadable);
      socket.off('end', abort);
      socket.off('error', abort);
      socket.off('close', cleanUp);
    };
    const abort = (): void => {
      cleanUp();
      socket.destroy();
    };
    let cancelTimeout = (): void => {};
    const startTimeout = (): void => {
      cancelTimeout = this.#clock.after(this.#sniffTimeoutMs, () => {
        this.#timedOutCount++;
        abort();
      });
    };
    if (!this.#allowsSilence) startTimeout();
    const onReadable = (): void => {
      // Without a size, Node.js returns only the first buffered chunk, and does not announce the others again.
      const chunk = socket.read(socket.readableLength || undefined) as Buffer | null;
      if (chunk === null) return;
      // If silence is allowed, the time limit starts with the first byte.
      if (this.#allowsSilence && prefix.length + newBytes === 0) startTimeout();
      newChunks.push(chunk);
      newBytes += chunk.length;
      // Matchers rescan from the start, so skip them while a long line trickles in. Only its end can change the result.
      // They still run whenever the input has doubled, and at the size limit.
      const length = prefix.length + newBytes;
      const canSkipMatching =
        prefix.length >= eagerMatchBytes &&
        newBytes < prefix.length &&
        length < this.#maxSniffBytes &&
        !chunk.includes(lineFeed);
      if (canSkipMatching) return;
      prefix = prefix.length === 0 && newChunks.length === 1 ? chunk : Buffer.concat([prefix, ...newChunks]);
      newChunks.length = 0;
      newBytes = 0;
      const route = this.#matchRoute(prefix, routes);
      if (route === 'more') return;
      cleanUp();
      if (route === 'none') this.#reject(socket, prefix);
      else this.#handOff(socket, prefix, route);
    };
    socket.on('error', abort);
    socket.on('end', abort);
    socket.on('close', cleanUp);
    socket.on('readable', onReadable);
  }

  #reject(socket: Socket, prefix: Buffer): void {
    this.#refusedCount++;
    this.#logger.debug(
      { from: socket.remoteAddress, bytes: prefix.length },
      'closed a connection with an unknown protocol',
    );
    socket.on('error', () => socket.destroy());
    socket.end(this.#refusal ?? '');
    socket.destroySoon();
  }

  /** Puts the sniffed bytes back and passes the socket to its route. A provisional route's socket stays evictable. */
  #handOff(socket: Socket, prefix: Buffer, route: Route): void {
    if (socket.destroyed) return;
    // Without a `readable` listener, the stream would be neither flowing nor paused. Pause it explicitly.
    socket.pause();
    socket.unshift(prefix);
    if (!route.isProvisional) this.settle(socket);
    else if (this.#unidentifiedSockets.has(socket)) this.#provisionalSockets.set(endpointOf(socket), socket);
    this.#acceptedByRoute.set(route.name, (this.#acceptedByRoute.get(route.name) ?? 0) + 1);
    try {
      route.accept(socket);
    } catch (error) {
      this.#logger.error({ err: error, route: route.name }, 'a protocol handler failed to accept a connection');
      socket.destroy();
    }
  }

  /** Returns the matching route. At the size limit, an undecided route is selected with its `overlong` handler. */
  #matchRoute(prefix: Uint8Array, routes: readonly Route[]): Route | 'more' | 'none' {
    for (const route of routes) {
      const match = route.matcher(prefix);
      if (match === 'yes') return route;
      if (match !== 'more') continue;
      if (prefix.length < this.#maxSniffBytes) return 'more';
      return route.overlong ? { ...route, accept: route.overlong } : 'none';
    }
    return 'none';
  }
}

function listenError(address: string, cause: NodeJS.ErrnoException): MuxError {
  if (cause.code === 'EADDRINUSE')
    return new MuxError(
      'address-in-use',
      `${address} is in use by another process; choose another port or stop that process`,
      { cause },
    );
  return new MuxError(
    'bind-failed',
    `cannot listen on ${address}: ${cause.message}; use an address of this machine and a port of 1024 or higher`,
    { cause },
  );
}

/** Returns the remote address and port, which identify both a connection and its inner stream. */
function endpointOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}
