import type { Clock } from '#base';
import { EngineCache, EngineLink, EnginePages, EngineRelay, EngineResp, EngineStats } from '#engine';
import { parseEngine } from '#engine/address';
import { type CommandHandler, DcacheError, type ServerInfo, ServingMonitor } from '#protocol/commands';
import type { RespData } from '#redis';
import { listenAddresses } from '#serf';
import { ApiServer } from '../../api/api-server.ts';
import type { NodeContext } from '../../api/context/node-context.ts';
import type { ServerContext } from '../../api/context/server-context.ts';
import type { ServerOptions } from '../../config/settings/options.ts';
import type { RedisPorts } from '../../config/settings/redis-ports.ts';
import type { NodeReport } from '../../observe/node-report.ts';
import type { ServerStatus } from '../../observe/status.ts';
import type { WatchSource } from '../../replica/watch/watch-service.ts';
import { AbandonedWrites } from '../../serving/abandoned-writes.ts';
import { processCpuMs } from '../../serving/process-cpu.ts';
import { RequestGate } from '../../serving/request-gate.ts';
import { NodeDiagnostics } from '../lifecycle/diagnostics.ts';
import { createNodeContext, Lifecycle } from '../lifecycle/lifecycle.ts';
import { EngineAdmin } from './engine-admin.ts';

/**
 * A node that stores its data in an external engine. It serves all dcache protocols, with tokens, TLS, metrics and the
 * web UI, but has no log or gossip. Such nodes are interchangeable and do not know about each other.
 */
export class EngineServer {
  readonly #nodeContext: NodeContext;
  readonly #serverContext: ServerContext;
  readonly #link: EngineLink;
  readonly #stats: EngineStats;
  readonly #relay: EngineRelay;
  readonly #requests: RequestGate;
  readonly #abandonedWrites: AbandonedWrites;
  readonly #serving: ServingMonitor;
  readonly #diagnostics: NodeDiagnostics;
  readonly #apiServer: ApiServer;
  readonly #lifecycle: Lifecycle;
  #rpcAddr = '';

  /** Throws a `TypeError` for an invalid option. Opens no ports or connections. */
  constructor(options: ServerOptions, context: ServerContext = {}) {
    const nodeContext = createNodeContext(options, context);
    const { settings, clock, logger, metrics } = nodeContext;
    const { engineTlsCaFile: caFile, engineTlsCertFile: certFile, engineTlsKeyFile: keyFile } = settings;
    this.#nodeContext = nodeContext;
    this.#serverContext = context;
    metrics.slow.causeOf = () => 'engine';
    const { engineReplicas: replicas, requestTimeoutMs } = settings;
    const address = parseEngine(settings.engine!);
    const tls = { caFile, certFile, keyFile };
    const link = new EngineLink({ address, tls, replicas, requestTimeoutMs, clock, logger }, nodeContext.guard);
    this.#link = link;
    this.#stats = new EngineStats(link, clock, logger);
    this.#relay = new EngineRelay(link, clock);
    this.#abandonedWrites = new AbandonedWrites({
      // This node cannot know whether there are others.
      hasOtherNodes: () => true,
      pendingBytes: () => cache.pendingBytes,
      cpuMs: context.clock ? undefined : processCpuMs,
      clock,
      logger,
    });
    const cache: EngineCache = new EngineCache(link, clock, () => this.servers(), this.#abandonedWrites);
    this.#serving = new ServingMonitor({
      clock,
      phase: 'starting',
      isCaughtUp: () => this.#lifecycle.isStarted,
      hasLeader: () => link.client.discovery.isReady,
    });
    this.#requests = new RequestGate(this.#serving, cache, settings, (isHit) => metrics.observeRead(isHit));
    this.#diagnostics = new NodeDiagnostics(nodeContext, context, {
      serving: this.#serving,
      servers: () => this.servers(),
      report: () => this.#report(),
      apiServer: () => this.#apiServer,
    });
    this.#apiServer = this.#makeApiServer(cache);
    this.#lifecycle = new Lifecycle(nodeContext, {
      serving: this.#serving,
      requests: this.#requests,
      apiServer: this.#apiServer,
      startUp: () => this.#startUp(),
      resign: () => {},
      interrupt: () => {
        if (!this.#lifecycle.isStarted) link.client.close();
      },
      depart: () => logger.info({ id: settings.id }, 'stopping; the data remains in the engine'),
      tearDown: async () => this.#tearDown(),
    });
  }

  /** `host:port` for clients; empty before `start`. */
  get rpcAddr(): string {
    return this.#rpcAddr;
  }

  /** See `Server.redisPorts`. */
  get redisPorts(): RedisPorts {
    return this.#apiServer.redisPorts;
  }

  /** Whether this node is serving clients and can reach the engine. */
  get isReady(): boolean {
    return this.#serving.checkReady();
  }

  /** Connects to the engine and binds the port. Rejects with an error that names the address that failed. */
  start(): Promise<void> {
    return this.#lifecycle.start();
  }

  /** Reloads certificates and tokens. */
  reload(): void {
    this.#nodeContext.security.reload();
  }

  /** See `Server.drain`. */
  drain(): Promise<void> {
    return this.#lifecycle.drain();
  }

  /** Asks clients to reconnect elsewhere, waits for pending requests, and closes every connection. */
  stop(): Promise<void> {
    return this.#lifecycle.stop();
  }

  /** Returns only this node, which knows no other nodes and accepts every request. */
  servers(): readonly ServerInfo[] {
    return [{ id: this.#nodeContext.settings.id, rpcAddr: this.#rpcAddr, isLeader: true, voteStatus: 'Voter' }];
  }

  status(): ServerStatus {
    return this.#diagnostics.status();
  }

  /** Collects the node's status. The fields that describe Raft and gossip hold placeholders. */
  #report(): NodeReport {
    const store = this.#stats.stats;
    return {
      raftId: 0,
      rpcAddr: this.#rpcAddr,
      cluster: undefined,
      role: 'engine',
      leader: this.#nodeContext.settings.id,
      entries: store.entries,
      stateHash: '',
      servers: this.servers(),
      raft: undefined,
      nameOf: () => undefined,
      serf: () => undefined,
      store,
      sessions: 0,
      abandonedWrites: this.#abandonedWrites.count,
      revision: 0,
      stampMs: this.#nodeContext.clock.wallMs(),
      gossip: () => new Map(),
    };
  }

  async #startUp(): Promise<void> {
    const { settings, security, logger } = this.#nodeContext;
    const { id, serfAddress, rpcPort } = settings;
    const { discovery } = this.#link.client;
    await discovery.start();
    logger.info({ primaries: discovery.primaries.length, cluster: discovery.isCluster }, 'connected to the engine');
    await this.#relay.start();
    await this.#stats.start();
    this.#lifecycle.checkStarting();
    this.#serving.open();
    this.#abandonedWrites.start();
    this.#serving.start();
    const port = await this.#apiServer.listen(await listenAddresses(serfAddress.host), rpcPort);
    this.#rpcAddr = this.#apiServer.addressOf(port, '127.0.0.1');
    security.start();
    logger.info({ id, rpc: this.#rpcAddr }, 'started in engine mode');
  }

  #makeApiServer(cache: EngineCache): ApiServer {
    const { limits, clock, logger } = this.#nodeContext;
    const link = this.#link;
    const requests = this.#requests;
    const diagnostics = this.#diagnostics;
    const pages = new EnginePages(link, () => clock.wallMs());
    const { onLeft = () => {}, onFatal = () => {} } = this.#serverContext;
    const stop = (): void => void this.stop().then(onLeft, onFatal);
    const admin = new EngineAdmin({ ...this.#nodeContext, cache, link, diagnostics, stop });
    return new ApiServer({
      ...this.#nodeContext,
      handler: requests,
      diagnostics,
      admin,
      time: { nowMs: () => clock.wallMs() },
      peers: {
        accept: (socket) => {
          logger.warn(
            { from: socket.remoteAddress },
            'rejected a peer connection, because this node runs in engine mode',
          );
          socket.destroy();
        },
      },
      relay: this.#relay,
      serving: this.#serving,
      awaitsDisconnects: () => this.#abandonedWrites.isHolding,
      data: createRespData(requests, this.#stats, clock),
      engine: { resp: new EngineResp(link, limits, this.#stats), pages },
      watches: noWatches,
    });
  }

  #tearDown(): void {
    this.#apiServer.close();
    this.#apiServer.end();
    this.#serving.stop();
    this.#stats.stop();
    this.#abandonedWrites.stop();
    this.#nodeContext.security.stop();
    this.#link.client.close();
  }
}

const noWatches: WatchSource = {
  open: async () => {
    throw new DcacheError(
      'unsupported',
      'watches are not available with --engine, because the engine does not record changes',
    );
  },
  leave: () => {},
};

/** Provides the statistics that Redis commands report. Commands that access the data run in the engine. */
function createRespData(handler: CommandHandler, stats: EngineStats, clock: Clock): RespData {
  return {
    // The engine's peak is not queried, so INFO reports the current size instead.
    usage: { stats: () => stats.stats, countOf: (database) => stats.countOf(database), peakBytes: 0 },
    eviction: 'none',
    nowMs: () => clock.wallMs(),
    write: (command) => handler.write(command),
  };
}
