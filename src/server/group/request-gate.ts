import { type Clock, pause } from '#base';
import {
  type Command,
  type CommandHandler,
  checkCommand,
  DcacheError,
  defaultLimits,
  type Found,
  type Limits,
  type ReadOptions,
  type Reply,
  type RequestOptions,
  type ServerInfo,
  type WriteReceiver,
} from '#protocol/commands';
import { forwardResult, promisifyWrite } from '../log/write-receiver.ts';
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
 * invalid writes, and rejects all requests during startup and shutdown. While the node's data may be stale, it can hold
 * requests or reject them (`hold` and `suspend`). It also counts pending requests, so that they can finish before the
 * node stops.
 */
export class RequestGate implements CommandHandler {
  /** Called when the gate closes, to stop the reads that bypass it. */
  onClose: () => void = () => {};
  /** Called before each request. It may suspend or hold the gate. */
  onRequest: () => void = () => {};
  readonly #target: RequestTarget;
  readonly #defaultTtlMs: number;
  readonly #limits: Limits;
  readonly #observeRead: (isHit: boolean) => void;
  /** The number of running reads and `runCounted` calls. The target counts the submitted writes itself. */
  #pendingRequests = 0;
  #closeReason: string | undefined;
  #suspendReason: string | undefined;
  /** Set while new requests are being held. */
  #holdPromise: Promise<void> | undefined;
  #releaseHold: () => void = () => {};
  #state: 'starting' | 'open' | 'closed' = 'starting';
  /** Set while requests wait for the gate to open. */
  #opening: { readonly done: Promise<void>; readonly end: () => void; readonly clock: Clock } | undefined;

  /** `observeRead` is called for each key that a client reads. */
  constructor(
    target: RequestTarget,
    { defaultTtlMs, maxValueBytes }: WriteSettings,
    observeRead: (isHit: boolean) => void,
  ) {
    this.#target = target;
    this.#defaultTtlMs = defaultTtlMs;
    this.#limits = { ...defaultLimits, maxValueBytes };
    this.#observeRead = observeRead;
  }

  get state(): 'starting' | 'open' | 'closed' {
    return this.#state;
  }

  get values(): ValueReader | undefined {
    return this.#target.values;
  }

  /** Calls `onRequest`, and returns whether a request may start now. */
  tryAdmit(): boolean {
    this.onRequest();
    return this.#state === 'open' && this.#suspendReason === undefined && !this.#holdPromise;
  }

  /**
   * Makes new requests wait, or lets them continue. Unlike `suspend`, this rejects nothing. Requests are held for a few
   * seconds while the node checks whether it may still serve.
   */
  hold(isHeld: boolean): void {
    if (isHeld && this.#state === 'open') this.#holdPromise ??= new Promise((resolve) => (this.#releaseHold = resolve));
    else {
      this.#holdPromise = undefined;
      this.#releaseHold();
    }
  }

  /** Rejects new requests with `reason`. Pass undefined to resume. */
  suspend(reason: string | undefined): void {
    this.#suspendReason = reason;
  }

  /**
   * Makes requests wait for `open`, because clients that do not retry would fail during each restart. If the start takes
   * longer than `maxMs`, requests are rejected immediately again.
   */
  holdUntilOpen(clock: Clock, maxMs: number): void {
    if (this.#state !== 'starting') return;
    const ending = new AbortController();
    const end = (): void => {
      this.#opening = undefined;
      ending.abort();
    };
    this.#opening = { done: pause(clock, maxMs, ending.signal).then(end), end, clock };
  }

  /** Resolves when held requests should try again. Undefined if requests are not being held. */
  get #holding(): Promise<void> | undefined {
    return this.#holdPromise ?? (this.#suspendReason === undefined ? this.#opening?.done : undefined);
  }

  /** Makes the time that a request waits for `open` count towards its timeout. */
  #withStart<Options extends RequestOptions>(options: Options | undefined): Options | undefined {
    return this.#opening ? ({ sinceMs: this.#opening.clock.monotonicMs(), ...options } as Options) : options;
  }

  /** Starts accepting requests. */
  open(): void {
    this.#opening?.end();
    if (this.#state === 'starting') this.#state = 'open';
  }

  /** Rejects all further requests with the `reason` from the first call. Pending requests continue. */
  close(reason = 'this node is stopping; try another node'): void {
    this.#closeReason ??= reason;
    this.#state = 'closed';
    this.#opening?.end();
    this.hold(/* isHeld */ false);
    this.onClose();
  }

  /** Resolves when no requests are pending, or after a second. */
  async drain(clock: Clock): Promise<void> {
    const deadlineMs = clock.monotonicMs() + drainTimeoutMs;
    const isBusy = (): boolean => this.#pendingRequests > 0 || this.#target.isWriting;
    while (isBusy() && clock.monotonicMs() < deadlineMs) await pause(clock, pollIntervalMs);
  }

  /**
   * Calls `onRequest`, and then throws a `DcacheError` if requests are being rejected or held. A caller that can wait
   * uses `admit` instead.
   */
  check(): void {
    if (this.tryAdmit()) return;
    if (this.#state === 'closed') throw new DcacheError('stopping', this.#closeReason!);
    if (this.#state === 'open')
      throw new DcacheError(
        'not-ready',
        this.#suspendReason ?? 'this node is checking whether another cluster has taken over; try again in a moment',
      );
    throw new DcacheError('no-leader', 'this node is starting; try again in a moment');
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
      const holding = this.#holding;
      if (holding) {
        const heldOptions = this.#withStart(options);
        void holding.then(() => this.submit(command, receiver, heldOptions));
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
      const heldOptions = this.#withStart(options);
      return this.#waitForAdmission().then(() => this.read(key, heldOptions));
    }
    this.#pendingRequests++;
    return this.#target.read(key, options).then(this.#onReadDone, this.#onReadFailed);
  }

  /**
   * Returns undefined if a request may start now. Otherwise, returns a promise that waits while requests are held, and
   * rejects if the gate does not accept them.
   */
  admit(): Promise<void> | undefined {
    return this.tryAdmit() ? undefined : this.#waitForAdmission();
  }

  async #waitForAdmission(): Promise<void> {
    while (this.#holding) await this.#holding;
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
    const heldOptions = this.#withStart(options);
    const entries = await this.runCounted(() => this.#target.readMany(keys, heldOptions));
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
