import { randomInt } from 'node:crypto';
import type { Socket } from 'node:net';
import { type Clock, pause } from '@dcache/base';
import type { CommandHandler } from '@dcache/protocol';
import type { JobLink, RespApi, RespCache, RespData, RespEngine, RespRelay } from '@dcache/redis';
import type { LogTime } from '../log/log-time.js';
import type { NearCaches } from '../near/near-caches.js';
import type { NodeBasis } from '../node-basis.js';
import { type PortStats, sumOfPorts } from '../observe/port-stats.js';
import { RequestHistory } from '../observe/request-history.js';
import type { Peers } from '../peers/peers.js';
import { connectionLimit, openFileLimit, openFilesWarning } from '../settings/open-files.js';
import { type RedisPorts, type RedisRole, servesRedis } from '../settings/redis-ports.js';
import { version } from '../version.js';
import type { WatchSource } from '../watch/watch-service.js';
import { ClientResources, mainBytes } from './client-resources.js';
import type { AdminHandler } from './grpc/admin.js';
import type { GrpcApi } from './grpc/grpc.js';
import type { ValueViews } from './http/get-fast-path.js';
import { HttpApi } from './http/http.js';
import { answerInternal, type Diagnostics } from './http/internal.js';
import { checkHostOf } from './http/origin.js';
import { KeyPages, type KeyScan } from './key-pages.js';
import {
  type ClientPort,
  type ClientProtocols,
  clientLimit,
  listenOnAll,
  makePort,
  OwnCount,
  ownClients,
  type PortOptions,
} from './port.js';
import { RolePorts } from './role-ports.js';

export interface ApiServerOptions extends Omit<NodeBasis, 'tracing'> {
  readonly handler: CommandHandler;
  /** The cache, or what is known about the data of an engine. */
  readonly data: RespCache | RespData;
  /** Undefined if this node has no data. */
  readonly views?: ValueViews;
  readonly watches: WatchSource;
  /** Undefined on a node that cannot become leader. */
  readonly near?: NearCaches;
  /** The engine that has the data instead of this node. */
  readonly engine?: { readonly resp: RespEngine; readonly pages: KeyScan };
  readonly diagnostics: Diagnostics;
  readonly admin: AdminHandler;
  readonly peers: Pick<Peers, 'accept'>;
  readonly relay: RespRelay;
  readonly time: Pick<LogTime, 'nowMs'>;
  /** Whether the node with this name answers. Default: all do. */
  readonly isAlive?: (name: string) => boolean;
  /** The port of a role on another node. Default: there is none. */
  readonly portOf?: (name: string, role: RedisRole) => number | undefined;
  /** Whether the node has a leader, or reaches its engine. */
  readonly canServe: () => boolean;
  /** For `CLUSTER FAILOVER TAKEOVER`. Undefined on a node without a log. */
  readonly takeOver?: () => Promise<void>;
  /** Creates the port. Default: one in this thread. */
  readonly makePort?: (options: PortOptions, apis: Apis) => Promise<ClientPort>;
}

/** The protocols of the main thread. Each is undefined if it is disabled. */
export interface Apis {
  readonly http: HttpApi | undefined;
  readonly grpc: GrpcApi | undefined;
  readonly resp: RespApi | undefined;
  readonly resources: ClientResources;
}

/** Time after which idle connections are closed when the node leaves, in milliseconds. */
const idleMs = 1_000;
/** Time limit for pending requests when the node leaves, in milliseconds. */
const callsMs = 5_000;
/** Interval at which `leave` checks whether clients are connected, in milliseconds. */
const lookMs = 10;

/**
 * Serves HTTP, gRPC and RESP on one port, which the connections from other nodes share. `listen` creates the port and the
 * protocols.
 */
export class ApiServer {
  readonly #options: ApiServerOptions;
  readonly #history: RequestHistory;
  readonly #roles = new RolePorts();
  #port: ClientPort | undefined;
  #http: HttpApi | undefined;
  #grpc: GrpcApi | undefined;
  #resp: RespApi | undefined;
  #onlyJobs: Promise<RespApi> | undefined;
  #acceptOwn: ((socket: Socket) => void) | undefined;

  constructor(options: ApiServerOptions) {
    this.#options = options;
    this.#history = new RequestHistory(options.metrics, options.clock);
  }

  /** Loads gRPC and RESP only if the node serves them, because loading them takes much of the time of a start. */
  async #open(): Promise<readonly [ClientPort, PortOptions]> {
    const options = this.#options;
    const { settings, limits, security, diagnostics, admin, peers, time, guard, clock, logger } = options;
    const { tokens, tls } = security;

    const pages = options.engine?.pages ?? new KeyPages(options.data as RespCache);
    const api = {
      pages,
      watches: options.watches,
      nowMs: () => time.nowMs(),
      handler: options.handler,
      limits,
      logger,
      metrics: options.metrics,
      resources: new ClientResources({ maxBytes: mainBytes(settings, settings.ioThreads), clock }),
      ...(tokens && { authorize: tokens.check.bind(tokens), hold: tokens.hold.bind(tokens) }),
    };

    const openFiles = openFileLimit();
    const maxConnections = connectionLimit(openFiles, settings.ioThreads, settings.maxConnections);
    const openRedis = async (): Promise<RespApi> => {
      const { RespApi, definitions } = await import('@dcache/redis');
      options.metrics.addRedisCommands(definitions);
      return new RespApi({
        ...api,
        data: options.data,
        relay: options.relay,
        status: () => diagnostics.status(),
        // The nodes do not agree on their ranges of ids. Among a million, two hardly ever choose the same.
        firstClientId: (settings.standalone ? 0 : randomInt(2 ** 20)) * 2 ** 32 + 1,
        isDurable: !settings.inMemory && !options.engine,
        maxClients: clientLimit(maxConnections),
        refusedClients: () => this.stats().refused,
        ...(options.isAlive ? { isAlive: options.isAlive } : {}),
        role: settings.resp ? 'mixed' : settings.redisPort === undefined ? 'cluster' : 'standalone',
        portOf: (name, role) => (name === settings.id ? (this.#roles.bound[role] ?? 0) : options.portOf?.(name, role)),
        canServe: options.canServe,
        takeOver: options.takeOver,
        version,
        guard,
        clock,
        engine: options.engine?.resp,
        scriptTimeoutMs: settings.scriptTimeoutMs,
        notifyKeyspaceEvents: settings.notifyKeyspaceEvents,
      });
    };
    if (servesRedis(settings)) this.#resp = await openRedis();
    else if ('jobs' in options.data && options.data.jobs) this.#runJobsOnDemand(options.data.jobs, openRedis);
    if (settings.http) {
      const resp = this.#resp;
      const accept = (socket: Socket): void => resp?.accept(guard.socket(socket), 'mixed');
      const rest = resp && new (await import('./rest/rest-api.js')).RestApi({ ...api, accept });
      this.#http = new HttpApi({
        ...api,
        rest,
        idleTimeoutMs: settings.httpIdleTimeoutMs,
        internal: (path) => answerInternal(path, diagnostics, this.#history, rest !== undefined),
        views: options.views,
        checkHost: checkHostOf(settings, security),
      });
    }
    if (settings.grpc) {
      const { GrpcApi } = await import('./grpc/grpc.js');
      this.#grpc = new GrpcApi({ ...api, near: options.near, admin, clock });
    }
    const warning = openFilesWarning(openFiles, settings.ioThreads, settings.maxConnections);
    if (warning !== undefined) logger.warn({ openFiles }, warning);
    const port: PortOptions = {
      peers: (socket, onProven, isRelayed) => peers.accept(socket, onProven, isRelayed),
      grpc: this.#grpc?.accept.bind(this.#grpc),
      http: this.#http?.accept.bind(this.#http),
      resp: settings.resp ? (socket) => this.#resp!.accept(socket) : undefined,
      longTarget: this.#http?.refuseLongTarget.bind(this.#http),
      tls,
      guard,
      maxKeyBytes: limits.maxKeyBytes,
      maxConnections,
      counts: { all: new OwnCount(), clients: new OwnCount() },
      logger,
    };
    const guarded = (accept: ClientProtocols['resp']) => accept && ((socket: Socket) => accept(guard.socket(socket)));
    if (port.resp)
      this.#acceptOwn = ownClients({ http: guarded(port.http), resp: guarded(port.resp) }, limits.maxKeyBytes);
    const apis = { http: this.#http, grpc: this.#grpc, resp: this.#resp, resources: api.resources };
    return [(await options.makePort?.(port, apis)) ?? makePort(port), port];
  }

  /** Every leader runs the jobs of the other nodes, also if it serves no Redis clients itself. */
  #runJobsOnDemand(link: JobLink, open: () => Promise<RespApi>): void {
    link.onRequest = (payload, ...sender) => {
      // Copied, because the memory of the frame is reused. `RespApi` replaces this function.
      const copy = new Uint8Array(payload);
      this.#onlyJobs ??= open();
      this.#onlyJobs
        .then(() => link.onRequest(copy, ...sender))
        .catch((error: unknown) =>
          this.#options.logger.warn({ err: error }, 'a job of another node could not be read'),
        );
    };
  }

  /**
   * Binds the port on all addresses and returns it; 0 lets the system choose. Rejects with an error that names the
   * address. May be called once.
   */
  async listen(hosts: readonly string[], port: number): Promise<number> {
    const [clients, options] = await this.#open();
    this.#port = clients;
    const bound = await listenOnAll(clients, hosts, port);
    const counts = clients.mainCounts ?? options.counts!;
    if (this.#resp) await this.#roles.listen(hosts, this.#options.settings, this.#resp, { ...options, counts });
    this.#history.start();
    return bound;
  }

  /** The ports for one kind of Redis that `listen` has bound. */
  get redisPorts(): RedisPorts {
    return this.#roles.bound;
  }

  /** Logs how the port serves. Call it when all ports are bound, because a start that fails prints only its error. */
  announce(): void {
    this.#port?.announce?.();
  }

  /** Accepts a connection of another node that has arrived on the gossip port. */
  takePeer(socket: Socket): void {
    if (this.#port?.takePeer) this.#port.takePeer(socket);
    else socket.destroy();
  }

  stats(): PortStats {
    const main: PortStats = this.#port?.stats() ?? sumOfPorts([]);
    // The ports of the roles have a route for peers only to refuse them.
    const roles = this.#roles.muxes
      .map((mux) => mux.stats())
      .map((one) => ({ ...one, accepted: { resp: one.accepted['resp'] ?? 0 } }));
    const sum = sumOfPorts([main, ...roles]);
    // With threads, all open connections are in one count.
    return main.threads ? { ...sum, open: main.open, threads: main.threads } : sum;
  }

  /** As `ClientPort.collect`. */
  async collect(): Promise<void> {
    await this.#port?.collect?.();
  }

  /** Closes the port; open connections continue. */
  close(): void {
    this.#port?.close();
    this.#roles.close();
  }

  /**
   * Closes the port and asks clients to reconnect elsewhere: gRPC clients by GOAWAY, HTTP clients by `Connection: close` in
   * the next response. Resolves when all have gone, or when the time for pending requests is over.
   */
  async leave(clock: Clock): Promise<void> {
    this.close();
    this.#options.watches.leave();
    this.#options.near?.leave();
    this.#http?.leave();
    this.#port?.leave?.();
    this.#grpc?.leave();
    this.#resp?.close();
    const startMs = clock.monotonicMs();
    const parts = [this.#http, this.#grpc, this.#resp, this.#port];
    while (parts.some((part) => (part?.connections ?? 0) > 0)) {
      const waitedMs = clock.monotonicMs() - startMs;
      if (waitedMs >= callsMs) return;
      if (waitedMs >= idleMs) {
        this.#http?.closeIdle();
        this.#port?.closeIdle?.();
        this.#grpc?.closeIdle();
      }
      await pause(clock, lookMs);
    }
  }

  /** Serves a Redis client that has connected to another port, also over HTTP if the node serves that. */
  acceptRedisClient(socket: Socket): void {
    if (this.#acceptOwn) this.#acceptOwn(socket);
    else socket.destroy();
  }

  /** Closes every connection. */
  end(): void {
    this.#history.close();
    this.#onlyJobs?.then(
      (api) => api.close(),
      () => {},
    );
    this.#options.watches.leave();
    this.#options.near?.leave();
    this.#grpc?.close(0);
    this.#http?.close();
    this.#resp?.close();
    this.#roles.close();
    this.#port?.destroyConnections();
    this.#roles.destroyConnections();
  }
}
