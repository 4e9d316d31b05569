import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { silentLogger, systemClock } from '@dcache/base';
import { DcacheError, defaultLimits, maxLimits } from '@dcache/protocol/commands';
import type { Authorize } from '../api/access.js';
import { ClientResources } from '../api/client-resources.js';
import type { GrpcApi } from '../api/grpc/grpc.js';
import type { HttpApi } from '../api/http/http.js';
import type { ServerStatus } from '../observe/status.js';
import type { RedisOptions } from './options.js';
import type { SoloCache } from './solo-cache.js';

export interface ProtocolsOptions {
  readonly asked: Pick<RedisOptions, 'http' | 'grpc'>;
  readonly cache: SoloCache;
  readonly status: () => ServerStatus;
  readonly authorize: Authorize | undefined;
  /** Accepts the connections of Redis clients. */
  readonly resp: { accept(socket: Socket): void };
}

/** A port that recognises the protocol of each connection. */
export interface Protocols {
  accept(socket: Socket): void;
  /** Ends the requests that are still open. */
  close(): void;
}

const singleNode = (): never => {
  throw new DcacheError('unsupported', 'a server for tests has no cluster to administer');
};

/**
 * Serves HTTP or gRPC beside Redis clients. All modules are loaded here, because most tests need only Redis. Timeouts of
 * connections use the clock of the machine, so that `advance` ends no requests.
 */
export async function openProtocols(options: ProtocolsOptions): Promise<Protocols> {
  const { asked, cache, status, authorize, resp } = options;
  const [{ ownClients }, { KeyPages }, { WatchService }] = await Promise.all([
    import('../api/port.js'),
    import('../api/key-pages.js'),
    import('../watch/watch-service.js'),
  ]);
  const cluster = randomBytes(8).toString('hex');
  const watches = new WatchService({
    watches: cache.changes.watches,
    cluster: () => cluster,
    caughtUp: async () => {},
    appliedIndex: () => cache.index,
    hasLeader: () => true,
    onCutOff: () => {},
    clock: systemClock,
  });
  const api = {
    handler: cache,
    pages: new KeyPages(cache),
    watches,
    limits: defaultLimits,
    logger: silentLogger,
    nowMs: () => cache.nowMs(),
    authorize,
  };
  let grpc: GrpcApi | undefined;
  let http: HttpApi | undefined;
  if (asked.grpc) {
    const { GrpcApi } = await import('../api/grpc/grpc.js');
    const admin = {
      diagnostics: { isReady: true, status: singleNode },
      transferLeadership: singleNode,
      leave: singleNode,
      saveSnapshot: singleNode,
      restoreSnapshot: singleNode,
    };
    grpc = new GrpcApi({ ...api, admin, clock: systemClock });
  }
  if (asked.http) {
    const [{ HttpApi }, { hostCheck }, { RestApi }] = await Promise.all([
      import('../api/http/http.js'),
      import('../api/http/origin.js'),
      import('../api/rest/rest-api.js'),
    ]);
    const pages: Readonly<Record<string, () => unknown>> = {
      '/-/live': () => ({ live: true }),
      '/-/ready': () => ({ ready: true }),
      '/-/servers': cache.servers,
      '/-/status': status,
    };
    const resources = new ClientResources();
    http = new HttpApi({
      ...api,
      resources,
      rest: new RestApi({ ...api, limits: maxLimits, resources, accept: (socket) => resp.accept(socket) }),
      // Without a password, the pages in a browser on this machine must not reach the data.
      checkHost: authorize ? undefined : hostCheck([]),
      internal: (path) => (Object.hasOwn(pages, path) ? { status: 200, body: pages[path]!() } : undefined),
    });
  }
  const protocols = { grpc: grpc?.accept.bind(grpc), http: http?.accept.bind(http), resp: resp.accept.bind(resp) };
  return {
    accept: ownClients(protocols, defaultLimits.maxKeyBytes),
    close: () => {
      watches.leave();
      grpc?.close(0);
      http?.close();
    },
  };
}
