import { availableParallelism } from 'node:os';
import { alignedClock, pause, StartError, silentLogger } from '#base';
import { DcacheError, defaultLimits, type ServingMonitor } from '#protocol/commands';
import { RaftError } from '#raft';
import { SerfError } from '#serf';
import type { ApiServer } from '../../api/api-server.ts';
import type { NodeContext } from '../../api/context/node-context.ts';
import type { ServerContext } from '../../api/context/server-context.ts';
import { InputGuard } from '../../config/security/input-guard.ts';
import { Security } from '../../config/security/security.ts';
import { resolveOptions, type ServerOptions } from '../../config/settings/options.ts';
import { threadCount } from '../../config/settings/thread-count.ts';
import { RequestMetrics } from '../../observe/metrics-requests.ts';
import { SlowLog } from '../../observe/slow-log.ts';
import { withoutRepeatedStacks } from '../../observe/stack-filter.ts';
import { Tracing } from '../../observe/tracing.ts';
import type { RequestGate } from '../../serving/request-gate.ts';
import { describeTakenPorts } from './taken-ports.ts';

/**
 * Resolves the options and creates the components that every node needs. Throws a `TypeError` for an invalid option.
 */
export function createNodeContext(options: ServerOptions, context: ServerContext): NodeContext {
  const { clock: rawClock = alignedClock, logsRequests, onUnauthenticated } = context;
  const logger = withoutRepeatedStacks(context.logger ?? silentLogger);
  const guard = new InputGuard(logger, rawClock);
  const clock = guard.guardClock(rawClock);
  const { token, otherTokens = [], otherKeys = [], password, isForOneBoot = false } = context;
  const settings = { ...resolveOptions(options), token, otherTokens, otherKeys, password, isForOneBoot };
  const hasEmptyToken = [token, ...otherTokens].includes('');
  if (token !== undefined && (hasEmptyToken || settings.ioThreads > 0 || settings.authTokenFile))
    throw new TypeError('token must not be empty, and cannot be used with --io-threads or --auth-token-file');
  if (password && (token !== undefined || settings.ioThreads > 0 || settings.authTokenFile))
    throw new TypeError('password cannot be used with token, --io-threads or --auth-token-file');
  settings.followsOptions = context.followsOptions ?? false;
  // Use `sieve` where the documented default is its synonym `s3fifo`. A log starts at eviction version 1,
  // in which the two names select different algorithms, and nodes of every release must evict the same keys.
  settings.eviction =
    options.eviction ?? context.defaultEviction ?? (settings.eviction === 's3fifo' ? 'sieve' : settings.eviction);
  settings.ioThreads = threadCount(settings, availableParallelism(), logger);
  const tracing = new Tracing();
  const slowLog = new SlowLog(settings.slowRequestMs, clock, logger);
  return {
    settings,
    limits: { ...defaultLimits, maxValueBytes: settings.maxValueBytes },
    guard,
    clock,
    logger,
    tracing,
    metrics: new RequestMetrics(slowLog, {
      tracing,
      logger,
      debug: logsRequests ? logger : undefined,
      onUnauthenticated,
    }),
    security: new Security(settings, clock, logger),
  };
}

/** The components and lifecycle steps that differ between kinds of nodes. */
export interface NodeKind {
  readonly serving: ServingMonitor;
  readonly requests: RequestGate;
  readonly apiServer: ApiServer;
  /** Starts all components, opening the port last. Must call `checkStarting` after each slow step. */
  startUp(): Promise<void>;
  /** Hands off duties such as leadership before shutdown. The node is still serving its clients. */
  resign(): Promise<void> | void;
  /** Runs after the drain. Resolves when the cluster can spare this node or `signal` aborts. Default: immediately. */
  linger?(signal: AbortSignal): Promise<void>;
  /** Cancels whatever `startUp` is waiting for, because the node is stopping. */
  interrupt(): void;
  /** Tells the other nodes that this node is leaving. No requests are pending at this point. */
  depart(): Promise<void> | void;
  /** Closes everything that `startUp` has opened. */
  tearDown(): Promise<void>;
}

/** Starts and stops a node, each at most once. The node can be stopped while it is still starting. */
export class Lifecycle {
  readonly #nodeContext: NodeContext;
  readonly #kind: NodeKind;
  readonly #drainController = new AbortController();
  #startPromise: Promise<void> | undefined;
  #stopPromise: Promise<void> | undefined;
  #tearDownPromise: Promise<void> | undefined;
  #isStarted = false;

  constructor(nodeContext: NodeContext, kind: NodeKind) {
    this.#nodeContext = nodeContext;
    this.#kind = kind;
  }

  /** Whether startup has finished. Readiness requires this, because a node that is stopped earlier does not drain. */
  get isStarted(): boolean {
    return this.#isStarted;
  }

  async start(): Promise<void> {
    if (this.#startPromise)
      throw new StartError('conflict', 'a server can only be started once; create a new Server to start again');
    this.#startPromise = this.#startUp();
    try {
      await this.#startPromise;
    } catch (error) {
      await this.#tearDown();
      throw await describeTakenPorts(withRemedy(error), this.#nodeContext.settings);
    }
  }

  /** Throws if the node was stopped during startup. */
  checkStarting(): void {
    if (this.#kind.serving.isLeaving) throw new DcacheError('stopping', 'the node was stopped during startup');
  }

  /**
   * Reports the node as not ready and hands off its duties, but keeps serving for `drainMs` so that load balancers can
   * react. Then waits until the cluster can spare the node. If `drainMs` is 0, only that last wait takes place. `stop`
   * cuts both waits short.
   */
  async drain(): Promise<void> {
    const { settings, clock, logger } = this.#nodeContext;
    const { id, drainMs } = settings;
    if (!this.#isStarted) return;
    if (drainMs === 0) return this.#kind.linger?.(this.#drainController.signal);
    this.#kind.serving.leave();
    logger.info({ id, ms: drainMs }, 'draining: serving clients until load balancers detect the shutdown');
    const drainDelay = pause(clock, drainMs, this.#drainController.signal);
    await this.#kind.resign();
    this.#kind.apiServer.redirectClients();
    await drainDelay;
    await this.#kind.linger?.(this.#drainController.signal);
  }

  stop(): Promise<void> {
    this.#kind.serving.leave();
    this.#drainController.abort();
    this.#stopPromise ??= this.#stop();
    return this.#stopPromise;
  }

  async #startUp(): Promise<void> {
    await this.#nodeContext.tracing.load();
    this.checkStarting();
    try {
      await this.#kind.startUp();
    } catch (error) {
      // The error may be a side effect of stopping the node, so check for that first.
      this.checkStarting();
      throw error;
    }
    this.#isStarted = true;
  }

  async #stop(): Promise<void> {
    const { clock } = this.#nodeContext;
    const { serving, requests, apiServer } = this.#kind;
    this.#kind.interrupt();
    if (!this.#isStarted) apiServer.close();
    // `start` reports the error.
    await this.#startPromise?.catch(() => {});
    if (this.#isStarted) {
      await this.#kind.resign();
      // Keep serving until the clients have been told to reconnect elsewhere.
      await apiServer.leave(clock);
      serving.close();
      await requests.drain(clock);
      await this.#kind.depart();
    }
    await this.#tearDown();
  }

  #tearDown(): Promise<void> {
    this.#kind.serving.leave();
    this.#kind.serving.close();
    this.#tearDownPromise ??= this.#kind.tearDown();
    return this.#tearDownPromise;
  }
}

/** Adds advice to startup errors from Raft and Serf, which report only the cause. Preserves their class and code. */
function withRemedy(error: unknown): unknown {
  if (error instanceof RaftError && error.code === 'corrupt') {
    const remedy = 'restore the complete directory, or move it away to start from other nodes or from a backup';
    return new RaftError('corrupt', `${error.message}; ${remedy}`, { cause: error.cause });
  }
  if (!(error instanceof SerfError && error.code === 'io')) return error;
  const cause = error.cause as NodeJS.ErrnoException | undefined;
  if (cause?.syscall !== 'listen' && cause?.syscall !== 'bind') return error;
  return new SerfError('io', `${error.message}; use a local address, and a port of 1024 or higher`, { cause });
}
