import type { Socket } from 'node:net';
import { uptime } from 'node:os';
import { alignedClock, formatAddress, parseAddress, timeoutScale } from '#base';
import type { RespApi } from '#redis';
import { type AgentRpc, listenAddresses, Serf, startAgentRpc } from '#serf';
import { renewalRevisionStep } from '#state';
import { StoreSharing } from '#store';
import { ApiServer } from '../api/api-server.ts';
import { ApplicationLink } from '../api/application-link.ts';
import { bindAvoiding } from '../api/bind-avoiding.ts';
import type { NodeContext } from '../api/context/node-context.ts';
import { type ServerContext, throwFatal } from '../api/context/server-context.ts';
import type { Restart } from '../backup/policy/failover-state.ts';
import { SupersededError } from '../cluster/bootstrap/seniority.ts';
import { AbandonedError } from '../cluster/recovery/takeover.ts';
import { waitUntilSafeToStop } from '../cluster/stop-wait.ts';
import type { ResolvedOptions } from '../config/settings/options.ts';
import { redisPorts } from '../config/settings/redis-ports.ts';
import { ReadinessReporter } from '../observe/readiness-reporter.ts';
import { recoveryOf, reportOf } from '../observe/replica-report.ts';
import { causeAmong } from '../observe/slow-cause.ts';
import type { Replica } from '../replica/replica.ts';
import { WatchService } from '../replica/watch/watch-service.ts';
import { processCpuMs } from '../serving/process-cpu.ts';
import type { WaitingClients } from '../serving/waiting-clients.ts';
import { Admin } from './admin/admin.ts';
import { ClusterNode } from './cluster-node.ts';
import { NodeDiagnostics } from './lifecycle/diagnostics.ts';
import { Lifecycle } from './lifecycle/lifecycle.ts';
import type { Platform } from './platform.ts';
import { createReadinessCheck } from './readiness.ts';
import { tearDown } from './shutdown.ts';

/** The services that a `Supervisor` provides to its node. */
export interface NodeOwner {
  readonly platform: Platform;
  /** Describes the restart if this node is replacing another. Undefined for a server's first node. */
  readonly restart: Restart | undefined;
  /** Asks the supervisor to replace this node with an empty one. */
  readonly onRestart: (restart: Restart) => void;
  /** The Redis clients that are held during a failover. They outlive this node. */
  readonly waitingClients: WaitingClients;
  readonly leave: () => Promise<void>;
}

/**
 * The composition root, which adds ports and client protocols to a `ClusterNode`. The constructor creates the
 * components in dependency order. `lifecycle` starts them, beginning with the log and the port, and stops them in
 * reverse order.
 */
export class ServerNode {
  /** This node as a cluster member: its identity, its replica and its backup. */
  readonly member: ClusterNode;
  readonly diagnostics: NodeDiagnostics;
  readonly apiServer: ApiServer;
  readonly watches: WatchService;
  readonly lifecycle: Lifecycle;
  /** Whether the node was asked to leave. If so, it leaves the cluster even if its log is on disk. */
  leavesPermanently = false;
  readonly #nodeContext: NodeContext;
  readonly #owner: NodeOwner;
  readonly #readiness: ReadinessReporter;
  readonly #isCaughtUp: () => boolean;
  readonly #onFatal: (error: Error) => void;
  readonly #isEmbedded: boolean;
  #respApi: RespApi | undefined;
  #serfRpc: AgentRpc | undefined;
  /** The background phase of startup, which waits for other nodes. Never rejects. */
  #enteringCluster: Promise<void> | undefined;
  /** Resolves when a superseded node has shared its member list. Gossip must run until then. Never rejects. */
  #sharingMembers: Promise<void> | undefined;
  /** Whether the supervisor is replacing this node with an empty node of the same name. */
  #isReplaced = false;

  constructor(nodeContext: NodeContext, context: ServerContext, owner: NodeOwner) {
    const { clock, metrics } = nodeContext;
    this.#nodeContext = nodeContext;
    this.#owner = owner;
    this.#isEmbedded = context.backup?.holdsClients === true;
    this.#onFatal = context.onFatal ?? throwFatal;
    const sharing = new StoreSharing();
    this.member = this.#createMember(context, sharing);
    const { localNode, replica, backup } = this.member;
    if (context.onDataLost && !backup) onRenewal(replica, context.onDataLost);

    // Expect slow requests after a gossip event. It signals a membership change or, on embedded nodes, a leader change.
    localNode.onGossip(() => {
      if (localNode.membersOf(localNode.log?.cluster).length > 0) metrics.slow.expectDelays();
    });
    metrics.slow.causeOf = (ms, agoMs) => {
      const { log } = replica;
      const endMs = clock.monotonicMs() - agoMs;
      return causeAmong({ disk: log.appendWait, leader: log.barrierWait }, endMs - ms, endMs);
    };
    this.#isCaughtUp = createReadinessCheck(
      replica,
      () => this.lifecycle.isStarted && !replica.serving.isLeaving && !this.member.isStandby,
      clock,
    );
    this.diagnostics = this.#createDiagnostics(context);
    this.#readiness = new ReadinessReporter({
      ...nodeContext,
      localNode,
      replica,
      isWaitingForBackup: () => (backup?.failover.view().state ?? 'active') !== 'active',
    });
    this.watches = this.#createWatches();
    this.apiServer = this.#createApiServer(context, sharing);
    this.lifecycle = this.#createLifecycle();
  }

  /**
   * Returns the settings for this node's replacement. They keep the ports that the operating system assigned, and add
   * the addresses needed to rejoin the current gossip pool.
   */
  replacementSettings(settings: ResolvedOptions): ResolvedOptions {
    const { serf, rpcAddr, discovery } = this.member.localNode;
    const knownMembers = discovery
      ? []
      : serf.members().filter(({ name, status }) => name !== settings.id && status !== 'left');
    const boundPorts = this.apiServer.redisPorts;
    return {
      ...settings,
      ...Object.fromEntries(
        redisPorts.flatMap(({ role, option }) => (boundPorts[role] ? [[option, boundPorts[role]]] : [])),
      ),
      rpcPort: parseAddress(rpcAddr)!.port,
      serfAddress: { ...settings.serfAddress, port: settings.serfAddress.port || serf.localMember().port },
      join: [...settings.join, ...knownMembers.map(({ address, port }) => ({ host: address, port }))],
    };
  }

  #createMember(context: ServerContext, sharing: StoreSharing): ClusterNode {
    const nodeContext = this.#nodeContext;
    const owner = this.#owner;
    const { settings, clock, metrics } = nodeContext;
    const { platform } = owner;
    const hasThreads = settings.ioThreads > 0;
    return new ClusterNode({
      ...nodeContext,
      onFatal: (error) => this.#fail(error),
      yieldsToOlderCluster: context.yieldsToOlderCluster,
      acceptPeerSocket: hasThreads ? (socket: Socket) => this.apiServer.acceptPeerSocket(socket) : undefined,
      sharing: hasThreads || context.application ? sharing : undefined,
      // Raft gets the unguarded clock, because it handles its own exceptions by stopping the node.
      raft: { clock: context.clock ?? alignedClock, electionTicks: 10 * timeoutScale },
      // The machine's uptime is unrelated to an injected clock.
      uptimeMs: context.clock ? undefined : () => 1_000 * uptime(),
      cpuMs: context.clock ? undefined : processCpuMs,
      connect: (replica, localNode) => platform.connect(replica, localNode, nodeContext),
      platform,
      observeRead: (isHit) => metrics.observeRead(isHit),
      writeLosses: metrics.writeLosses,
      hooks: {
        ...context.backup,
        onWritesLost: () => {
          metrics.writeLosses.record('restore-backup', clock.wallMs());
          context.backup?.onWritesLost?.();
        },
      },
      isCaughtUp: () => this.#pollReadiness(),
      restart: owner.restart,
      onRestart: (restart) => {
        this.#isReplaced = true;
        // An embedded node's Redis connections stay open for the replacement.
        if (this.#isEmbedded) {
          owner.waitingClients.serveWith(undefined);
          this.#respApi?.keepConnections(owner.waitingClients.keep);
        }
        owner.onRestart(restart);
      },
    });
  }

  #createDiagnostics(context: ServerContext): NodeDiagnostics {
    const { localNode, replica, backup } = this.member;
    const { settings, metrics } = this.#nodeContext;
    return new NodeDiagnostics(this.#nodeContext, context, {
      serving: replica.serving,
      servers: () => replica.requests.servers(),
      cluster: () => localNode.log?.cluster,
      report: () => ({
        ...reportOf(replica, localNode),
        backup: backup?.stats(),
        recovery: () => recoveryOf(replica, settings, metrics.writeLosses.last),
      }),
      backupState: () => backup?.state(),
      store: () => replica.stateMachine.store,
      apiServer: () => this.apiServer,
    });
  }

  #createWatches(): WatchService {
    const { localNode, replica } = this.member;
    return new WatchService({
      watches: replica.changes.watches,
      clock: this.#nodeContext.clock,
      cluster: () => localNode.log?.cluster,
      waitUntilCaughtUp: (level) => replica.requests.readStore({ level }, () => {}),
      appliedIndex: () => (replica.status()?.appliedIndex ?? 0) + replica.stateMachine.indexBase,
      serving: replica.serving,
      onCutOff: replica.changes.interrupt,
    });
  }

  #createApiServer(context: ServerContext, sharing: StoreSharing): ApiServer {
    const nodeContext = this.#nodeContext;
    const owner = this.#owner;
    const { settings, security } = nodeContext;
    const { platform } = owner;
    const { application, onLeft } = context;
    const { member, diagnostics, watches } = this;
    const { localNode, replica, backup } = member;
    const { links, requests, relay, near, time } = replica;
    const leave = (): void => void owner.leave().then(onLeft, this.#onFatal);
    const admin = new Admin(replica, localNode.serf, diagnostics, nodeContext, leave);
    return new ApiServer({
      ...nodeContext,
      handler: requests,
      data: requests,
      views: (level) => requests.views(level),
      diagnostics,
      admin,
      peers: links,
      relay,
      watches,
      near,
      time,
      isAlive: (name) =>
        replica.cluster.membership.observeGossip().some((peer) => peer.name === name && peer.status === 'alive'),
      portOf: (name, role) => localNode.portOf(name, role),
      refusesPlainClients: context.refusesPlainClients,
      hidesAddresses: context.hidesAddresses,
      loadsOnDemand: context.loadsOnDemand,
      serving: replica.serving,
      awaitsDisconnects: () => replica.writes.abandonedWrites.isHolding,
      disk: () => (settings.inMemory ? undefined : localNode.log),
      backup,
      forceQuorum: () => member.forceQuorum(),
      waitingClients: owner.waitingClients,
      onResp: (resp) => {
        this.#respApi = resp;
        if (application) new ApplicationLink({ ...nodeContext, port: application, sharing, replica, resp });
        if (backup) owner.waitingClients.follow(replica.serving);
      },
      ...(platform.makePort && { makePort: platform.makePort }),
      ...(settings.ioThreads > 0 && {
        makePort: async (port, apis) => {
          const { IoThreads } = await import('../api/io/io-threads.ts');
          const threads = new IoThreads({ ...nodeContext, ...apis, sharing, replica, port });
          security.onReload = () => threads.reload();
          return threads;
        },
      }),
    });
  }

  #createLifecycle(): Lifecycle {
    const nodeContext = this.#nodeContext;
    const { security, logger } = nodeContext;
    const { member } = this;
    const { localNode, replica, backup } = member;
    return new Lifecycle(nodeContext, {
      serving: replica.serving,
      requests: replica.requests,
      apiServer: this.apiServer,
      startUp: () => this.#startUp(),
      resign: () => {
        this.#readiness.stop();
        return member.resign();
      },
      linger: async (signal) =>
        member.isStandby ? undefined : waitUntilSafeToStop(nodeContext, replica, localNode, signal),
      interrupt: () => {
        this.#readiness.stop();
        member.interrupt();
      },
      depart: async () => {
        await this.#enteringCluster;
        if (!this.#isReplaced) await member.depart(this.leavesPermanently);
      },
      tearDown: async () => {
        backup?.close();
        replica.serving.stop();
        this.#readiness.stop();
        if (this.#sharingMembers) await this.#sharingMembers;
        await tearDown({ localNode, replica, apiServer: this.apiServer, security, serfRpc: this.#serfRpc, logger });
        // Free the data explicitly: connections handed to the replacement still reference this node through their port.
        if (this.#isReplaced && this.#isEmbedded) replica.stateMachine.store.clear();
      },
    });
  }

  /**
   * Returns whether the node has caught up and checked its options, and starts that check if necessary. Clients held
   * during a failover are released when this returns true.
   */
  #pollReadiness(): boolean {
    const { capacity } = this.member;
    if (!capacity.hasCheckedOptions) capacity.poll();
    return this.#isCaughtUp() && (capacity.hasCheckedOptions || !this.#nodeContext.settings.followsOptions);
  }

  async #startUp(): Promise<void> {
    const { member, lifecycle } = this;
    await member.open();
    lifecycle.checkStarting();
    const { settings } = this.#nodeContext;
    member.replica.serving.start();
    member.replica.writes.abandonedWrites.onDown();
    member.replica.serving.expectToOpen(settings.requestTimeoutMs);
    await member.localNode.setAddress(await this.#startListening(), this.apiServer.redisPorts);
    lifecycle.checkStarting();
    this.#readiness.start();
    // If the node must wait for peers or for promotion, it enters the cluster in the background so that startup can
    // finish.
    if (!member.localNode.expectsOthers && !member.isStandby) return this.#enterCluster();
    this.#enteringCluster = this.#enterCluster().catch((error: Error) => {
      if (!member.replica.serving.isLeaving && !this.#isReplaced) this.#onFatal(error);
    });
  }

  async #enterCluster(): Promise<void> {
    const { member, lifecycle } = this;
    const { localNode, replica } = member;
    const hasBootstrapped = await member.enterCluster(() => lifecycle.checkStarting());
    member.capacity.start(this.#isCaughtUp);
    const { id, serfAddress } = this.#nodeContext.settings;
    this.#nodeContext.logger.info(
      {
        id,
        rpc: localNode.rpcAddr,
        serf: formatAddress(serfAddress.host, serfAddress.port),
        ...(hasBootstrapped && { maxBytes: replica.stateMachine.store.stats().maxBytes }),
      },
      hasBootstrapped ? `bootstrapped cluster ${localNode.openLog.cluster}` : 'started',
    );
  }

  /** Handles a fatal error. An in-memory node first tries to save its data to disk. */
  #fail(error: Error): void {
    const { inMemory, dataDir } = this.#nodeContext.settings;
    if (error instanceof SupersededError || error instanceof AbandonedError) void this.#yieldToOtherCluster(error);
    else if (inMemory) {
      const { store } = this.member.replica.stateMachine;
      this.#onFatal(this.#owner.platform.rescueAfterApplyError(error, store, dataDir));
    } else this.#onFatal(error);
  }

  /**
   * Gives way to another cluster: rejects new requests, drains pending ones, and saves in-memory data before failing.
   */
  async #yieldToOtherCluster(error: SupersededError | AbandonedError): Promise<void> {
    const { settings, clock } = this.#nodeContext;
    const { serving, requests, stateMachine } = this.member.replica;
    serving.close();
    // This may be the only node that knows both clusters. Unless it tells the others, both would keep serving.
    this.#sharingMembers = this.member.localNode.shareMembers();
    if (error instanceof AbandonedError) await this.member.markAbandoned();
    await requests.drain(clock);
    const hasData = settings.inMemory && stateMachine.keyCount > 0;
    this.#onFatal(
      hasData ? this.#owner.platform.rescueBeforeYielding(error, stateMachine.store, settings.dataDir) : error,
    );
  }

  /** Starts the RPC port, gossip and any Serf RPC endpoint. Returns the RPC address that other nodes should use. */
  async #startListening(): Promise<string> {
    const { serfAddress, rpcPort, serfRpc, serfRpcAuth: authKey } = this.#nodeContext.settings;
    const { serf } = this.member.localNode;
    const hosts = await listenAddresses(serfAddress.host);
    const port = await this.apiServer.listen(hosts, rpcPort);
    this.lifecycle.checkStarting();
    await bindAvoiding(hosts[0]!, serfAddress.port, [serfRpc?.port], () => serf.start());
    this.#nodeContext.security.start();
    if (serfRpc && serf instanceof Serf) {
      const bind = formatAddress(serfRpc.host, serfRpc.port);
      this.#serfRpc = await startAgentRpc(serf, { bind, ...(authKey === undefined ? {} : { authKey }) });
    }
    this.apiServer.logConfiguration();
    // Gossip picks one of this machine's addresses, and may correct it after first contacting another node.
    const rpcAddr = (): string => this.apiServer.addressOf(port, serf.localMember().address);
    serf.on('member-update', () => this.member.localNode.changeAddress(rpcAddr()));
    return rpcAddr();
  }
}

/**
 * Calls `listener` when the cluster continues after losing its majority. Such a renewal raises the revision to the
 * next multiple of `renewalRevisionStep` (docs/design/membership.md#a-lost-majority).
 */
function onRenewal({ changes }: Replica, listener: () => void): void {
  let lastRenewal = 0;
  changes.listen(({ kind, revision }) => {
    if (kind !== 'replaced') return;
    const renewal = Math.floor(revision / renewalRevisionStep);
    if (renewal <= lastRenewal) return;
    lastRenewal = renewal;
    queueMicrotask(listener);
  });
}
