import { randomInt } from 'node:crypto';
import type { Socket } from 'node:net';
import { type Clock, formatAddress, isUnspecified, pause } from '#base';
import { shareReadBuffer } from '#mux';
import type { CommandHandler } from '#protocol';
import type { ServingMonitor } from '#protocol/commands';
import type { RespApi, RespBackup, RespCache, RespData, RespDisk, RespEngine, RespRelay, TaskLink } from '#redis';
import type { Peers } from '../cluster/peers/peers.ts';
import { connectionLimit, openFileLimit, openFilesWarning } from '../config/settings/open-files.ts';
import { type RedisPorts, type RedisRole, servesRedis } from '../config/settings/redis-ports.ts';
import type { LogTime } from '../log/log-time.ts';
import { type PortStats, sumOfPorts } from '../observe/port-stats.ts';
import { RequestHistory } from '../observe/request-history.ts';
import type { NearCaches } from '../replica/near/near-caches.ts';
import type { WatchSource } from '../replica/watch/watch-service.ts';
import type { WaitingClients } from '../serving/waiting-clients.ts';
import { bindAvoiding } from './bind-avoiding.ts';
import { ClientApis, openResp, type ProtocolContext, type SharedContext } from './client-apis.ts';
import { ClientResources, mainThreadBudgetBytes } from './client-resources.ts';
import type { NodeContext } from './context/node-context.ts';
import type { AdminHandler } from './grpc/admin.ts';
import type { ValueViews } from './http/get-fast-path.ts';
import { type Diagnostics, serveInternal } from './http/internal.ts';
import { hostCheckFor } from './http/origin.ts';
import { KeyPages, type KeyScan } from './key-pages.ts';
import {
  type ClientPort,
  type ClientProtocols,
  clientLimit,
  createHostClientRouter,
  LocalCount,
  listenOnAll,
  makePort,
  type PortOptions,
} from './port.ts';
import { RolePorts, secondaryPortsOf } from './role-ports.ts';

export interface ApiServerOptions extends Omit<NodeContext, 'tracing'> {
  readonly handler: CommandHandler;
  /** The cache, or information about the data if an external engine stores it. */
  readonly data: RespCache | RespData;
  /** Zero-copy access to stored values. Undefined if this node stores no data. */
  readonly views?: ValueViews;
  readonly watches: WatchSource;
  /** Tracks the clients' near caches. Undefined on a node that cannot become leader. */
  readonly near?: NearCaches;
  /** The external engine, if it stores the data instead of this node. */
  readonly engine?: { readonly resp: RespEngine; readonly pages: KeyScan };
  readonly diagnostics: Diagnostics;
  readonly admin: AdminHandler;
  readonly peers: Pick<Peers, 'accept'>;
  readonly relay: RespRelay;
  readonly time: Pick<LogTime, 'nowMs'>;
  /** Whether the named node is responsive. Default: always true. */
  readonly isAlive?: (name: string) => boolean;
  /** Returns another node's port for a Redis role. By default, no ports are known. */
  readonly portOf?: (name: string, role: RedisRole) => number | undefined;
  /** Decides whether this node can serve its clients. */
  readonly serving: ServingMonitor;
  /** See `AbandonedWrites.isHolding`. */
  readonly awaitsDisconnects?: () => boolean;
  /** For `CLUSTER FAILOVER TAKEOVER`. Undefined on a node without a log. */
  readonly forceQuorum?: () => Promise<void>;
  /** Returns the log if it is on disk. */
  readonly disk?: () => RespDisk | undefined;
  /** Used by `BGSAVE` and `LASTSAVE`. Undefined if no backup is configured. */
  readonly backup?: RespBackup | undefined;
  /** Whether HTTP and gRPC are loaded on first use, even if they are not enabled. See `ServerContext`. */
  readonly loadsOnDemand?: boolean | undefined;
  /** Whether `GetServers` omits member addresses. `isSupported` says whether the client can work without them. */
  readonly hidesAddresses?: ((isSupported: boolean) => boolean) | undefined;
  /** Whether the port currently rejects clients on other machines. It still accepts peers. */
  readonly refusesPlainClients?: (() => boolean) | undefined;
  /** Holds new Redis connections during a failover. */
  readonly waitingClients?: WaitingClients;
  /** Called when the node starts serving Redis clients. */
  readonly onResp?: (resp: RespApi) => void;
  /** Creates the client port. By default, it is served by this thread. */
  readonly makePort?: (options: PortOptions, apis: ClientApis) => Promise<ClientPort>;
}

/** How long idle connections stay open during shutdown. */
const idleGraceMs = 1_000;
/** Timeout for pending requests when the node leaves, in milliseconds. */
const drainTimeoutMs = 5_000;
/** Interval at which `leave` checks whether clients are connected, in milliseconds. */
const pollIntervalMs = 10;
/** Nodes do not coordinate Redis client IDs. Each picks a random range, so collisions are unlikely. */
const clientIdRanges = 2 ** 20;
const clientIdsPerRange = 2 ** 32;

/**
 * Serves HTTP, gRPC and RESP on one port, which peer connections also use. `listen` creates the port and the servers.
 * This class also binds the dedicated Redis ports, serves sockets that a host application has accepted, and drains the
 * clients during shutdown.
 */
export class ApiServer {
  readonly #options: ApiServerOptions;
  readonly #history: RequestHistory;
  readonly #rolePorts = new RolePorts();
  #port: ClientPort | undefined;
  #apis: ClientApis | undefined;
  /** Runs other nodes' leader tasks, such as scripts, if this node serves no Redis clients itself. */
  #taskOnlyApi: Promise<RespApi> | undefined;
  /** Routes a socket that the host application accepted. Undefined unless the port serves Redis. */
  #acceptFromHost: ((socket: Socket, withHttp: boolean) => void) | undefined;

  constructor(options: ApiServerOptions) {
    this.#options = options;
    this.#history = new RequestHistory(options.metrics, options.clock);
  }

  /** Creates the protocol servers and the unbound port. Returns the port and the options it was created with. */
  async #open(): Promise<{ readonly clientPort: ClientPort; readonly portOptions: PortOptions }> {
    const options = this.#options;
    const { settings, limits, security, diagnostics, admin, near, views, peers, guard, logger } = options;
    const { tls } = security;
    const openFiles = openFileLimit();
    const maxConnections = connectionLimit(openFiles, settings.ioThreads, settings.maxConnections);
    const shared = this.#createSharedContext();
    const resp = this.#createRespContext(maxConnections);
    const hasRedis = servesRedis(settings);
    if (!hasRedis && 'tasks' in options.data && options.data.tasks)
      this.#runTasksOnDemand(options.data.tasks, () => openResp(shared, resp));
    const http: ProtocolContext['http'] = {
      idleTimeoutMs: settings.httpIdleTimeoutMs,
      internal: (path, grant) => serveInternal(path, grant, diagnostics, this.#history, hasRedis),
      views,
      checkHost: hostCheckFor(settings, security),
    };
    const grpc = { admin, near, hidesAddresses: options.hidesAddresses };
    const apis = await ClientApis.open(shared, {
      resp: hasRedis ? resp : undefined,
      http: settings.http ? http : undefined,
      grpc: settings.grpc ? grpc : undefined,
    });
    this.#apis = apis;
    const serveResp = apis.protocols.resp;
    if (serveResp) options.waitingClients?.serveWith(serveResp);
    const acceptResp = serveResp && (options.waitingClients?.accept ?? serveResp);
    if (apis.resp) options.onResp?.(apis.resp);
    const warning = openFilesWarning(openFiles, settings.ioThreads, settings.maxConnections);
    if (warning !== undefined) logger.warn({ openFiles }, warning);
    const protocols = options.loadsOnDemand ? apis.protocolsOnDemand(http, grpc) : apis.protocols;
    const portOptions: PortOptions = {
      peers: (socket, onProven, isRelayed) => peers.accept(socket, onProven, isRelayed),
      ...apis.protocols,
      // This port may load gRPC on demand. HTTP on demand is available only through `acceptRedisClient`.
      grpc: protocols.grpc,
      // Redis may be enabled only on its dedicated ports, and not on this port.
      resp: settings.resp ? acceptResp : undefined,
      tls,
      refusesPlainClients: options.refusesPlainClients,
      guard,
      accepts: shared.resources.accepts,
      maxKeyBytes: limits.maxKeyBytes,
      maxConnections,
      counts: { all: new LocalCount(), clients: new LocalCount() },
      logger,
    };
    this.#routeHostClients(portOptions, protocols);
    const clientPort = (await options.makePort?.(portOptions, apis)) ?? makePort(portOptions);
    return { clientPort, portOptions };
  }

  /** Sets up protocol detection for the sockets passed to `acceptRedisClient`. */
  #routeHostClients(port: PortOptions, protocols: ClientProtocols): void {
    if (!port.resp) return;
    const { guard, limits } = this.#options;
    const withGuard = (accept: ClientProtocols['resp']) =>
      accept &&
      ((socket: Socket) => {
        shareReadBuffer(socket);
        accept(guard.guardSocket(socket));
      });
    const guardedProtocols = { grpc: withGuard(port.grpc), http: withGuard(port.http), resp: withGuard(port.resp) };
    const accept = createHostClientRouter(guardedProtocols, limits.maxKeyBytes);
    const acceptWithHttp = createHostClientRouter(
      { ...guardedProtocols, http: withGuard(protocols.http) },
      limits.maxKeyBytes,
    );
    this.#acceptFromHost = (socket, withHttp) => (withHttp ? acceptWithHttp : accept)(socket);
  }

  #createSharedContext(): SharedContext {
    const { settings, security, engine, data, time, watches, handler, limits, logger, metrics, guard, clock } =
      this.#options;
    const { tokens } = security;
    const { awaitsDisconnects } = this.#options;
    return {
      watches,
      handler,
      limits,
      logger,
      metrics,
      guard,
      clock,
      pages: engine?.pages ?? new KeyPages(data as RespCache),
      nowMs: () => time.nowMs(),
      minDismissedAgeMs: () => this.#options.serving.minDismissedAgeMs(/* failsFast */ true),
      resources: new ClientResources({ maxBytes: mainThreadBudgetBytes(settings), clock, awaitsDisconnects }),
      ...(tokens && { authorize: tokens.check, hold: tokens.hold }),
    };
  }

  #createRespContext(maxConnections: number): NonNullable<ProtocolContext['resp']> {
    const { settings, diagnostics, data, relay, engine, isAlive, portOf, serving, forceQuorum, backup } = this.#options;
    const dedicatedPortRole = settings.redisPort === undefined ? 'cluster' : 'standalone';
    return {
      data,
      relay,
      serving,
      forceQuorum,
      backup,
      holdsCommands: () => this.#options.waitingClients?.isHolding ?? false,
      status: () => diagnostics.status(),
      firstClientId: (settings.standalone ? 0 : randomInt(clientIdRanges)) * clientIdsPerRange + 1,
      disk: this.#options.disk,
      maxClients: clientLimit(maxConnections),
      refusedClients: () => this.stats().refused,
      ...(isAlive && { isAlive }),
      role: settings.resp ? 'mixed' : dedicatedPortRole,
      portOf: (name, role) => (name === settings.id ? (this.#rolePorts.bound[role] ?? 0) : portOf?.(name, role)),
      engine: engine?.resp,
      scriptTimeoutMs: settings.scriptTimeoutMs,
      notifyKeyspaceEvents: settings.notifyKeyspaceEvents,
    };
  }

  /**
   * Loads the Redis commands when the first task arrives. A leader must run tasks even without Redis clients of its
   * own.
   */
  #runTasksOnDemand(link: TaskLink, open: () => Promise<RespApi>): void {
    link.onRequest = (payload, ...sender) => {
      // Copy the payload, because the frame's memory is reused. Once loaded, `RespApi` replaces this handler.
      const copy = new Uint8Array(payload);
      this.#taskOnlyApi ??= open();
      this.#taskOnlyApi
        .then(() => link.onRequest(copy, ...sender))
        .catch((error: unknown) =>
          this.#options.logger.warn({ err: error }, 'failed to decode a task from another node'),
        );
    };
  }

  /**
   * Binds `port` on all `hosts`, and returns the bound port number. If `port` is 0, the system chooses one. If binding
   * fails, rejects with an error that names the address. Call this only once.
   */
  async listen(hosts: readonly string[], port: number): Promise<number> {
    const { clientPort, portOptions } = await this.#open();
    this.#port = clientPort;
    const bind = (): Promise<number> => listenOnAll(clientPort, hosts, port);
    const boundPort = await bindAvoiding(hosts[0]!, port, secondaryPortsOf(this.#options.settings), bind);
    const counts = clientPort.mainCounts ?? portOptions.counts!;
    const resp = this.#apis?.resp;
    if (resp) await this.#rolePorts.listen(hosts, this.#options.settings, resp, { ...portOptions, counts });
    this.#history.start();
    return boundPort;
  }

  /**
   * Returns the address advertised to peers and clients. `anyHost` is used if no host is advertised and the node
   * listens on all interfaces.
   */
  addressOf(port: number, anyHost: string): string {
    const { advertise, serfAddress } = this.#options.settings;
    // Use only the host of `advertise`, because its port is the gossip port.
    return formatAddress(advertise?.host ?? (isUnspecified(serfAddress.host) ? anyHost : serfAddress.host), port);
  }

  /** The dedicated Redis ports that `listen` has bound, keyed by role. */
  get redisPorts(): RedisPorts {
    return this.#rolePorts.bound;
  }

  /** Logs the port's configuration. Call this after binding all ports, so that a failed start prints only its error. */
  logConfiguration(): void {
    this.#port?.logConfiguration?.();
  }

  /** Accepts a peer connection that has arrived on the gossip port. */
  acceptPeerSocket(socket: Socket): void {
    if (this.#port?.acceptPeerSocket) this.#port.acceptPeerSocket(socket);
    else socket.destroy();
  }

  stats(): PortStats {
    const main: PortStats = this.#port?.stats() ?? sumOfPorts([]);
    // Count only Redis clients on the role ports. Their peer route exists only to reject peers.
    const roles = this.#rolePorts.muxes
      .map((mux) => mux.stats())
      .map((stats) => ({ ...stats, accepted: { resp: stats.accepted['resp'] ?? 0 } }));
    const sum = sumOfPorts([main, ...roles]);
    // With I/O threads, the main port's count already includes the open connections of all ports.
    return main.threads ? { ...sum, open: main.open, threads: main.threads } : sum;
  }

  /** Fetches current statistics from the I/O threads, if there are any. */
  async collect(): Promise<void> {
    await this.#port?.collect?.();
  }

  /** Redirects Redis Cluster clients to the leader, because this node is about to stop. */
  redirectClients(): void {
    if (this.#rolePorts.bound.cluster !== undefined) this.#apis?.resp?.redirectClients();
  }

  /** Stops listening. Existing connections stay open. */
  close(): void {
    this.#port?.close();
    this.#rolePorts.close();
  }

  /**
   * Closes the port and asks clients to reconnect elsewhere. Resolves when all have disconnected, or when the drain
   * timeout expires.
   */
  async leave(clock: Clock): Promise<void> {
    this.close();
    this.#options.near?.closeAll();
    this.#apis?.leave();
    this.#port?.leave?.();
    const startMs = clock.monotonicMs();
    const hasConnections = (): boolean => (this.#apis?.connections ?? 0) > 0 || (this.#port?.connections ?? 0) > 0;
    // Request fresh counts from the I/O threads, whose last reports miss new connections. The timeout covers this too.
    let hasFreshCounts = !this.#port?.collect;
    void this.collect().then(() => (hasFreshCounts = true));
    while (!hasFreshCounts || hasConnections()) {
      const waitedMs = clock.monotonicMs() - startMs;
      if (waitedMs >= drainTimeoutMs) return;
      if (waitedMs >= idleGraceMs) {
        this.#apis?.closeIdle();
        this.#port?.closeIdle?.();
      }
      await pause(clock, pollIntervalMs);
    }
  }

  /**
   * Serves a Redis client that the host application accepted. The connection may also use HTTP or gRPC, if enabled.
   * With `withHttp`, a node that loads protocols on demand serves HTTP even if its own port does not.
   */
  acceptRedisClient(socket: Socket, withHttp = false): void {
    if (this.#acceptFromHost) this.#acceptFromHost(socket, withHttp);
    else socket.destroy();
  }

  /** Shuts down the protocol servers and closes all connections, except for those that `waitingClients` holds. */
  end(): void {
    this.#history.close();
    this.#taskOnlyApi?.then(
      (api) => api.close(),
      () => {},
    );
    this.#options.near?.closeAll();
    this.#apis?.close();
    this.#rolePorts.close();
    this.#port?.destroyConnections(this.#options.waitingClients?.sockets);
    this.#rolePorts.destroyConnections();
  }
}
