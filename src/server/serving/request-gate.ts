import { type Clock, pause } from '#base';
import {
  type Command,
  type CommandHandler,
  checkCommand,
  defaultLimits,
  type Found,
  forwardResult,
  type Limits,
  promisifyWrite,
  type ReadOptions,
  type Reply,
  type RequestOptions,
  type ServerInfo,
  type ServingMonitor,
  type WriteReceiver,
} from '#protocol/commands';
import { withDefaultTtl } from './default-ttl.ts';
import type { ValueReader } from './value-reader.ts';

/** Timeout for pending requests when the node stops, in milliseconds. */
const drainTimeoutMs = 1_000;
/** Interval at which `drain` checks for pending requests, in milliseconds. */
const pollIntervalMs = 10;

/** Runs the requests that a node has accepted: the router of a cluster, or an engine. */
export interface RequestTarget extends Omit<CommandHandler, 'write'> {
  /** Whether any writes are pending. */
  readonly isWriting: boolean;
  /** Reads the store from a `WriteObserver`. Undefined in engine mode. */
  readonly values?: ValueReader;
  submit(command: Command, receiver: WriteReceiver, options?: RequestOptions): void;
}

/** The settings of a node that apply to each write. */
export interface WriteSettings {
  /** The TTL for writes that do not specify one, or 0 for no expiry. */
  readonly defaultTtlMs: number;
  readonly maxValueBytes: number;
}

/**
 * The entry point for client requests, for every protocol and storage backend. It applies the default TTL, rejects
 * invalid writes, and asks `admission` whether a request runs, waits or fails. It also counts pending requests, so that
 * they can finish before the node stops.
 */
export class RequestGate implements CommandHandler {
  /** Called before each request, to check the backup's lease. */
  onRequest: () => void = () => {};
  protected readonly serving: ServingMonitor;
  readonly #target: RequestTarget;
  readonly #defaultTtlMs: number;
  readonly #limits: Limits;
  readonly #observeRead: (isHit: boolean) => void;
  /** The number of running reads and `runCounted` calls. The target counts the submitted writes itself. */
  #pendingRequests = 0;

  /** `observeRead` is called for each key that a client reads. */
  constructor(
    serving: ServingMonitor,
    target: RequestTarget,
    { defaultTtlMs, maxValueBytes }: WriteSettings,
    observeRead: (isHit: boolean) => void,
  ) {
    this.serving = serving;
    this.#target = target;
    this.#defaultTtlMs = defaultTtlMs;
    this.#limits = { ...defaultLimits, maxValueBytes };
    this.#observeRead = observeRead;
  }

  get values(): ValueReader | undefined {
    return this.#target.values;
  }

  /** Calls `onRequest`, and returns whether a request may start now. */
  tryAdmit(): boolean {
    this.onRequest();
    return this.serving.admit('request', 'election') === 'run';
  }

  /** Resolves when a request that was not admitted should try again. Undefined if it must be rejected. */
  #endOfWait(): Promise<void> | undefined {
    return this.serving.admit('request', 'election') === 'wait' ? this.serving.endOfWait() : undefined;
  }

  /** Resolves when no requests are pending, or after a second. */
  async drain(clock: Clock): Promise<void> {
    const deadlineMs = clock.monotonicMs() + drainTimeoutMs;
    const isBusy = (): boolean => this.#pendingRequests > 0 || this.#target.isWriting;
    while (isBusy() && clock.monotonicMs() < deadlineMs) await pause(clock, pollIntervalMs);
  }

  /** Throws a `DcacheError` unless a request may start now. A caller that can wait uses `admit` instead. */
  check(): void {
    this.onRequest();
    this.serving.check('request');
  }

  // The hot methods are not async, because an extra promise costs more than reading the store.

  write(command: Command, options?: RequestOptions): Promise<Reply> {
    return promisifyWrite((receiver) => this.submit(command, receiver, options));
  }

  /** Like `write`, without a promise. */
  submit(command: Command, receiver: WriteReceiver, options?: RequestOptions): void {
    const commandWithTtl = this.withDefaults(command);
    try {
      this.check();
      checkCommand(commandWithTtl, this.#limits);
    } catch (error) {
      const endOfWait = this.#endOfWait();
      if (endOfWait) {
        const laterOptions = this.serving.withWaitStart(options);
        void endOfWait.then(() => this.submit(command, receiver, laterOptions));
        return;
      }
      // Report asynchronously, because the caller may not expect a result before `submit` returns.
      forwardResult(Promise.reject(error), receiver);
      return;
    }
    this.#target.submit(commandWithTtl, receiver, options);
  }

  /** Applies this node's default TTL to a write. */
  withDefaults(command: Command): Command {
    return withDefaultTtl(command, this.#defaultTtlMs);
  }

  read(key: Uint8Array, options?: ReadOptions): Promise<Found | undefined> {
    if (!this.tryAdmit()) {
      const laterOptions = this.serving.withWaitStart(options);
      return this.#waitForAdmission().then(() => this.read(key, laterOptions));
    }
    this.#pendingRequests++;
    return this.#target.read(key, options).then(this.#onReadDone, this.#onReadFailed);
  }

  /** Returns undefined if a request may start now. Otherwise, returns a promise that waits for admission, or rejects. */
  admit(): Promise<void> | undefined {
    return this.tryAdmit() ? undefined : this.#waitForAdmission();
  }

  async #waitForAdmission(): Promise<void> {
    for (let end = this.#endOfWait(); end; end = this.#endOfWait()) await end;
    this.check();
  }

  readonly #onReadDone = (found: Found | undefined): Found | undefined => {
    this.#pendingRequests--;
    this.#observeRead(found !== undefined);
    return found;
  };

  readonly #onReadFailed = (error: unknown): never => {
    this.#pendingRequests--;
    throw error;
  };

  async readMany(keys: readonly Uint8Array[], options?: ReadOptions): Promise<readonly (Found | undefined)[]> {
    const laterOptions = this.serving.withWaitStart(options);
    const entries = await this.runCounted(() => this.#target.readMany(keys, laterOptions));
    for (const found of entries) this.#observeRead(found !== undefined);
    return entries;
  }

  servers(): readonly ServerInfo[] {
    return this.#target.servers();
  }

  /** Admits and runs a request, and counts it as pending. Use this for requests that the target does not count. */
  protected async runCounted<Result>(run: () => Promise<Result>): Promise<Result> {
    if (!this.tryAdmit()) await this.#waitForAdmission();
    this.#pendingRequests++;
    try {
      return await run();
    } finally {
      this.#pendingRequests--;
    }
  }
}
