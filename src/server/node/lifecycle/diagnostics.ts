import type { Activity, ServerInfo } from '#protocol';
import type { ServingMonitor } from '#protocol/commands';
import type { ApiServer } from '../../api/api-server.ts';
import type { NodeContext } from '../../api/context/node-context.ts';
import type { ServerContext } from '../../api/context/server-context.ts';
import type { Diagnostics } from '../../api/http/internal.ts';
import { type GroupedStore, groupKeys, type KeyGroups } from '../../observe/key-groups.ts';
import { type NodeStats, nodeMetrics } from '../../observe/metrics-node.ts';
import type { NodeReport } from '../../observe/node-report.ts';
import { buildOverview, type Overview } from '../../observe/overview.ts';
import type { ServerStatus } from '../../observe/status.ts';
import { version } from '../../version.ts';

/** The source of diagnostics, which each kind of node implements. */
export interface ReportingNode {
  readonly serving: ServingMonitor;
  servers(): readonly ServerInfo[];
  /** The cluster ID. Default: none. */
  cluster?(): string | undefined;
  report(): NodeReport;
  backupState?(): Promise<ServerStatus['backup']> | undefined;
  store?(): GroupedStore;
  /** A function, because the API server depends on the diagnostics and is created after them. */
  apiServer(): Pick<ApiServer, 'stats' | 'collect'>;
}

/** Provides the status, metrics and overview of any kind of node, even before the node has started. */
export class NodeDiagnostics implements Diagnostics {
  readonly #nodeContext: NodeContext;
  readonly #serverContext: ServerContext;
  readonly #node: ReportingNode;
  readonly #startedAtMs: number;
  #pendingKeyGroups: Promise<KeyGroups> | undefined;

  constructor(nodeContext: NodeContext, context: ServerContext, node: ReportingNode) {
    this.#nodeContext = nodeContext;
    this.#serverContext = context;
    this.#node = node;
    this.#startedAtMs = nodeContext.clock.monotonicMs();
  }

  get isReady(): boolean {
    return this.#node.serving.checkReady();
  }

  servers(): readonly ServerInfo[] {
    return this.#node.servers();
  }

  identity(): Pick<ServerStatus, 'id' | 'cluster'> {
    return { id: this.#nodeContext.settings.id, cluster: this.#node.cluster?.() };
  }

  status(): ServerStatus {
    const status = this.#statusOf(this.#node.report());
    // The web UI has a banner for a loss, so the overview does not get this warning.
    const { metrics, clock } = this.#nodeContext;
    const loss = metrics.writeLosses.warningAt(clock.wallMs());
    return loss ? { ...status, warnings: [loss, ...(status.warnings ?? [])] } : status;
  }

  async backupState(): Promise<ServerStatus['backup']> {
    return this.#node.backupState?.();
  }

  /** Groups the keys by prefix for the web UI. Concurrent requests share one scan. */
  async keyGroups(): Promise<KeyGroups | undefined> {
    const { store } = this.#node;
    if (!store) return undefined;
    this.#pendingKeyGroups ??= groupKeys(store).finally(() => {
      this.#pendingKeyGroups = undefined;
    });
    return this.#pendingKeyGroups;
  }

  /** All metrics in the Prometheus text format. */
  async metrics(): Promise<{ readonly text: string; readonly type: string }> {
    await this.#node.apiServer().collect();
    return nodeMetrics(this.#nodeContext.metrics, this.#statsOf(this.#node.report()));
  }

  async activity(): Promise<Activity> {
    await this.#node.apiServer().collect();
    const { metrics, security } = this.#nodeContext;
    const tokens = metrics.usage.tokens(security.tokens?.grants ?? [], this.#node.report().bytesOf);
    return { tokens, callers: metrics.usage.callers(), slowest: metrics.slow.slowest() };
  }

  /** Returns the data shown in the web UI. */
  overview(): Overview {
    const report = this.#node.report();
    const monotonicMs = this.#nodeContext.clock.monotonicMs();
    const gossip = report.gossip();
    return buildOverview({
      status: this.#statusOf(report),
      stats: this.#statsOf(report),
      requests: this.#nodeContext.metrics,
      monotonicMs,
      uptimeSeconds: (monotonicMs - this.#startedAtMs) / 1_000,
      recovery: report.recovery?.(),
      gossip: (name) => gossip.get(name),
    });
  }

  #statusOf(report: NodeReport): ServerStatus {
    const raft = report.raft?.status;
    const faultTolerance = report.faultTolerance?.();
    const { warnings } = this.#nodeContext.security.health;
    return {
      id: this.#nodeContext.settings.id,
      raftId: report.raftId,
      rpcAddr: report.rpcAddr,
      cluster: report.cluster,
      role: report.role,
      term: raft?.term ?? 0,
      leader: report.leader,
      isReady: this.isReady,
      isDiskFull: raft?.isDiskFull ?? false,
      commitIndex: raft?.commitIndex ?? 0,
      appliedIndex: raft?.appliedIndex ?? 0,
      revision: report.revision,
      stampMs: report.stampMs,
      entries: report.entries,
      liveBytes: report.store.liveBytes,
      maxBytes: report.store.maxBytes,
      stateHash: report.stateHash,
      servers: report.servers,
      ...(faultTolerance && { faultTolerance }),
      ...(warnings.length > 0 && { warnings }),
    };
  }

  #statsOf(report: NodeReport): NodeStats {
    return {
      ...report,
      serf: report.serf(),
      mux: this.#node.apiServer().stats(),
      isReady: this.isReady,
      droppedLogLines: this.#serverContext.droppedLogLines?.() ?? 0,
      version,
      grants: this.#nodeContext.security.tokens?.grants,
      certificates: this.#nodeContext.security.tls?.expiries,
    };
  }
}
