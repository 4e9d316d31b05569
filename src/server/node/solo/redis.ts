import { createServer, type Server, type Socket } from 'node:net';
import {
  ArgumentError,
  checkKnownOptions,
  formatAddress,
  isLoopback,
  type Known,
  missingUnitWarning,
  StartError,
} from '#base';
import type { Authorize } from '#protocol/commands';
import { DcacheError, defaultLimits, parseDuration, type ServerInfo } from '#protocol/commands';
import { keyCountOf } from '#state';
import type { ClientApis } from '../../api/client-apis.ts';
import { basicPasswordOf } from '../../config/security/tokens.ts';
import { checkRuntime } from '../../config/settings/runtime.ts';
import type { ServerStatus } from '../../observe/status.ts';
import { type CommandFault, CommandFaults } from './command-faults.ts';
import { DataFile } from './data-file.ts';
import { LocalRelay } from './local-relay.ts';
import { MovingClock } from './moving-clock.ts';
import type { FaultOptions, RedisNode, RedisOptions, TestRedis } from './options.ts';
import { openSoloApis } from './protocols.ts';
import { settle } from './settle.ts';
import { SoloCache } from './solo-cache.ts';

const knownOptions: Known<RedisOptions> = {
  port: true,
  host: true,
  password: true,
  maxBytes: true,
  nodes: true,
  http: true,
  grpc: true,
  file: true,
  keepsAlive: true,
};

const defaultMaxBytes = 1_073_741_824;
/** Each node has its own range of client IDs, so that IDs are unique across nodes. */
const clientIdsPerNode = 2 ** 32;
/** A duration without a unit gets a warning if it is far below this many milliseconds. */
const typicalDurationMs = 10_000;

interface SoloContext {
  readonly nodes: readonly SoloNode[];
  readonly apis: readonly ClientApis[];
  readonly cache: SoloCache;
  readonly clock: MovingClock;
  readonly faults: CommandFaults;
  readonly file: DataFile | undefined;
}

/** The test server. Its nodes share one unreplicated cache. `TestRedis` documents the methods. */
class SoloRedis implements TestRedis {
  readonly #context: SoloContext;
  #stopped: Promise<void> | undefined;

  constructor(context: SoloContext) {
    this.#context = context;
  }

  get url(): string {
    return this.#context.nodes[0]!.url;
  }

  get host(): string {
    return this.#context.nodes[0]!.host;
  }

  get port(): number {
    return this.#context.nodes[0]!.port;
  }

  get nodes(): readonly RedisNode[] {
    return this.#context.nodes;
  }

  async advance(time: string | number): Promise<void> {
    const ms = parseTimeMs(time);
    await this.#settle();
    this.#context.clock.advance(ms);
    await this.#settle();
  }

  async reset(): Promise<void> {
    const { faults, apis, clock, cache } = this.#context;
    await this.#settle();
    // Blocked commands, and those queued behind them, must finish before the data is deleted.
    faults.clear();
    for (const api of apis) api.resp!.reset();
    await this.#settle();
    // Reset again, because the commands that just ran may have blocked or changed settings.
    for (const api of apis) api.resp!.reset();
    clock.rewind();
    cache.reset();
  }

  /** Waits until the server has run the commands that clients in this process have already sent. */
  #settle(): Promise<void> {
    const { nodes, cache } = this.#context;
    // This sum changes with any network activity or write.
    return settle(() => nodes.reduce((sum, node) => sum + node.traffic, cache.index));
  }

  fail(error: string, options?: FaultOptions): void {
    if (!error) throw new ArgumentError("fail() requires a Redis error, for example 'OOM'");
    this.#injectFault({ kind: 'error', message: error }, options);
  }

  delay(time: string | number, options?: FaultOptions): void {
    this.#injectFault({ kind: 'delay', ms: parseTimeMs(time) }, options);
  }

  disconnect(options?: FaultOptions): void {
    this.#injectFault({ kind: 'disconnect' }, options);
  }

  #injectFault(fault: CommandFault, options: FaultOptions = {}): void {
    checkKnownOptions(options, { count: true, command: true }, 'a startRedis fault');
    const { count = 1, command } = options;
    if (!Number.isSafeInteger(count) || count < 1)
      throw new ArgumentError(`count must be a positive integer, got ${count}`);
    this.#context.faults.add(fault, count, command);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async #stop(): Promise<void> {
    for (const api of this.#context.apis) api.close();
    await Promise.all(this.#context.nodes.map((node) => node.stop()));
    await this.#context.file?.close();
    this.#context.clock.stop();
  }
}

type Accept = (socket: Socket) => void;

/** Returns the handler for new connections. Most tests need only Redis, so protocol detection is loaded on demand. */
async function loadConnectionHandler({ protocols }: ClientApis): Promise<Accept> {
  if (!protocols.http && !protocols.grpc) return protocols.resp!;
  return (await import('../../api/port.ts')).createHostClientRouter(protocols, defaultLimits.maxKeyBytes);
}

/** A listening port and its client connections. */
class SoloNode implements RedisNode {
  readonly host: string;
  readonly #password: string | undefined;
  readonly #accept: Accept;
  readonly #keepsAlive: boolean;
  readonly #sockets = new Set<Socket>();
  #server: Server | undefined;
  #port: number;

  constructor(host: string, port: number, password: string | undefined, keepsAlive: boolean, accept: Accept) {
    this.host = host;
    this.#port = port;
    this.#password = password;
    this.#keepsAlive = keepsAlive;
    this.#accept = accept;
  }

  get port(): number {
    return this.#port;
  }

  /** A number that changes when a client connects, sends or receives. */
  get traffic(): number {
    return [...this.#sockets].reduce((sum, socket) => sum + 1 + socket.bytesRead + socket.bytesWritten, 0);
  }

  get isRunning(): boolean {
    return this.#server !== undefined;
  }

  get url(): string {
    const login = this.#password === undefined ? '' : `:${encodeURIComponent(this.#password)}@`;
    return `redis://${login}${formatAddress(this.host, this.#port)}`;
  }

  async start(): Promise<void> {
    if (this.#server) return;
    const server = createServer({ noDelay: true, allowHalfOpen: true }, (socket) => {
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
      if (!this.#keepsAlive) socket.unref();
      this.#accept(socket);
    });
    this.#server = server;
    if (!this.#keepsAlive) server.unref();
    await new Promise<void>((resolve, reject) => {
      server.once('error', (error: NodeJS.ErrnoException) => {
        this.#server = undefined;
        const isTaken = error.code === 'EADDRINUSE';
        const why = isTaken ? 'the port is already in use; choose another port, or 0 for any free port' : error.message;
        reject(
          new StartError(
            isTaken ? 'address-in-use' : 'bind-failed',
            `cannot listen on ${formatAddress(this.host, this.#port)}: ${why}`,
            { cause: error },
          ),
        );
      });
      server.listen(this.#port, this.host, () => resolve());
    });
    this.#port = (server.address() as { readonly port: number }).port;
  }

  async stop(): Promise<void> {
    const server = this.#server;
    if (!server) return;
    this.#server = undefined;
    const closed = new Promise((resolve) => server.close(resolve));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }
}

/**
 * Starts a Redis-compatible server in this process. By default, it creates no files and opens only one port.
 *
 * ```ts
 * const redis = await startRedis();
 * const client = new Redis(redis.url);
 * ```
 */
export async function startRedis(options: RedisOptions = {}): Promise<TestRedis> {
  checkRuntime();
  checkKnownOptions(options, knownOptions, 'startRedis');
  const { host = '127.0.0.1', port = 0, password, maxBytes, nodes: nodeCount = 1, keepsAlive = false } = options;
  checkOptions(options, host, nodeCount);
  const clock = new MovingClock();
  const nodes: SoloNode[] = [];
  // There are no elections: the first running node is reported as the leader.
  const leader = (): SoloNode | undefined => nodes.find(({ isRunning }) => isRunning);
  const servers = (): readonly ServerInfo[] =>
    nodes.map((node, at) => ({
      id: `node${at + 1}`,
      rpcAddr: formatAddress(node.host, node.port),
      isLeader: node === leader(),
      voteStatus: 'Voter',
    }));
  const eviction = maxBytes === undefined ? 'none' : 'sieve';
  const cache = new SoloCache({ maxBytes: maxBytes ?? defaultMaxBytes, eviction }, clock, servers);
  const apis: ClientApis[] = [];
  const faults = new CommandFaults(clock);
  const relays = new Set<LocalRelay>();
  const authorize: Authorize = (authorization) => {
    if (authorization !== `Bearer ${password}` && basicPasswordOf(authorization) !== password)
      throw new DcacheError('unauthenticated', 'the password is wrong');
    return { name: 'default', role: 'admin' };
  };
  const file = options.file === undefined ? undefined : await DataFile.open(options.file, cache, clock);
  // `servers` names the nodes node1, node2, and so on.
  const isAlive = (name: string): boolean => nodes[Number(name.slice('node'.length)) - 1]?.isRunning ?? false;
  try {
    for (let at = 0; at < nodeCount; at++) {
      // Create the node first, because the Redis server asks for its status while the other protocols are still
      // loading.
      let accept: Accept;
      nodes.push(new SoloNode(host, port === 0 ? 0 : port + at, password, keepsAlive, (socket) => accept(socket)));
      const api = await openSoloApis({
        enabled: options,
        cache,
        clock,
        status: () => statusOf(cache, servers(), at),
        authorize: password === undefined ? undefined : authorize,
        resp: { faults, relay: new LocalRelay(relays), isAlive, firstClientId: at * clientIdsPerNode + 1 },
      });
      apis.push(api);
      accept = await loadConnectionHandler(api);
    }
    for (const node of nodes) await node.start();
  } catch (error) {
    for (const node of nodes) await node.stop();
    for (const api of apis) api.close();
    clock.stop();
    throw error;
  }
  return new SoloRedis({ nodes, apis, cache, clock, faults, file });
}

/** Parses a duration. A number means milliseconds. A string without a unit gets a warning, as it may mean seconds. */
function parseTimeMs(time: string | number): number {
  const warning = typeof time === 'string' && missingUnitWarning('time', time, typicalDurationMs);
  if (warning) process.emitWarning(warning);
  return parseDuration(String(time), 'time');
}

/** Builds the status of the node at index `at` of `servers`. */
function statusOf(cache: SoloCache, servers: readonly ServerInfo[], at: number): ServerStatus {
  const entries = keyCountOf(cache.store);
  const { liveBytes, maxBytes } = cache.store.stats();
  return {
    id: servers[at]!.id,
    raftId: at + 1,
    rpcAddr: servers[at]!.rpcAddr,
    cluster: 'solo',
    role: servers[at]!.isLeader ? 'leader' : 'follower',
    term: 1,
    leader: servers.find(({ isLeader }) => isLeader)?.id,
    isReady: true,
    isDiskFull: false,
    commitIndex: cache.index,
    appliedIndex: cache.index,
    revision: cache.revision,
    stampMs: cache.nowMs(),
    entries,
    liveBytes,
    maxBytes,
    stateHash: '',
    servers,
  };
}

function checkOptions({ http, grpc, password }: RedisOptions, host: string, nodeCount: number): void {
  if (!Number.isInteger(nodeCount) || nodeCount < 1 || nodeCount > 99)
    throw new ArgumentError(`nodes must be an integer from 1 to 99, got ${nodeCount}`);
  if (!isLoopback(host) && !password)
    throw new ArgumentError(`other machines can reach the host ${host}; set a password`);
  if ((http || grpc) && password !== undefined && !/^[!-~]+$/.test(password))
    throw new ArgumentError(
      'with http or grpc, the password must contain only visible ASCII characters without spaces',
    );
}
