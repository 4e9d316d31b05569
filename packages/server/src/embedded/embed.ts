import cluster from 'node:cluster';
import { EventEmitter } from 'node:events';
import type { Worker } from 'node:worker_threads';
import { type Logger, silentLogger } from '@dcache/base';
import { beforeEnd } from './last-wish.js';
import type { EmbeddedOptions, EmbeddedRedis } from './options.js';
import { type Order, planOf, type Report } from './plan.js';
import { startThread } from './start-thread.js';

const toConsole = (level: 'warn' | 'error') => (fields: object, message: string) => {
  const { err } = fields as { readonly err?: { readonly message?: string } };
  console[level](`dcache: ${message}${err?.message ? `: ${err.message}` : ''}`);
};
const consoleLogger: Logger = { ...silentLogger, warn: toConsole('warn'), error: toConsole('error') };

/** Without a limit, the young objects of a busy thread take 48 MiB or more. */
const resourceLimits = { maxYoungGenerationSizeMb: 12 };

/** Time limit for a node that leaves while its process ends, in milliseconds. It needs a second or two if the others respond. */
const leaveMs = 20_000;

/** The side of the application. It only exchanges messages with the thread, so a blocked event loop does not affect the node. */
class Embedded extends EventEmitter implements EmbeddedRedis {
  readonly host = '127.0.0.1';
  declare readonly password: string | undefined;
  /** Rejects if the thread ends before it serves. */
  readonly started: Promise<void>;
  port = 0;
  readonly #thread: Worker;
  /** Resolves when the thread has ended, with its error if there is one. */
  readonly #ended: Promise<Error | undefined>;
  #isStopping = false;

  constructor(options: EmbeddedOptions) {
    super();
    const { logger = consoleLogger } = options;
    const plan = planOf(options, isWorkerProcess());
    // Clients copy the enumerable properties of their options, and `console.log` does not call a getter.
    const { secret } = plan;
    Object.defineProperty(this, 'password', { get: () => secret, enumerable: true });
    // The thread does not need the flags of the process, and some would break it.
    const thread = startThread({ name: 'dcache', workerData: plan, execArgv: [], resourceLimits });
    this.#thread = thread;
    // A node without `listen` has no other members.
    if (plan.listen !== undefined)
      thread.once(
        'exit',
        beforeEnd(() => this.#leaveNow(plan.hasEnded)),
      );
    let failure: Error | undefined;
    thread.on('error', (error: Error) => {
      failure ??= error;
    });
    this.#ended = new Promise((resolve) => thread.once('exit', () => resolve(failure)));
    this.started = new Promise((resolve, reject) => {
      thread.on('message', (report: Report) => {
        if (report.kind === 'log') logger[report.level](report.fields, report.message);
        else if (report.kind === 'data-lost') this.emit('data-lost');
        else if (report.kind === 'ended')
          failure ??= report.error && Object.assign(report.error, report.code ? { code: report.code } : {});
        else {
          this.port = report.port;
          resolve();
        }
      });
      thread.once('exit', () => {
        const error = failure ?? new Error('the thread of the embedded Redis has ended');
        if (this.port === 0) reject(error);
        else if (!this.#isStopping) this.emit('error', error);
      });
    });
  }

  /** Omits the password. */
  toJSON(): object {
    return { host: this.host, port: this.port };
  }

  get url(): string {
    const login = this.password === undefined ? '' : `:${encodeURIComponent(this.password)}@`;
    return `redis://${login}${this.host}:${this.port}`;
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    const hasEnded = this.#thread.threadId === -1;
    this.#thread.postMessage('stop' satisfies Order);
    const error = await this.#ended;
    // An earlier error was reported by its event.
    if (error && !hasEnded) throw error;
  }

  /** The thread leaves the cluster while the application is blocked, so that none of its code runs after the signal. */
  #leaveNow(hasEnded: Int32Array): () => void {
    this.#isStopping = true;
    this.#thread.postMessage('leave-now' satisfies Order);
    return () => void Atomics.wait(hasEnded, 0, 0, leaveMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }
}

/** PM2 sets `pm_id` in both of its modes. */
function isWorkerProcess(): boolean {
  return process.env['pm_id'] !== undefined || cluster.isWorker;
}

/**
 * Starts a node in a worker thread of this process. Resolves when it serves, which with `expect` is after the instances have met.
 * It keeps the process alive until `stop`. Rejects with an error that names the option if one cannot be used.
 */
export async function embedRedis(options: EmbeddedOptions = {}): Promise<EmbeddedRedis> {
  const { signal } = options;
  signal?.throwIfAborted();
  const redis = new Embedded(options);
  const stop = (): Promise<void> => redis.stop().catch(() => {});
  signal?.addEventListener('abort', stop);
  try {
    await redis.started;
    signal?.throwIfAborted();
    return redis;
  } catch (error) {
    await stop();
    throw signal?.aborted ? signal.reason : error;
  } finally {
    signal?.removeEventListener('abort', stop);
  }
}
