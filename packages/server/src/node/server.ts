import type { Socket } from 'node:net';
import { pause } from '@dcache/base';
import type {
  Command,
  CommandHandler,
  Found,
  ReadOptions,
  Reply,
  RequestOptions,
  ServerInfo,
} from '@dcache/protocol/commands';
import { WaitingClients } from '../api/waiting-clients.js';
import type { Restart } from '../backup/failover-state.js';
import { setLogAside } from '../backup/replaced-log.js';
import type { NodeContext } from '../context/node-context.js';
import { type ServerContext, throwFatal } from '../context/server-context.js';
import { freeUnused } from '../group/memory-return.js';
import { nodeContextOf } from '../lifecycle/lifecycle.js';
import type { Overview } from '../observe/overview.js';
import type { ServerStatus } from '../observe/status.js';
import { fromProgram, unusedDataDir, type WrittenOptions, withOptionNames } from '../settings/program-options.js';
import type { RedisPorts } from '../settings/redis-ports.js';
import { maxOutageMs } from './outage.js';
import { ServerNode } from './server-node.js';

/** Interval of the check whether a former standby is ready, in milliseconds. */
const readyMs = 20;
/** Longer than hosts wait between SIGTERM and SIGKILL, in milliseconds. It ends, because an application may go on after a signal. */
const hurryMs = 600_000;

/**
 * One node of a dcache cluster. `ServerNode` has its components. When a standby is promoted or joins its successor, this object replaces them
 * all by empty ones on the same ports. (docs/design/failover.md)
 */
export class Server implements CommandHandler {
  readonly #nodeContext: NodeContext;
  readonly #context: ServerContext;
  readonly #waitingClients: WaitingClients;
  #node: ServerNode;
  /** Gives addresses and diagnostics. It is the replaced node until the new one has started, which has none before. */
  #shown: ServerNode;
  /** Resolves when the present node has started or failed. Undefined from then on. */
  #starting: Promise<unknown> | undefined;
  #hurriedUntilMs = Number.NEGATIVE_INFINITY;
  /** Set while the node declines its vote. */
  #cancelDecline: (() => void) | undefined;
  #isStopping = false;
  #stopped: Promise<void> | undefined;

  /** Throws a `TypeError` for an invalid option. Opens no ports or connections. */
  constructor(options: WrittenOptions, context: ServerContext = {}) {
    this.#context = context;
    try {
      this.#nodeContext = checkedContext(options, context);
      const { clock, settings } = this.#nodeContext;
      this.#waitingClients = new WaitingClients(clock, maxOutageMs(settings));
      this.#node = this.#newNode(this.#nodeContext, undefined);
      this.#shown = this.#node;
    } catch (error) {
      throw this.#named(error);
    }
  }

  /** `host:port` for clients and other nodes; empty before `start`. */
  get rpcAddr(): string {
    return this.#shown.member.localNode.rpcAddr;
  }

  /** The ports of `redisPort`, `redisClusterPort` and `sentinelPort`, by their roles; empty before `start`. */
  get redisPorts(): RedisPorts {
    return this.#shown.apiServer.redisPorts;
  }

  /**
   * Binds both ports, decides whether to found a cluster or join one, and starts to serve. Does not wait for a leader,
   * nor for the nodes of `bootstrapExpect`. If a port is taken, it rejects with an error that names the address, and leaves nothing open. May be called once.
   */
  start(): Promise<void> {
    return this.#track(this.#node.lifecycle.start()).catch((error) => Promise.reject(this.#named(error)));
  }

  /** Call it if the host may soon kill the process. For ten minutes, the backup uploads as during a stop. Nothing else changes. */
  hurryBackup(): void {
    this.#hurriedUntilMs = this.#nodeContext.clock.monotonicMs() + hurryMs;
    this.#node.member.backup?.hurry(this.#hurriedUntilMs);
  }

  /** As `hurryBackup`. The node also gives its vote to another member for that time, so that a kill causes no failover. */
  expectKill(): void {
    this.hurryBackup();
    this.#node.member.localNode.announce({ declinesVote: true });
    this.#cancelDecline?.();
    this.#cancelDecline = this.#nodeContext.clock.after(hurryMs, () => {
      this.#cancelDecline = undefined;
      this.#node.member.localNode.announce({ declinesVote: false });
    });
  }

  /** Call it if `stop` will follow after a wait of the program. The backup then uploads at once and often, and a standby stays one. */
  prepareStop(): void {
    this.#isStopping = true;
    this.#node.member.backup?.prepareStop();
  }

  /**
   * Call it before `stop` if load balancers send clients here. The node is not ready from now on and hands over
   * leadership, but accepts connections and requests for `drainMs`, so that load balancers can find out. Resolves after
   * that time and the wait of `stopWaitMs`, or when `stop` is called. Returns at once if the node has not started.
   */
  drain(): Promise<void> {
    this.prepareStop();
    return this.#node.lifecycle.drain();
  }

  /**
   * Stops the node, also while it is still starting. A node in memory leaves the cluster first, because it cannot
   * return under the same id. A node with a log on disk hands over leadership and stays a member. The last voter only
   * stops. Takes a few seconds at most; may be called several times.
   */
  stop(): Promise<void> {
    this.prepareStop();
    this.#waitingClients.close();
    this.#cancelDecline?.();
    this.#stopped ??= Promise.all([this.#node.lifecycle.stop(), this.#starting]).then(() => {});
    return this.#stopped;
  }

  /**
   * As `stop`, but a node with a log on disk leaves the cluster, too. If it is started again, the leader adds it again. It stays a
   * member, and logs a warning, if the other voters have no majority without it.
   */
  leave(): Promise<void> {
    this.#node.leavesForGood = true;
    return this.stop();
  }

  /** Serves a Redis client whose connection the program has accepted. Needs `resp`, and a node that has started. */
  acceptRedisClient(socket: Socket, withHttp = false): void {
    if (this.#starting) void this.#starting.then(() => this.acceptRedisClient(socket, withHttp));
    else if (!socket.destroyed) this.#node.apiServer.acceptRedisClient(socket, withHttp);
  }

  /** Reloads certificates and tokens. Invalid ones are logged, and the old ones stay in use. */
  reload(): void {
    this.#nodeContext.security.reload();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  write(command: Command, options?: RequestOptions): Promise<Reply> {
    return this.#node.member.group.requests.write(command, options);
  }

  read(key: Uint8Array, options?: ReadOptions): Promise<Found | undefined> {
    return this.#node.member.group.requests.read(key, options);
  }

  readMany(keys: readonly Uint8Array[], options?: ReadOptions): Promise<readonly (Found | undefined)[]> {
    return this.#node.member.group.requests.readMany(keys, options);
  }

  servers(): readonly ServerInfo[] {
    return this.#node.member.group.requests.knownServers();
  }

  /** Whether the node is a member with a leader, and has applied the entries that it knows to be committed. */
  get isReady(): boolean {
    return this.#shown.diagnostics.isReady;
  }

  status(): ServerStatus {
    return this.#shown.diagnostics.status();
  }

  /** All metrics in the Prometheus text format. */
  metrics(): Promise<{ readonly text: string; readonly type: string }> {
    return this.#shown.diagnostics.metrics();
  }

  /** The data of the overview page. */
  overview(): Overview {
    return this.#shown.diagnostics.overview();
  }

  #newNode(nodeContext: NodeContext, restart: Restart | undefined): ServerNode {
    const { onFatal = throwFatal } = this.#context;
    const onRestart = (next: Restart): void => {
      // No port is open between two nodes, and nothing else may keep the process alive.
      const alive = setInterval(() => {}, 60_000);
      this.#track(this.#replaceNode(next))
        .finally(() => clearInterval(alive))
        .then(() => this.#reportResumed(this.#node, next))
        .catch((error: Error) => this.#isStopping || onFatal(error));
    };
    return new ServerNode(nodeContext, this.#context, {
      restart,
      onRestart,
      waitingClients: this.#waitingClients,
      leave: () => this.leave(),
    });
  }

  async #replaceNode(restart: Restart): Promise<void> {
    const { settings, clock, logger } = this.#nodeContext;
    await this.#starting;
    const old = this.#node;
    const kept = old.keptSettings(settings);
    await old.lifecycle.stop();
    if (this.#isStopping) return;
    if (!settings.inMemory && old.member.localNode.openLog.cluster !== undefined) {
      const folder = await setLogAside(settings.dataDir, restart.isSaved, clock.wallMs());
      logger[restart.isSaved ? 'info' : 'warn']({}, `the data of the replaced cluster is now in ${folder}`);
    }
    if (this.#isStopping) return;
    this.#node = this.#newNode({ ...this.#nodeContext, settings: kept }, restart);
    this.#node.member.backup?.hurry(this.#hurriedUntilMs);
    this.#node.member.localNode.announce({ declinesVote: this.#cancelDecline !== undefined });
    await this.#node.lifecycle.start();
    this.#shown = this.#node;
  }

  async #reportResumed({ diagnostics, lifecycle, member }: ServerNode, restart: Restart): Promise<void> {
    const { clock, logger } = this.#nodeContext;
    // The store of the replaced node is outside the heap, so V8 sees no reason to free it before the next one grows.
    freeUnused();
    while (!diagnostics.isReady && !lifecycle.isLeaving) await pause(clock, readyMs);
    if (lifecycle.isLeaving) return;
    // Again, because requests and timers of the replaced node may have referred to it.
    freeUnused();
    if (restart.isNewProcess) return;
    logger.warn({}, `this node serves again, in cluster ${member.localNode.openLog.cluster}`);
    this.#context.backup?.onResumed?.();
  }

  #track(start: Promise<void>): Promise<void> {
    const starting = Promise.allSettled([start]).then(() => {
      if (this.#starting === starting) this.#starting = undefined;
    });
    this.#starting = starting;
    return start;
  }

  #named(error: unknown): unknown {
    return this.#context.namesFlags ? error : withOptionNames(error);
  }
}

function checkedContext(written: WrittenOptions, context: ServerContext): NodeContext {
  const options = fromProgram(written);
  const nodeContext = nodeContextOf(options, context);
  const warning = unusedDataDir(options);
  if (warning !== undefined && context.logger) context.logger.warn({ id: nodeContext.settings.id }, warning);
  else if (warning !== undefined) process.emitWarning(warning);
  return nodeContext;
}
