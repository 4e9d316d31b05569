import type { Socket } from 'node:net';
import type { Logger } from '#base';
import { http1, http2, Mux, preface, type Route, resp, type SharedCount, shareReadBuffer, tls } from '#mux';
import { peerPreface } from '../cluster/peers/handshake.ts';
import type { InputGuard } from '../config/security/input-guard.ts';
import type { Tls } from '../config/security/tls.ts';
import type { PortStats } from '../observe/port-stats.ts';
import type { AcceptBursts } from './accept-bursts.ts';
import { refuseGrpc, refuseHttp, refuseResp, respArray } from './disabled-protocols.ts';
import { formatErrorResponse } from './http/responses.ts';
import { isFromThisMachine, plaintextRoutes, refusePlain } from './plain-clients.ts';

/** The connection handler for each protocol. Undefined if the protocol is disabled. */
export interface ClientProtocols {
  readonly grpc?: ((socket: Socket) => void) | undefined;
  readonly http?: ((socket: Socket) => void) | undefined;
  readonly resp?: ((socket: Socket) => void) | undefined;
  /** Sends an error to an HTTP client whose request target (its URL) is too long. */
  readonly longTarget?: ((socket: Socket) => void) | undefined;
}

export interface PortOptions extends ClientProtocols {
  /**
   * Accepts a connection that claims to be from a peer, and calls `onProven` once the peer has authenticated.
   * `isRelayed` is true if an I/O thread accepted the connection.
   */
  readonly peers: (socket: Socket, onProven: () => void, isRelayed?: boolean) => void;
  /**
   * True for any port but the RPC port. Such a port does not suggest flags for other protocols, as none would apply.
   */
  readonly isSecondary?: boolean;
  readonly tls: Tls | undefined;
  /** Whether to reject plaintext clients from other machines. */
  readonly refusesPlainClients?: (() => boolean) | undefined;
  /** Closes a client's connection if one of its listeners throws. */
  readonly guard: InputGuard;
  /** Makes established clients yield to new connections under load. By default, they never do. */
  readonly accepts?: AcceptBursts | undefined;
  readonly maxKeyBytes: number;
  /** Maximum number of open connections. */
  readonly maxConnections: number;
  /**
   * Counts of all connections and of client connections, across the threads sharing the port. Default: local counts.
   */
  readonly counts?: { readonly all: SharedCount; readonly clients: SharedCount };
  readonly logger: Logger;
}

/** Accepts a node's incoming connections. */
export interface ClientPort {
  /** See `Mux.listen`. */
  listen(host: string, port: number): Promise<{ readonly port: number }>;
  /** The connection counters for the main thread's other ports. Defaults to `PortOptions.counts`. */
  readonly mainCounts?: PortOptions['counts'];
  /** Logs the port's configuration. */
  logConfiguration?(): void;
  stats(): PortStats;
  /** Accepts a peer connection that has arrived on the gossip port. */
  acceptPeerSocket?(socket: Socket): void;
  /** Stops accepting connections. */
  close(): void;
  /** Destroys all connections except `keepOpen`. */
  destroyConnections(keepOpen?: Iterable<Socket>): void;
  /** `connections`, `leave` and `closeIdle` work as in `HttpApi`, for the connections that the port serves itself. */
  readonly connections?: number;
  leave?(): void;
  closeIdle?(): void;
  /** Resolves when the metrics contain everything that the port has counted. */
  collect?(): Promise<void>;
}

/** Maximum number of attempts to find a port that is free on all addresses. */
const bindAttempts = 16;

/**
 * Binds `port` on all `hosts`, and returns the bound port number. If `port` is 0, the system chooses one. If binding
 * fails, rejects with an error that names the address.
 */
export async function listenOnAll(listener: ClientPort, hosts: readonly string[], port: number): Promise<number> {
  for (let attempt = 1; ; attempt++) {
    try {
      let boundPort = port;
      for (const host of hosts) boundPort = (await listener.listen(host, boundPort)).port;
      return boundPort;
    } catch (error) {
      listener.close();
      // The port that the system chose for the first address may be taken on the second, so retry with another port.
      if (port !== 0 || attempt >= bindAttempts) throw error;
    }
  }
}

/** The fraction of connections that is reserved for other nodes and for probes, which use the same port. */
const peerShare = 0.05;
/** Maximum number of probe connections allowed beyond the client limit. Probes get at most half of the reserve. */
const maxProbes = 16;
/** Number of bytes that is enough to match `probeLine`. */
const probePrefixBytes = 32;
const probeLine = /^(GET|HEAD) \/-\/(live|ready|metrics)[ ?]/;

/** Returns how many connections are available to clients. */
export function clientLimit(maxConnections: number): number {
  return maxConnections - Math.max(1, Math.ceil(maxConnections * peerShare));
}

const httpLimitResponse = (): string =>
  formatErrorResponse(503, 'overloaded', 'too many connections are open; try again in a moment', { 'retry-after': 1 });

/** Excess gRPC clients are disconnected without a response. */
const grpcLimitResponse = (): string => '';

const respLimitReply = (): string => '-ERR max number of clients reached\r\n';

/** A connection count that is not shared with other threads. */
export class LocalCount implements SharedCount {
  total = 0;

  change(by: 1 | -1): void {
    this.total += by;
  }
}

/**
 * Limits client connections, so that some remain for peers. Excess HTTP and Redis clients get an error. Health probes
 * are still accepted, because otherwise a client that leaks connections could cause a supervisor to kill the node.
 */
class ClientLimiter {
  readonly #maxClients: number;
  readonly #logger: Logger;
  readonly #guard: InputGuard;
  readonly #accepts: AcceptBursts | undefined;
  /** The `emit` method of all admitted sockets, if there is `#accepts`. */
  #emit: Socket['emit'] | undefined;
  readonly #count: SharedCount;
  /** Probe connections accepted beyond the client limit, oldest first. */
  readonly #probes = new Set<Socket>();
  readonly #maxProbes: number;
  #hasWarned = false;

  constructor({ maxConnections, counts, guard, accepts, logger }: PortOptions) {
    this.#accepts = accepts;
    this.#count = counts?.clients ?? new LocalCount();
    this.#guard = guard;
    this.#maxClients = clientLimit(maxConnections);
    this.#maxProbes = Math.min(maxProbes, Math.floor((maxConnections - this.#maxClients) / 2));
    this.#logger = logger;
  }

  /** Wraps `accept` so that it enforces the limit. `limitResponse` returns the text to send to excess clients. */
  limit(accept: (socket: Socket) => void, limitResponse: () => string): (socket: Socket) => void {
    return (socket) => {
      // Increment before checking, so that two threads cannot both take the last slot.
      this.#count.change(1);
      if (this.#count.total > this.#maxClients) {
        this.#count.change(-1);
        if (!this.#hasWarned) this.#logger.warn({ open: this.#count.total }, 'reached the client connection limit');
        this.#hasWarned = true;
        if (this.#maxProbes === 0 || !isProbe(socket)) return refuse(socket, limitResponse());
        this.#addProbe(socket);
        return accept(this.#guard.guardSocket(socket));
      }
      socket.once('close', () => {
        this.#count.change(-1);
        this.#hasWarned = false;
      });
      shareReadBuffer(socket);
      this.#guard.guardSocket(socket);
      this.#emit ??= this.#accepts?.wrapEmit(socket.emit);
      if (this.#emit) socket.emit = this.#emit;
      accept(socket);
    };
  }

  /**
   * Tracks a probe connection, and closes the oldest if needed, so that lingering connections cannot block new probes.
   */
  #addProbe(socket: Socket): void {
    this.#probes.add(socket);
    socket.once('close', () => this.#probes.delete(socket));
    if (this.#probes.size <= this.#maxProbes) return;
    const [oldest = socket] = this.#probes;
    this.#probes.delete(oldest);
    oldest.destroy();
  }
}

/** Whether a connection is a health probe. Inspects the buffered bytes without consuming them. */
function isProbe(socket: Socket): boolean {
  const bytes = socket.read() as Buffer | null;
  if (bytes === null) return false;
  socket.unshift(bytes);
  return probeLine.test(bytes.toString('latin1', 0, probePrefixBytes));
}

/** Overrides that remove the main port's protocols from a secondary port's options. */
export const noClients: ClientProtocols & Pick<PortOptions, 'isSecondary'> = {
  grpc: undefined,
  http: undefined,
  resp: undefined,
  longTarget: undefined,
  isSecondary: true,
};

/** Space for the parts of a request line other than its key. */
const sniffMarginBytes = 16_384;

/** Returns how many bytes protocol detection may read: enough for the longest key with every byte escaped. */
const sniffBytesOf = (maxKeyBytes: number): number => maxKeyBytes * 3 + sniffMarginBytes;

/** Returns the routes for enabled protocols. `admit` wraps each handler, and is given the error for excess clients. */
function clientRoutes(protocols: ClientProtocols, admit: ClientLimiter['limit']): Route[] {
  const { longTarget: overlong } = protocols;
  const routes: Route[] = [];
  if (protocols.grpc) routes.push({ name: 'grpc', matcher: http2, accept: admit(protocols.grpc, grpcLimitResponse) });
  if (protocols.http)
    routes.push({
      name: 'http',
      matcher: http1,
      accept: admit(protocols.http, httpLimitResponse),
      ...(overlong && { overlong }),
    });
  // Must be last, because an inline command can begin with any word.
  if (protocols.resp) routes.push({ name: 'resp', matcher: resp, accept: admit(protocols.resp, respLimitReply) });
  return routes;
}

/** Returns the routes that reject disabled protocols. They must precede the RESP route, which matches any text. */
function refusingRoutes({ grpc, http, resp: redis, logger }: PortOptions, limiter: ClientLimiter): Route[] {
  const routes: Route[] = [];
  const noGrpc = (socket: Socket): void => refuseGrpc(socket, logger);
  if (!grpc) routes.push({ name: 'no-grpc', matcher: http2, accept: limiter.limit(noGrpc, grpcLimitResponse) });
  if (!http) routes.push({ name: 'no-http', matcher: http1, accept: limiter.limit(refuseHttp, httpLimitResponse) });
  if (!redis) routes.push({ name: 'no-resp', matcher: respArray, accept: limiter.limit(refuseResp, respLimitReply) });
  return routes;
}

/** Returns a handler that detects the protocol of connections accepted by the host application. No limit applies. */
export function createHostClientRouter(protocols: ClientProtocols, maxKeyBytes: number): (socket: Socket) => void {
  if (protocols.resp && !protocols.http && !protocols.grpc) return protocols.resp;
  const routes = clientRoutes(protocols, (accept) => accept);
  if (!protocols.http) routes.unshift({ name: 'no-http', matcher: http1, accept: refuseHttp });
  const mux = new Mux({ routes, allowsSilence: true, maxSniffBytes: sniffBytesOf(maxKeyBytes) });
  return (socket) => mux.route(socket, routes);
}

/** Creates the RPC port, which selects a protocol for each connection. With TLS the selection happens inside TLS. */
export function makePort(options: PortOptions): Mux {
  let mux: Mux;
  // The mux treats a peer connection as provisional until the peer has authenticated.
  const acceptPeer = (socket: Socket): void => options.peers(socket, () => mux.settle(socket));
  const { maxConnections, tls: tlsContext, logger } = options;
  const limiter = new ClientLimiter(options);
  const routes: Route[] = [
    { name: 'peer', matcher: preface(peerPreface), accept: acceptPeer, isProvisional: true },
    ...(options.isSecondary ? [] : refusingRoutes(options, limiter)),
    ...clientRoutes(options, (accept, limitResponse) => {
      const admit = limiter.limit(accept, limitResponse);
      return (socket) =>
        options.refusesPlainClients?.() && !isFromThisMachine(socket) ? refusePlain(socket) : admit(socket);
    }),
  ];
  const muxOptions = {
    maxSniffBytes: sniffBytesOf(options.maxKeyBytes),
    maxConnections,
    allowsSilence: true,
    onAccept: options.accepts?.noteAccepted,
    logger,
    ...(options.counts ? { count: options.counts.all } : {}),
  };
  if (!tlsContext) {
    mux = new Mux({ routes, ...muxOptions });
    return mux;
  }
  // Without gRPC, HTTP/2 is of no use to a client that also speaks HTTP/1.1.
  const prefersHttp1 = options.http !== undefined || options.grpc === undefined;
  const tlsServer = tlsContext.serve(
    prefersHttp1,
    (socket) => {
      socket.on('error', (error) => logger.debug({ err: error }, 'a TLS connection failed'));
      mux.route(socket, routes);
    },
    (error) => logger.debug({ err: error }, 'a TLS handshake failed'),
  );
  mux = new Mux({
    routes: [{ name: 'tls', matcher: tls, accept: tlsServer.accept, isProvisional: true }, ...plaintextRoutes(logger)],
    ...muxOptions,
  });
  return mux;
}

function refuse(socket: Socket, text: string): void {
  socket.on('error', () => socket.destroy());
  socket.end(text);
  socket.destroySoon();
}
