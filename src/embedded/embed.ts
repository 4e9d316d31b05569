import cluster from 'node:cluster';
import { EventEmitter } from 'node:events';
import { MessageChannel, type MessagePort, receiveMessageOnPort, type Worker } from 'node:worker_threads';
import { assert, hostLimits, type Logger, silentLogger, withSettingNames, withStartCode } from '#base';
import type { Accelerator } from './accelerate/accelerator.ts';
import type { CallSite } from './call-site.ts';
import { ConsoleLogger } from './console-logger.ts';
import { provideCredentials } from './credentials-link.ts';
import { addExitHook } from './exit-hooks.ts';
import { createLeaveHook } from './leaving.ts';
import type { EmbeddedOptions, EmbeddedRedis, EmbeddedStatus, FetchHandler, NodeHandler } from './options.ts';
import { unpackError, withError } from './packed-error.ts';
import { type Reloadable, reuseOrStart } from './reload.ts';
import {
  type EntryPoint,
  type FromWorker,
  type NodeQuery,
  type ResolvedOptions,
  resolveOptions,
  type ToWorker,
} from './resolved-options.ts';
import { Routes } from './routes.ts';
import { settingNamesOf } from './setting-names.ts';
import { startThread } from './start-thread.ts';
import { threadEnvironment } from './thread-environment.ts';

const resourceLimits = { maxYoungGenerationSizeMb: hostLimits().youngHeapBytes / 1_048_576 };

/** Timeout for status and metrics queries. */
const responseTimeoutMs = 2_000;

const emptySecretWarning = 'secret is empty, so it is ignored; check its environment variable, or omit the option';

/**
 * The application's handle to the node. It only exchanges messages with the worker thread, so blocking the
 * application's event loop does not affect the node.
 */
class Embedded extends EventEmitter implements EmbeddedRedis, Reloadable {
  readonly host = '127.0.0.1';
  declare readonly password: string | undefined;
  /** 0 until the node is ready. */
  port = 0;
  /** Known once the node is ready. */
  #generatedPassword: string | undefined;
  readonly #config: ResolvedOptions;
  readonly #thread: Worker;
  readonly #started: Promise<void>;
  /** Resolves when the thread has ended, with its error if there is one. */
  readonly #ended: Promise<Error | undefined>;
  /** Callbacks for the unanswered queries to the worker thread, keyed by query ID. */
  readonly #pendingQueries = new Map<number, (text: string | undefined) => void>();
  /** The `Accelerator`'s port to the node. */
  readonly #toNode: MessagePort;
  readonly #acceleratorClass: typeof Accelerator | undefined;
  #accelerator: Accelerator | undefined;
  #lastQueryId = 0;
  #logger: Logger = silentLogger;
  #credentials: EmbeddedOptions['backupCredentials'];
  #failure: Error | undefined;
  /** Whether a stop was requested or the thread has exited. */
  #isStopping = false;
  #hasLostWrites = false;

  constructor(config: ResolvedOptions, acceleratorClass: typeof Accelerator | undefined, replacedNode?: Embedded) {
    super();
    this.#acceleratorClass = acceleratorClass;
    this.#config = config;
    // Use an enumerable getter, so that clients can copy the password but `console.log` does not print it.
    Object.defineProperty(this, 'password', { get: () => config.secret ?? this.#generatedPassword, enumerable: true });
    const { port1: toNode, port2: application } = new MessageChannel();
    this.#toNode = toNode;
    // Unlike the worker's own port, this channel can be read while the event loop is blocked.
    const { port1: fromNode, port2: reports } = new MessageChannel();
    const nextReport = (): FromWorker | undefined => receiveMessageOnPort(fromNode)?.message;
    // Do not inherit the process's Node.js flags. The thread does not need them, and some would break it.
    const thread = startThread({
      name: 'dcache',
      // Clients from before a reload may reconnect to the same port, so they need the same password.
      workerData: { config, application, reports, previousPassword: replacedNode?.generatedPassword },
      transferList: [application, reports],
      execArgv: [],
      env: threadEnvironment(),
      resourceLimits,
    });
    this.#thread = thread;
    // An exit hook is needed only if there is a cluster to leave or a backup to upload.
    if (config.listen !== undefined || config.backup !== undefined) {
      const expectKill = (): void => thread.postMessage({ kind: 'expect-kill' } satisfies ToWorker);
      const hook = createLeaveHook(config, {
        expectKill,
        abandon: () => this.abandon(),
        nextReport,
        logger: () => this.#logger,
      });
      thread.once('exit', addExitHook(hook));
    }
    thread.on('error', (error: Error) => {
      this.#failure ??= error;
    });
    this.#ended = new Promise((resolve) => thread.once('exit', () => resolve(this.#failure)));
    this.#started = this.#watchThread(fromNode, nextReport);
  }

  /** Handles the thread's reports and its exit. Resolves when the node is ready, and rejects if it exits first. */
  #watchThread(fromNode: MessagePort, nextReport: () => FromWorker | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      fromNode.on('message', (report: FromWorker) => this.#onReport(report, resolve));
      // The `exit` event can overtake the thread's last reports, which explain why it exited.
      this.#thread.prependOnceListener('exit', () => {
        for (let report = nextReport(); report; report = nextReport()) this.#onReport(report, resolve);
      });
      this.#thread.once('exit', () => {
        const error = withStartCode(this.#failure ?? new Error('the embedded Redis thread exited'));
        const isExpected = this.#isStopping;
        this.#isStopping = true;
        const wasReady = this.port !== 0;
        if (!wasReady) reject(error);
        else if (!isExpected) this.emit('error', error);
      });
    });
  }

  #onReport(report: FromWorker, onReady: () => void): void {
    switch (report.kind) {
      case 'log':
        this.#logger[report.level](withError(report.fields, report.error), report.message);
        break;
      case 'data-lost':
      case 'handed-over':
      case 'resumed':
        this.emit(report.kind);
        break;
      case 'writes-lost':
        this.#hasLostWrites = true;
        break;
      case 'backup':
        this.emit('backup', report.status);
        break;
      case 'needs-credentials':
        void provideCredentials(this.#credentials).then((reply) => this.#thread.postMessage(reply));
        break;
      case 'response':
        this.#pendingQueries.get(report.id)?.(report.text);
        break;
      case 'ended':
        this.#failure ??= unpackError(report.error);
        break;
      case 'ready':
        this.port = report.port;
        this.#generatedPassword = report.generatedPassword;
        onReady();
        break;
    }
  }

  get #hasThreadExited(): boolean {
    return this.#thread.threadId === -1;
  }

  get generatedPassword(): string | undefined {
    return this.#generatedPassword;
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** Whether the shutdown may have lost acknowledged writes. */
  get hasLostWrites(): boolean {
    return this.#hasLostWrites;
  }

  /** Resolves when the worker thread has exited. Never rejects. */
  get ended(): Promise<unknown> {
    return this.#ended;
  }

  /**
   * Attaches the node to a caller of `embedRedis`. This replaces the caller from before a reload, and removes all event
   * listeners. Resolves when the node is ready, and rejects if the thread exits first.
   */
  adopt(logger: Logger, credentials: EmbeddedOptions['backupCredentials']): Promise<void> {
    this.removeAllListeners();
    this.#logger = logger;
    this.#credentials = credentials;
    return this.#started;
  }

  /** Omits the password. */
  toJSON(): object {
    return { host: this.host, port: this.port };
  }

  get url(): string {
    // A host without a password accepts any password for the default user, but rejects a password without a user.
    const user = this.#generatedPassword === undefined ? '' : 'default';
    const login = this.password === undefined ? '' : `${user}:${encodeURIComponent(this.password)}@`;
    return `redis://${login}${this.host}:${this.port}`;
  }

  accelerate<Client extends object>(client: Client): Client {
    if (typeof client !== 'object' || client === null)
      throw new TypeError(`accelerate requires an ioredis or node-redis client, got ${typeof client}`);
    if (typeof (client as Partial<Promise<unknown>>).then === 'function')
      throw new TypeError('accelerate requires a client, got a promise; await it first');
    const warn = (message: string): void => this.#logger.warn({}, message);
    assert(this.#acceleratorClass !== undefined, 'accelerate requires a node started by embedRedis');
    this.#accelerator ??= new this.#acceleratorClass(this.#toNode, `${this.host}:${this.port}`, warn);
    this.#accelerator.accelerate(client);
    return client;
  }

  async status(): Promise<EmbeddedStatus> {
    const text = await this.#sendQuery('status');
    const status = text === undefined ? { isReady: false } : (JSON.parse(text) as EmbeddedStatus);
    return { ...status, isReady: status.isReady && !this.#isStopping };
  }

  async metrics(): Promise<string> {
    const text = await this.#sendQuery('metrics');
    if (text === undefined) throw new Error('cannot get metrics: the embedded Redis has stopped or is not responding');
    return text;
  }

  nodeHandler(path: string): NodeHandler {
    return new Routes(path, this.#config, this.port).forNode;
  }

  fetchHandler(path: string): FetchHandler {
    return new Routes(path, this.#config, this.port).forFetch;
  }

  /** Sends a query to the worker thread. Resolves to undefined if no node responds in time. */
  async #sendQuery(query: NodeQuery): Promise<string | undefined> {
    if (this.#hasThreadExited) return undefined;
    const id = ++this.#lastQueryId;
    let timer: NodeJS.Timeout | undefined;
    const text = await new Promise<string | undefined>((resolve) => {
      this.#pendingQueries.set(id, resolve);
      // Wait one more turn, because if the event loop was blocked, the timer fires before the response is read.
      timer = setTimeout(() => setImmediate(resolve, undefined), responseTimeoutMs);
      this.#thread.postMessage({ kind: 'query', id, query } satisfies ToWorker);
    });
    clearTimeout(timer);
    this.#pendingQueries.delete(id);
    return text;
  }

  /** Tells the node that the application is exiting with an error. Call this before the shutdown. */
  noteCrash(): void {
    this.#thread.postMessage({ kind: 'crashed' } satisfies ToWorker);
  }

  /** Stops the node without waiting for clients to disconnect. A nonzero exit code is reported as a crash. */
  abandon(): void {
    if (process.exitCode) this.noteCrash();
    this.#isStopping = true;
    this.#thread.postMessage({ kind: 'leave-now' } satisfies ToWorker);
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    const hasEnded = this.#hasThreadExited;
    this.#thread.postMessage({ kind: 'stop' } satisfies ToWorker);
    const error = await this.#ended;
    // If the thread had already exited, its error was reported through the `error` event.
    if (error && !hasEnded) throw error;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }
}

/** Whether this is a `node:cluster` or PM2 worker. PM2 sets `pm_id` in both fork mode and cluster mode. */
function isWorkerProcess(): boolean {
  return process.env['pm_id'] !== undefined || cluster.isWorker;
}

/**
 * Starts a node for `embedRedis` or `dcache run`. If `site` is omitted, hot reloads are not detected. The accelerator
 * class is passed in so that `dcache run` does not load the Redis commands in its main thread.
 */
export async function embedWith(
  options: EmbeddedOptions,
  entryPoint: EntryPoint,
  site?: CallSite,
  acceleratorClass?: typeof Accelerator,
): Promise<EmbeddedRedis & { readonly hasLostWrites: boolean; noteCrash(): void }> {
  const config = withSettingNames(settingNamesOf(entryPoint), () =>
    resolveOptions(options, isWorkerProcess(), entryPoint),
  );
  const { signal } = options;
  signal?.throwIfAborted();
  const redis = await reuseOrStart(
    site,
    config,
    (replacedNode?: Embedded) => new Embedded(config, acceleratorClass, replacedNode),
  );
  const consoleLogger = new ConsoleLogger();
  const logger = options.logger ?? consoleLogger;
  if (entryPoint === 'embedRedis')
    if ('secret' in options && config.secret === undefined) logger.warn({}, emptySecretWarning);
  const stop = (): Promise<void> => redis.stop().catch(() => {});
  signal?.addEventListener('abort', stop);
  try {
    const started = redis.adopt(logger, options.backupCredentials);
    if (signal?.aborted) void stop();
    await started;
    signal?.throwIfAborted();
    // Drop the console logger's pending warnings about waiting for peers, which no longer apply.
    consoleLogger.discardDeferred();
    return redis;
  } catch (error) {
    await stop();
    consoleLogger.flushDeferred();
    throw signal?.aborted ? signal.reason : error;
  } finally {
    signal?.removeEventListener('abort', stop);
  }
}
