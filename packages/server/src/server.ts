import type { Socket } from 'node:net';
import { uptime } from 'node:os';
import { alignedClock, formatAddress } from '@dcache/base';
import {
  type Command,
  type CommandHandler,
  CommandType,
  type Found,
  type ReadOptions,
  type Reply,
  type RequestOptions,
  type ServerInfo,
} from '@dcache/protocol/commands';
import { type AgentRpc, listenAddresses, startAgentRpc } from '@dcache/serf';
import { CacheStateMachine, renewedBy } from '@dcache/state';
import { StoreSharing } from '@dcache/store';
import { Admin } from './admin/admin.js';
import { withRescue, withSavedData } from './admin/rescue.js';
import { ApiServer } from './api/api-server.js';
import { ApplicationLink } from './api/application-link.js';
import { BufferingMachine } from './backup/buffering-machine.js';
import { NodeBackup } from './backup/node-backup.js';
import { NodeDiagnostics } from './diagnostics.js';
import { Group } from './group/group.js';
import { peersOf } from './group/peer-links.js';
import { basisOf, Lifecycle } from './lifecycle.js';
import { keySeedOf } from './log/cluster-id.js';
import { FoundingBounds } from './members/founding-bounds.js';
import { endFounding } from './members/founding-file.js';
import { LocalNode } from './members/local-node.js';
import { applyMaxBytes } from './members/max-bytes.js';
import { SupersededError } from './members/seniority.js';
import { waitUntilSpared } from './members/stop-wait.js';
import type { NodeBasis } from './node-basis.js';
import { readinessOf, reportOf } from './observe/group-report.js';
import type { Overview } from './observe/overview.js';
import { ReadinessReporter } from './observe/readiness-reporter.js';
import type { ServerStatus } from './observe/status.js';
import { featureLevel } from './peers/handshake.js';
import { type ServerContext, throwFatal } from './server-context.js';
import { fromProgram, unusedDataDir, type WrittenOptions, withOptionNames } from './settings/program-options.js';
import { portInTags, type RedisPorts } from './settings/redis-ports.js';
import { depart, takeDown } from './shutdown.js';
import { WatchService } from './watch/watch-service.js';

/** The revision after the founder has written the cache's limits. All later revisions are writes of clients. */
const foundingRevision = 1;

/**
 * One node of a dcache cluster: the composition root. The constructor creates the components in the order of their
 * dependencies. `start` starts them, beginning with the log and the port; `stop` ends them in reverse order.
 */
export class Server implements CommandHandler {
  readonly #basis: NodeBasis;
  readonly #localNode: LocalNode;
  readonly #group: Group;
  readonly #backup: NodeBackup | undefined;
  readonly #diagnostics: NodeDiagnostics;
  readonly #readiness: ReadinessReporter;
  readonly #apiServer: ApiServer;
  readonly #lifecycle: Lifecycle;
  readonly #onFatal: (error: Error) => void;
  readonly #namesFlags: boolean;
  #serfRpc: AgentRpc | undefined;
  /** The part of the start that waits for the nodes of `bootstrapExpect`. Never rejects. */
  #meeting: Promise<void> | undefined;
  /** The node was asked to leave, so it leaves the cluster even if its log is on disk. */
  #leavesForGood = false;
  /** The state comes from a backup, whose limits this founder has not changed yet. */
  #isRestoring = false;

  /** Throws a `TypeError` for an invalid option. Opens no ports or connections. */
  constructor(options: WrittenOptions, context: ServerContext = {}) {
    const { clock: rawClock = alignedClock, onFatal = throwFatal, onLeft = () => {} } = context;
    const basis = checkedBasis(options, context);
    this.#namesFlags = context.namesFlags ?? false;
    this.#basis = basis;
    this.#onFatal = onFatal;
    const { settings, guard, clock, logger, metrics, security } = basis;
    const { maxBytes, eviction } = settings;
    const { application } = context;
    const sharing = new StoreSharing();
    const hasThreads = settings.ioThreads > 0;
    const storeOptions = { maxBytes, eviction, ...((hasThreads || application) && { sharing }) };
    const takePeer = hasThreads ? (socket: Socket) => this.#apiServer.takePeer(socket) : undefined;
    let seeded: string | undefined;
    // A new seed copies all entries, which may have come from a backup by then.
    const onCluster = (cluster: string): void => {
      if (cluster !== seeded) this.#group.stateMachine.reseed(keySeedOf(cluster));
      seeded = cluster;
    };
    const localNode = new LocalNode({
      ...basis,
      onFatal: (error) => (error instanceof SupersededError ? void this.#yield(error) : onFatal(error)),
      onCluster,
      yieldsToOlderCluster: context.yieldsToOlderCluster,
      takePeer,
    });
    this.#localNode = localNode;
    const bounds = new FoundingBounds(settings, logger);
    const Machine = settings.backup === undefined ? CacheStateMachine : BufferingMachine;
    const group = new Group({
      ...basis,
      localNode,
      onFatal: (error) =>
        onFatal(settings.inMemory ? withRescue(error, this.#group.stateMachine.store, settings.dataDir) : error),
      // Raft handles its exceptions itself, and stops the node.
      raft: { clock: rawClock },
      uptimeMs: context.clock ? undefined : () => 1_000 * uptime(),
      makeStateMachine: (onStamp) =>
        new Machine(storeOptions, onStamp, (founded) =>
          this.#isRestoring ? bounds.checkContainer(settings.asked.maxBytes ?? founded.maxBytes) : bounds.are(founded),
        ),
      checkWrite: (command) => this.#backup?.checkWrite(command),
      connect: (to) => peersOf(to, localNode, security, { guard, clock, logger }),
      observeRead: (isHit) => metrics.observeRead(isHit),
    });
    this.#group = group;
    const backup = backupOf(basis, group, localNode, context);
    this.#backup = backup;
    localNode.onGossip(() => group.membership.look());
    if (context.onDataLost) onRenewal(group, context.onDataLost);

    const diagnostics = new NodeDiagnostics(basis, context, {
      isReady: readinessOf(group, () => this.#lifecycle.isServing && !backup?.isHandedOver, clock),
      servers: () => group.requests.servers(),
      report: () => ({ ...reportOf(group, localNode), backup: backup?.stats() }),
      apiServer: () => this.#apiServer,
    });
    this.#diagnostics = diagnostics;
    this.#readiness = new ReadinessReporter({ ...basis, localNode, group, isReady: () => diagnostics.isReady });
    const admin = new Admin(group, diagnostics, basis, () => void this.leave().then(onLeft, onFatal));
    const watches = new WatchService({
      watches: group.changes.watches,
      clock,
      cluster: () => localNode.log?.cluster,
      caughtUp: (level) => group.requests.look({ level }, () => {}),
      appliedIndex: () => (group.status()?.appliedIndex ?? 0) + group.stateMachine.indexBase,
      hasLeader: () => group.hasLeader,
      onCutOff: group.changes.interrupt,
    });
    const { links, requests, relay, near, time } = group;
    this.#apiServer = new ApiServer({
      ...basis,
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
      isAlive: (name) => group.membership.gossip().some((one) => one.name === name && one.status === 'alive'),
      portOf: (name, role) => portInTags(localNode.serf.members().find((one) => one.name === name)?.tags, role),
      canServe: () => group.hasLeader,
      disk: () => (settings.inMemory ? undefined : localNode.log),
      backup,
      forceQuorum: async () => {
        requests.check();
        await group.forceQuorum();
      },
      onResp: (resp) => application && new ApplicationLink({ ...basis, port: application, sharing, group, resp }),
      ...(hasThreads && {
        makePort: async (port, apis) => {
          const { IoThreads } = await import('./io/io-threads.js');
          const threads = new IoThreads({ ...basis, ...apis, sharing, group, port });
          security.onReload = () => threads.reload();
          return threads;
        },
      }),
    });
    this.#lifecycle = new Lifecycle(basis, {
      requests,
      apiServer: this.#apiServer,
      startUp: () => this.#startUp(),
      resign: () => {
        this.#readiness.stop();
        // A node that still waits for others must not found a cluster now.
        return group.status() ? group.departure.transferLeadership() : localNode.stop();
      },
      linger: (signal) => waitUntilSpared(basis, group, localNode, signal),
      interrupt: () => {
        // Ends a start from the backup.
        if (!group.status()) backup?.close();
        this.#readiness.stop();
        localNode.stop();
      },
      depart: async () => {
        await this.#meeting;
        await depart(group, localNode, logger, this.#leavesForGood);
        await backup?.finish();
      },
      takeDown: () => {
        backup?.close();
        this.#readiness.stop();
        return takeDown({ localNode, group, apiServer: this.#apiServer, security, serfRpc: this.#serfRpc, logger });
      },
    });
  }

  /** `host:port` for clients and other nodes; empty before `start`. */
  get rpcAddr(): string {
    return this.#localNode.rpcAddr;
  }

  /** The ports of `redisPort`, `redisClusterPort` and `sentinelPort`, by their roles; empty before `start`. */
  get redisPorts(): RedisPorts {
    return this.#apiServer.redisPorts;
  }

  /**
   * Binds both ports, decides whether to found a cluster or join one, and starts to serve. Does not wait for a leader,
   * nor for the nodes of `bootstrapExpect`. If a port is taken, it rejects with an error that names the address, and leaves nothing open. May be called once.
   */
  start(): Promise<void> {
    return this.#lifecycle.start().catch((error) => Promise.reject(this.#namesFlags ? error : withOptionNames(error)));
  }

  /**
   * Call it before `stop` if load balancers send clients here. The node is not ready from now on and hands over
   * leadership, but accepts connections and requests for `drainMs`, so that load balancers can find out. Resolves after
   * that time and the wait of `stopWaitMs`, or when `stop` is called. Returns at once if the node has not started.
   */
  drain(): Promise<void> {
    return this.#lifecycle.drain();
  }

  /**
   * Stops the node, also while it is still starting. A node in memory leaves the cluster first, because it cannot
   * return under the same id. A node with a log on disk hands over leadership and stays a member. The last voter only
   * stops. Takes a few seconds at most; may be called several times.
   */
  stop(): Promise<void> {
    return this.#lifecycle.stop();
  }

  /**
   * As `stop`, but a node with a log on disk leaves the cluster, too. If it is started again, the leader adds it again. It stays a
   * member, and logs a warning, if the other voters have no majority without it.
   */
  leave(): Promise<void> {
    this.#leavesForGood = true;
    return this.stop();
  }

  /** Serves a Redis client whose connection the program has accepted. Needs `resp`, and a node that has started. */
  acceptRedisClient(socket: Socket): void {
    this.#apiServer.acceptRedisClient(socket);
  }

  /** Reloads certificates and tokens. Invalid ones are logged, and the old ones stay in use. */
  reload(): void {
    this.#basis.security.reload();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  write(command: Command, options?: RequestOptions): Promise<Reply> {
    return this.#group.requests.write(command, options);
  }

  read(key: Uint8Array, options?: ReadOptions): Promise<Found | undefined> {
    return this.#group.requests.read(key, options);
  }

  readMany(keys: readonly Uint8Array[], options?: ReadOptions): Promise<readonly (Found | undefined)[]> {
    return this.#group.requests.readMany(keys, options);
  }

  servers(): readonly ServerInfo[] {
    return this.#group.requests.knownServers();
  }

  /** Whether the node is a member with a leader, and has applied the entries that it knows to be committed. */
  get isReady(): boolean {
    return this.#diagnostics.isReady;
  }

  status(): ServerStatus {
    return this.#diagnostics.status();
  }

  /** All metrics in the Prometheus text format. */
  metrics(): Promise<{ readonly text: string; readonly type: string }> {
    return this.#diagnostics.metrics();
  }

  /** The data of the overview page. */
  overview(): Overview {
    return this.#diagnostics.overview();
  }

  async #startUp(): Promise<void> {
    const [localNode, group, lifecycle] = [this.#localNode, this.#group, this.#lifecycle];
    await localNode.open(() => group.stateMachine.revision > foundingRevision);
    if (localNode.openLog.hasHistory) await this.#backup?.checkDisk();
    lifecycle.checkStarting();
    await localNode.setAddress(await this.#bind(), this.#apiServer.redisPorts);
    lifecycle.checkStarting();
    this.#readiness.start();
    if (!localNode.expectsOthers) return this.#enterCluster();
    this.#meeting = this.#enterCluster().catch((error: Error) => {
      if (!lifecycle.isLeaving) this.#onFatal(error);
    });
  }

  /** Founds a cluster, or starts as a node that a leader can add. */
  async #enterCluster(): Promise<void> {
    const [localNode, group, lifecycle] = [this.#localNode, this.#group, this.#lifecycle];
    const backup = this.#backup;
    const founds = await localNode.settle(
      backup &&
        (async (cluster) => {
          // The backup reports its own progress.
          this.#readiness.stop();
          this.#isRestoring = true;
          this.#isRestoring = await backup.restore(cluster);
          lifecycle.checkStarting();
          this.#readiness.start();
        }),
    );
    lifecycle.checkStarting();
    backup?.listen();
    await group.start(founds, () => this.#configure());
    backup?.start();
    group.log.onLeaderChange(() => localNode.setLeading(group.log.isLeader));
    localNode.setLeading(group.log.isLeader);
    if (this.#basis.settings.applyMaxBytes)
      void applyMaxBytes(this.#basis, group, localNode, {
        isReady: () => this.isReady,
        isOver: () => lifecycle.isLeaving,
      });
    if (this.#basis.settings.bootstrapExpect) await endFounding(localNode.openLog);
    lifecycle.checkStarting();
    // Also on a founder: an address that it could not reach may belong to a cluster, and the gossip pool must learn of
    // it.
    localNode.joiner.start();
    const { id, serfAddress } = this.#basis.settings;
    this.#basis.logger.info(
      { id, rpc: this.rpcAddr, serf: formatAddress(serfAddress.host, serfAddress.port) },
      founds ? `bootstrapped cluster ${localNode.openLog.cluster}` : 'started',
    );
  }

  /** Takes no more requests, and saves the result of the earlier ones. */
  async #yield(error: SupersededError): Promise<void> {
    const { settings, clock } = this.#basis;
    const { requests, stateMachine } = this.#group;
    requests.close();
    await requests.drain(clock);
    const hasData = settings.inMemory && stateMachine.keyCount > 0;
    this.#onFatal(hasData ? withSavedData(error, stateMachine.store, settings.dataDir) : error);
  }

  /** Binds both ports. Returns the address at which other nodes reach the RPC port. */
  async #bind(): Promise<string> {
    const { serfAddress, rpcPort, serfRpc, serfRpcAuth: authKey } = this.#basis.settings;
    const { serf } = this.#localNode;
    const { host } = serfAddress;
    const port = await this.#apiServer.listen(await listenAddresses(host), rpcPort);
    this.#lifecycle.checkStarting();
    await serf.start();
    this.#basis.security.start();
    if (serfRpc) {
      const bind = formatAddress(serfRpc.host, serfRpc.port);
      this.#serfRpc = await startAgentRpc(serf, { bind, ...(authKey === undefined ? {} : { authKey }) });
    }
    this.#apiServer.announce();
    // Gossip has chosen one of the addresses of this machine.
    return this.#apiServer.addressOf(port, serf.localMember().address);
  }

  /**
   * The founder writes the cache's limits into the log, so that all nodes evict the same entries. No node of an earlier
   * version is a member, so the log may have all commands. A state from a backup keeps its limits, unless others are given.
   */
  async #configure(): Promise<void> {
    await this.#group.router.write({ type: CommandType.raise, level: featureLevel });
    const { maxBytes, eviction, asked } = this.#basis.settings;
    const given = (['eviction', 'maxBytes'] as const).filter((limit) => asked[limit] !== undefined);
    for (const only of this.#isRestoring ? given : [undefined])
      await this.#group.router.write({ type: CommandType.configure, maxBytes, eviction, only });
    this.#isRestoring = false;
  }
}

function backupOf(basis: NodeBasis, group: Group, node: LocalNode, context: ServerContext): NodeBackup | undefined {
  const { stateMachine } = group;
  if (!(stateMachine instanceof BufferingMachine)) return undefined;
  try {
    return new NodeBackup(basis, group, stateMachine, () => node.openLog.cluster!, context.backup ?? {});
  } catch (error) {
    throw context.namesFlags ? error : withOptionNames(error);
  }
}

function checkedBasis(written: WrittenOptions, context: ServerContext): NodeBasis {
  try {
    const options = fromProgram(written);
    const basis = basisOf(options, context);
    const warning = unusedDataDir(options);
    if (warning !== undefined && context.logger) context.logger.warn({ id: basis.settings.id }, warning);
    else if (warning !== undefined) process.emitWarning(warning);
    return basis;
  } catch (error) {
    throw context.namesFlags ? error : withOptionNames(error);
  }
}

/** Calls `listener` when the cluster has begun again, which raises the revision to the next multiple of `renewedBy`. (ADR 87) */
function onRenewal({ changes }: Group, listener: () => void): void {
  let renewals = 0;
  changes.listen(({ kind, revision }) => {
    if (kind !== 'replaced' || Math.floor(revision / renewedBy) <= renewals) return;
    renewals = Math.floor(revision / renewedBy);
    queueMicrotask(listener);
  });
}
