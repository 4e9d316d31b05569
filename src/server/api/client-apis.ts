import type { Socket } from 'node:net';
import type { Caller, Clock } from '#base';
import type { RespApi, RespApiOptions } from '#redis';
import type { InputGuard } from '../config/security/input-guard.ts';
import type { RequestMetrics } from '../observe/metrics-requests.ts';
import { version } from '../version.ts';
import type { ApiOptions } from './api-options.ts';
import type { ClientResources } from './client-resources.ts';
import type { GrpcApi, GrpcApiOptions } from './grpc/grpc.ts';
import type { HttpApi, HttpApiOptions } from './http/http.ts';
import type { ClientProtocols } from './port.ts';

/** The dependencies that a node's protocol servers share. */
export interface SharedContext extends ApiOptions {
  readonly metrics: RequestMetrics;
  readonly resources: ClientResources;
  readonly guard: InputGuard;
  readonly clock: Clock;
}

type ProtocolOptions<Options> = Omit<Options, keyof SharedContext | 'version' | 'rest'>;

/** The protocol-specific options. A protocol is disabled if its options are undefined. */
export interface ProtocolContext {
  /** The test server gives its Redis commands a separate clock. */
  readonly resp?: (ProtocolOptions<RespApiOptions> & { readonly clock?: Clock }) | undefined;
  readonly http?: ProtocolOptions<HttpApiOptions> | undefined;
  readonly grpc?: Pick<GrpcApiOptions, 'admin' | 'near' | 'hidesAddresses'> | undefined;
}

/**
 * A node's protocol servers. Every kind of node assembles them here, so that all kinds behave the same; I/O threads
 * only add fast paths in front. Each protocol is imported only if needed, because loading is a large part of startup
 * time.
 */
export class ClientApis {
  readonly resources: ClientResources;
  readonly resp: RespApi | undefined;
  /** `protocolsOnDemand` may set `http` and `grpc` later. */
  http: HttpApi | undefined;
  grpc: GrpcApi | undefined;
  readonly #shared: SharedContext;
  #isLeaving = false;

  private constructor(shared: SharedContext, resp?: RespApi, http?: HttpApi, grpc?: GrpcApi) {
    this.#shared = shared;
    this.resources = shared.resources;
    this.resp = resp;
    this.http = http;
    this.grpc = grpc;
  }

  static async open(shared: SharedContext, protocols: ProtocolContext): Promise<ClientApis> {
    const resp = protocols.resp && (await openResp(shared, protocols.resp));
    const http = protocols.http && (await openHttp(shared, protocols.http, resp));
    const grpc = protocols.grpc && (await openGrpc(shared, protocols.grpc));
    return new ClientApis(shared, resp, http, grpc);
  }

  /** The connection handlers to pass to a port. */
  get protocols(): ClientProtocols {
    const { resp, http, grpc } = this;
    return {
      grpc: grpc?.accept.bind(grpc),
      http: http?.accept.bind(http),
      resp: resp && ((socket) => resp.accept(socket)),
      longTarget: http?.refuseLongTarget.bind(http),
    };
  }

  /** Like `protocols`, but loads HTTP and gRPC on their first connection if `open` has not loaded them. */
  protocolsOnDemand(
    http: ProtocolOptions<HttpApiOptions>,
    grpc: NonNullable<ProtocolContext['grpc']>,
  ): ClientProtocols {
    return {
      ...this.protocols,
      http: this.#onDemand(async () => (this.http ??= await openHttp(this.#shared, http, this.resp))),
      grpc: this.#onDemand(async () => (this.grpc ??= await openGrpc(this.#shared, grpc))),
    };
  }

  /** Returns a connection handler that calls `load` for its first connection. */
  #onDemand(load: () => Promise<HttpApi | GrpcApi>): (socket: Socket) => void {
    let loading: ReturnType<typeof load> | undefined;
    return (socket) => {
      socket.on('error', () => socket.destroy());
      loading ??= load();
      loading
        .then((api) => (this.#isLeaving || socket.destroyed ? socket.destroy() : api.accept(socket)))
        .catch((error: unknown) => {
          this.#shared.logger.error({ err: error }, 'a protocol server failed to accept a connection');
          socket.destroy();
        });
    };
  }

  /** Number of open client connections. */
  get connections(): number {
    return (this.resp?.connections ?? 0) + (this.http?.connections ?? 0) + (this.grpc?.connections ?? 0);
  }

  /**
   * Asks clients to reconnect elsewhere: gRPC clients by GOAWAY, HTTP clients by `Connection: close` in the next
   * response. Also ends all watches, and calls `close` on the Redis server.
   */
  leave(): void {
    this.#isLeaving = true;
    this.#shared.watches.leave();
    this.http?.leave();
    this.grpc?.leave();
    this.resp?.close();
  }

  closeIdle(): void {
    this.http?.closeIdle();
    this.grpc?.closeIdle();
    this.resp?.closeIdle();
  }

  /** Terminates the requests that are still open. */
  close(): void {
    this.#isLeaving = true;
    this.#shared.watches.leave();
    this.grpc?.close(/* graceMs */ 0);
    this.http?.close();
    this.resp?.close();
    this.resp?.closeIdle();
  }
}

/** Loads the Redis server, and registers its commands with the metrics. */
export async function openResp(shared: SharedContext, options: NonNullable<ProtocolContext['resp']>): Promise<RespApi> {
  const { RespApi, definitions } = await import('#redis');
  const { authorize, hold, ...common } = shared;
  shared.metrics.addRedisCommands(definitions);
  return new RespApi({ ...common, ...(authorize && { authorize }), ...(hold && { hold }), version, ...options });
}

async function openGrpc(shared: SharedContext, options: NonNullable<ProtocolContext['grpc']>): Promise<GrpcApi> {
  const { GrpcApi } = await import('./grpc/grpc.ts');
  return new GrpcApi({ ...shared, ...options });
}

/** Loads the HTTP server. With `resp`, it also accepts Redis commands. */
async function openHttp(
  shared: SharedContext,
  options: ProtocolOptions<HttpApiOptions>,
  resp: RespApi | undefined,
): Promise<HttpApi> {
  const { HttpApi } = await import('./http/http.ts');
  const accept = (socket: Socket, caller: Caller): void =>
    resp!.acceptHttpRequest(shared.guard.guardSocket(socket), caller);
  const rest = resp && new (await import('./rest/rest-api.ts')).RestApi({ ...shared, accept });
  return new HttpApi({ ...shared, ...options, rest });
}
