import { randomBytes } from 'node:crypto';
import { type Clock, silentLogger, systemClock } from '#base';
import type { Authorize } from '#protocol/commands';
import { DcacheError, defaultLimits, maxLimits, ServingMonitor } from '#protocol/commands';
import { ClientApis, type ProtocolContext } from '../../api/client-apis.ts';
import { ClientResources } from '../../api/client-resources.ts';
import { createHostCheck } from '../../api/http/origin.ts';
import { KeyPages } from '../../api/key-pages.ts';
import { InputGuard } from '../../config/security/input-guard.ts';
import { RequestMetrics } from '../../observe/metrics-requests.ts';
import { SlowLog } from '../../observe/slow-log.ts';
import type { ServerStatus } from '../../observe/status.ts';
import { WatchService } from '../../replica/watch/watch-service.ts';
import { RequestGate } from '../../serving/request-gate.ts';
import type { RedisOptions } from './options.ts';
import type { SoloCache } from './solo-cache.ts';

export interface SoloApisOptions {
  readonly enabled: Pick<RedisOptions, 'http' | 'grpc'>;
  readonly cache: SoloCache;
  readonly status: () => ServerStatus;
  readonly authorize: Authorize | undefined;
  /** The clock that tests can advance. */
  readonly clock: Clock;
  readonly resp: Pick<NonNullable<ProtocolContext['resp']>, 'faults' | 'relay' | 'isAlive' | 'firstClientId'>;
}

const slowRequestMs = 1_000;

const throwNoCluster = (): never => {
  throw new DcacheError('unsupported', 'the test server has no cluster to administer');
};

/**
 * Opens the protocol servers for a test node. HTTP and gRPC use the system clock, so `advance` does not time them out.
 */
export function openSoloApis({ enabled, cache, status, authorize, clock, resp }: SoloApisOptions): Promise<ClientApis> {
  const limits = { ...defaultLimits, maxValueBytes: maxLimits.maxValueBytes };
  const metrics = new RequestMetrics(new SlowLog(slowRequestMs, clock, silentLogger));
  const serving = new ServingMonitor({ clock: systemClock });
  const handler = new RequestGate(serving, cache, { ...limits, defaultTtlMs: 0 }, (isHit) =>
    metrics.observeRead(isHit),
  );
  const cluster = randomBytes(8).toString('hex');
  const watches = new WatchService({
    watches: cache.changes.watches,
    cluster: () => cluster,
    waitUntilCaughtUp: async () => {},
    appliedIndex: () => cache.index,
    serving,
    onCutOff: () => {},
    clock: systemClock,
  });
  const internalRoutes: Readonly<Record<string, () => unknown>> = {
    '/-/live': () => ({ live: true }),
    '/-/ready': () => ({ ready: true }),
    '/-/servers': cache.servers,
    '/-/status': status,
  };
  const http: ProtocolContext['http'] = {
    // If there is no password, check the Host header, so that web pages in a local browser cannot reach the data.
    checkHost: authorize ? undefined : createHostCheck([]),
    internal: (path) =>
      Object.hasOwn(internalRoutes, path) ? { status: 200, body: internalRoutes[path]!() } : undefined,
  };
  const admin = {
    diagnostics: {
      isReady: true,
      status: throwNoCluster,
      activity: throwNoCluster,
      identity: () => ({ id: cache.servers()[0]?.id ?? '', cluster }),
    },
    transferLeadership: throwNoCluster,
    leave: throwNoCluster,
    setMaxBytes: throwNoCluster,
    saveSnapshot: throwNoCluster,
    restoreSnapshot: throwNoCluster,
  };
  return ClientApis.open(
    {
      handler,
      watches,
      limits,
      metrics,
      authorize,
      pages: new KeyPages(cache),
      nowMs: () => cache.nowMs(),
      resources: new ClientResources(),
      guard: new InputGuard(silentLogger, systemClock),
      logger: silentLogger,
      clock: systemClock,
    },
    {
      resp: { ...resp, data: cache, status, clock, notifyKeyspaceEvents: '' },
      http: enabled.http ? http : undefined,
      grpc: enabled.grpc ? { admin } : undefined,
    },
  );
}
