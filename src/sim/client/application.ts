import { utf8 } from '#base';
import { Client, type ClientError, type ClientOptions } from '#client/simulation';
import type { Scheduler } from '../scheduler.ts';
import { Violation } from '../violation.ts';
import type { ModelCluster } from './cluster.ts';

/** A call of the application. Its result is checked when it arrives. */
interface Call {
  readonly name: string;
  readonly startMs: number;
  /** Infinite while the call is running. */
  tookMs: number;
  error?: ClientError;
}

/**
 * Makes calls with the real client, without waiting for earlier ones. It is the only writer, and the calls on a key keep
 * their order, so it knows the exact result of each call.
 */
export class Application {
  readonly client: Client;
  readonly calls: Call[] = [];
  readonly #scheduler: Scheduler;
  readonly #counts = new Map<string, number>();
  #violation: Violation | undefined;

  constructor(scheduler: Scheduler, options: ClientOptions) {
    this.#scheduler = scheduler;
    this.client = new Client(options);
  }

  increment(key: string): Promise<void> {
    const count = (this.#counts.get(key) ?? 0) + 1;
    this.#counts.set(key, count);
    return this.#track(`increment ${key}`, this.client.increment(key), count);
  }

  read(key: string): Promise<void> {
    const count = this.client.get(key).then((value) => Number(value ?? 0));
    return this.#track(`get ${key}`, count, this.#counts.get(key) ?? 0);
  }

  /** Makes a read that needs no leader. */
  readLocally(): Promise<void> {
    return this.#track('local get', this.client.get('missing', { level: 'local' }), undefined);
  }

  /** Makes a write whose condition fails. */
  conflict(key: string): Promise<void> {
    const code = this.client.set(key, 'x', { ifRevision: 1_000_000 }).catch((error: ClientError) => {
      if (error.code !== 'precondition-failed') throw error;
      return error.code;
    });
    return this.#track(`conditional set ${key}`, code, 'precondition-failed');
  }

  upload(key: string, bytes: number): Promise<void> {
    return this.#track(`set ${key}`, this.client.set(key, Buffer.alloc(bytes)), 1);
  }

  download(key: string, bytes: number): Promise<void> {
    const length = this.client.get(key).then((value) => value?.length);
    return this.#track(`get ${key}`, length, bytes);
  }

  /** Makes a random small call on one of `keyCount` keys. */
  callAtRandom(keyCount: number): void {
    const key = `k${this.#scheduler.below(keyCount)}`;
    const choice = this.#scheduler.below(20);
    if (choice < 10) void this.read(key);
    else if (choice < 16) void this.increment(key);
    else if (choice < 17) void this.conflict(key);
    else void this.readLocally();
  }

  /** Accepts the documented failure of a read that precedes a write in a batch whose response was lost. */
  forgiveLostReads(): void {
    for (const call of this.calls)
      if (call.error?.message.includes('the result of this read was lost')) delete call.error;
  }

  /** Throws if a call that began in this period has failed, or has taken longer than `maxMs`. */
  checkCalls(maxMs: number, fromMs = 0, toMs: number = Number.POSITIVE_INFINITY): void {
    if (this.#violation) throw this.#violation;
    for (const { name, startMs, tookMs, error } of this.calls) {
      if (startMs < fromMs || startMs > toMs) continue;
      const call = `${name}, which began at ${Math.round(startMs)} ms,`;
      if (error) throw new Violation('liveness', `${call} failed with ${error.code}: ${error.message}`);
      if (tookMs > maxMs) throw new Violation('long-wait', `${call} took ${Math.round(tookMs)} ms`);
    }
  }

  /** Throws unless each increment was applied exactly once. */
  checkData(cluster: ModelCluster): void {
    for (const [key, count] of this.#counts) {
      const stored = cluster.countOf(utf8(key));
      if (stored !== count) throw new Violation('repeated-command', `${key} is ${stored} after ${count} increments`);
    }
  }

  async #track<Result>(name: string, result: Promise<Result>, expected: Result): Promise<void> {
    const call: Call = { name, startMs: this.#scheduler.nowMs, tookMs: Number.POSITIVE_INFINITY };
    this.calls.push(call);
    try {
      const actual = await result;
      if (actual !== expected)
        this.#violation ??= new Violation('order', `${name} returned ${actual}, not ${expected}`);
    } catch (error) {
      call.error = error as ClientError;
    }
    call.tookMs = this.#scheduler.nowMs - call.startMs;
  }
}
