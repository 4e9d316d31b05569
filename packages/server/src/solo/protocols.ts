import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { silentLogger, systemClock } from '@dcache/base';
import type { Route } from '@dcache/mux';
import { DcacheError, defaultLimits, maxLimits } from '@dcache/protocol/commands';
import type { Authorize } from '../api/access.js';
import { ClientResources } from '../api/client-resources.js';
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
  const [{ http1, http2, Mux, resp: anyLine }, { KeyPages }, { WatchService }] = await Promise.all([
    import('@dcache/mux'),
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
    pages: new KeyPages(cache, () => randomBytes(6).toString('base64url')),
    watches,
    limits: defaultLimits,
    logger: silentLogger,
    nowMs: () => cache.nowMs(),
    ...(authorize ? { authorize } : {}),
  };
  const routes: Route[] = [];
  const closing = [() => watches.leave()];
  if (asked.grpc) {
    const { GrpcApi } = await import('../api/grpc/grpc.js');
    const admin = {
      diagnostics: { isReady: true, status: singleNode },
      transferLeadership: singleNode,
      leave: singleNode,
      saveSnapshot: singleNode,
      restoreSnapshot: singleNode,
    };
    const grpc = new GrpcApi({ ...api, admin, clock: systemClock });
    routes.push({ name: 'grpc', matcher: http2, accept: (socket: Socket) => grpc.accept(socket) });
    closing.push(() => grpc.close(0));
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
    const http = new HttpApi({
      ...api,
      resources,
      rest: new RestApi({ ...api, limits: maxLimits, resources, accept: (socket) => resp.accept(socket) }),
      // Without a password, the pages in a browser on this machine must not reach the data.
      ...(authorize ? {} : { checkHost: hostCheck([]) }),
      internal: (path) => (Object.hasOwn(pages, path) ? { status: 200, body: pages[path]!() } : undefined),
    });
    routes.push({ name: 'http', matcher: http1, accept: (socket: Socket) => http.accept(socket) });
    closing.push(() => http.close());
  }
  // The last one, because an inline command can begin with any word.
  routes.push({ name: 'resp', matcher: anyLine, accept: (socket) => resp.accept(socket) });
  const mux = new Mux({ routes, allowsSilence: true, maxSniffBytes: defaultLimits.maxKeyBytes * 3 + 16_384 });
  return {
    accept: (socket) => mux.route(socket, routes),
    close: () => {
      for (const close of closing) close();
    },
  };
}
