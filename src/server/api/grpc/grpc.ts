import type { Socket } from 'node:net';
import type { Clock } from '#base';
import type { GrpcServer } from '#grpc';
import { adminService, cacheService, cacheServiceV1 } from '#protocol';
import type { NearCaches } from '../../replica/near/near-caches.ts';
import type { ApiOptions } from '../api-options.ts';
import { type AdminHandler, adminCalls } from './admin.ts';
import { batchCall } from './batch.ts';
import { cacheCalls, originalCacheCalls } from './cache.ts';
import { createGrpcServer } from './grpc-server.ts';
import { addReflection, GrpcHealth } from './health.ts';
import { nearCall, nearReads } from './near.ts';
import { unaryCalls } from './unary.ts';
import { watchCall } from './watch.ts';

export interface GrpcApiOptions extends ApiOptions {
  readonly admin: AdminHandler;
  /** Tracks the clients' near caches. If undefined, near caches are not supported. */
  readonly near?: NearCaches | undefined;
  /** Whether `GetServers` omits member addresses. `isSupported` says whether the client can work without them. */
  readonly hidesAddresses?: ((isSupported: boolean) => boolean) | undefined;
  readonly clock: Clock;
}

/**
 * Serves `pb.Cache`, `dcache.v1.Cache`, `dcache.v1.Admin`, health and reflection on sockets that the caller has
 * accepted.
 */
export class GrpcApi {
  readonly #server: GrpcServer;
  readonly #health: GrpcHealth;

  constructor(options: GrpcApiOptions) {
    const { handler, admin, pages, watches, near, limits, logger, clock, nowMs, metrics } = options;
    this.#server = createGrpcServer(options, { logger, clock });
    const originalCalls = originalCacheCalls(handler, limits, options.hidesAddresses);
    this.#server.addService(cacheService, unaryCalls(originalCalls, logger, metrics));
    this.#server.addService(cacheServiceV1, {
      ...unaryCalls(cacheCalls(handler, limits, nowMs, pages), logger, metrics),
      ...unaryCalls<Pick<typeof cacheServiceV1, 'getNear'>>(nearReads(near, limits, nowMs), logger, metrics),
      batch: batchCall(options),
      watch: watchCall(watches, limits, logger),
      near: nearCall(near, logger),
    });
    this.#server.addService(adminService, adminCalls(admin, clock, logger));
    this.#health = new GrpcHealth(
      ['pb.Cache', 'dcache.v1.Cache', 'dcache.v1.Admin'],
      () => admin.diagnostics.isReady,
      clock,
    );
    this.#health.addTo(this.#server);
    addReflection(this.#server);
  }

  /** Runs a call that an I/O thread has received. */
  readonly run: GrpcServer['run'] = (path, origin) => this.#server.run(path, origin);

  accept(socket: Socket): void {
    this.#server.accept(socket);
  }

  /** The number of open connections. */
  get connections(): number {
    return this.#server.connections;
  }

  /** Makes clients reconnect to other nodes. Pending calls continue. */
  leave(): void {
    this.#health.leave();
    this.#server.leave();
  }

  /** Closes connections that have no active calls. */
  closeIdle(): void {
    this.#server.closeIdle();
  }

  /** Gives pending calls up to `graceMs` to finish, then closes their connections. Returns without waiting. */
  close(graceMs: number): void {
    this.#health.stop();
    this.#server.close(graceMs);
  }
}
