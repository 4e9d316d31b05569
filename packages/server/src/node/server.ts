import type { Socket } from 'node:net';
import { withStartCode } from '@dcache/base';
import type {
  Command,
  CommandHandler,
  Found,
  ReadOptions,
  Reply,
  RequestOptions,
  ServerInfo,
} from '@dcache/protocol/commands';
import type { NodeContext } from '../context/node-context.js';
import type { ServerContext } from '../context/server-context.js';
import { nodeContextOf } from '../lifecycle/lifecycle.js';
import type { Overview } from '../observe/overview.js';
import type { ServerStatus } from '../observe/status.js';
import { fromProgram, unusedDataDir, type WrittenOptions, withOptionNames } from '../settings/program-options.js';
import type { RedisPorts } from '../settings/redis-ports.js';
import { systemPlatform } from './platform.js';
import { Supervisor } from './supervisor.js';

/** One node of a dcache cluster. `ServerNode` has its components, and `Supervisor` starts, replaces and stops them. */
export class Server implements CommandHandler {
  readonly #nodeContext: NodeContext;
  readonly #context: ServerContext;
  readonly #supervisor: Supervisor;

  /** Throws a `TypeError` for an invalid option. Opens no ports or connections. */
  constructor(options: WrittenOptions, context: ServerContext = {}) {
    this.#context = context;
    try {
      this.#nodeContext = checkedContext(options, context);
      this.#supervisor = new Supervisor(this.#nodeContext, context, systemPlatform);
    } catch (error) {
      throw this.#named(error);
    }
  }

  /** `host:port` for clients and other nodes; empty before `start`. */
  get rpcAddr(): string {
    return this.#supervisor.reportingNode.member.localNode.rpcAddr;
  }

  /** The ports of `redisPort`, `redisClusterPort` and `sentinelPort`, by their roles; empty before `start`. */
  get redisPorts(): RedisPorts {
    return this.#supervisor.reportingNode.apiServer.redisPorts;
  }

  /**
   * Binds both ports, decides whether to found a cluster or join one, and starts to serve. Does not wait for a leader,
   * nor for the nodes of `bootstrapExpect`. If a port is taken, it rejects with an error that names the address, and leaves nothing open. May be called once.
   */
  start(): Promise<void> {
    return this.#supervisor.start().catch((error) => Promise.reject(this.#named(error)));
  }

  /** Call it if the host may soon kill the process. For ten minutes, the backup uploads as during a stop. Nothing else changes. */
  hurryBackup(): void {
    this.#supervisor.hurryBackup();
  }

  /** As `hurryBackup`. The node also gives its vote to another member for that time, so that a kill causes no failover. */
  expectKill(): void {
    this.#supervisor.expectKill();
  }

  /** Call it if `stop` will follow after a wait of the program. The backup then uploads at once and often, and a standby stays one. */
  prepareStop(): void {
    this.#supervisor.prepareStop();
  }

  /**
   * Call it before `stop` if load balancers send clients here. The node is not ready from now on and hands over
   * leadership, but accepts connections and requests for `drainMs`, so that load balancers can find out. Resolves after
   * that time and the wait of `stopWaitMs`, or when `stop` is called. Returns at once if the node has not started.
   */
  drain(): Promise<void> {
    return this.#supervisor.drain();
  }

  /**
   * Stops the node, also while it is still starting. A node in memory leaves the cluster first, because it cannot
   * return under the same id. A node with a log on disk hands over leadership and stays a member. The last voter only
   * stops. Takes a few seconds at most; may be called several times.
   */
  stop(): Promise<void> {
    return this.#supervisor.stop();
  }

  /**
   * As `stop`, but a node with a log on disk leaves the cluster, too. If it is started again, the leader adds it again. It stays a
   * member, and logs a warning, if the other voters have no majority without it.
   */
  leave(): Promise<void> {
    return this.#supervisor.leave();
  }

  /** Serves a Redis client whose connection the program has accepted. Needs `resp`, and a node that has started. */
  acceptRedisClient(socket: Socket, withHttp = false): void {
    this.#supervisor.acceptRedisClient(socket, withHttp);
  }

  /** Reloads certificates and tokens. Invalid ones are logged, and the old ones stay in use. */
  reload(): void {
    this.#nodeContext.security.reload();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  write(command: Command, options?: RequestOptions): Promise<Reply> {
    return this.#supervisor.node.member.group.requests.write(command, options);
  }

  read(key: Uint8Array, options?: ReadOptions): Promise<Found | undefined> {
    return this.#supervisor.node.member.group.requests.read(key, options);
  }

  readMany(keys: readonly Uint8Array[], options?: ReadOptions): Promise<readonly (Found | undefined)[]> {
    return this.#supervisor.node.member.group.requests.readMany(keys, options);
  }

  servers(): readonly ServerInfo[] {
    return this.#supervisor.node.member.group.requests.knownServers();
  }

  /** Whether the node is a member with a leader, and has applied the entries that it knows to be committed. */
  get isReady(): boolean {
    return this.#supervisor.reportingNode.diagnostics.isReady;
  }

  status(): ServerStatus {
    return this.#supervisor.reportingNode.diagnostics.status();
  }

  /** All metrics in the Prometheus text format. */
  metrics(): Promise<{ readonly text: string; readonly type: string }> {
    return this.#supervisor.reportingNode.diagnostics.metrics();
  }

  /** The data of the overview page. */
  overview(): Overview {
    return this.#supervisor.reportingNode.diagnostics.overview();
  }

  #named(error: unknown): unknown {
    return withStartCode(this.#context.namesFlags ? error : withOptionNames(error));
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
