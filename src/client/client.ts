import { ArgumentError, type Duration, type Known } from '#base';
import {
  type EntryView,
  fromV1GetResponse,
  type ReadLevel,
  type ServerInfo,
  type SessionStamp,
  v1DeleteRequest,
  v1IncrementRequest,
  v1SetManyRequest,
  v1SetRequest,
  v1TouchRequest,
} from '#protocol';
import { Admin } from './calls/admin.ts';
import { fromJson, toInteger64, toJson } from './calls/json.ts';
import { RunningCalls } from './calls/running-calls.ts';
import type { ScannedKey } from './calls/scan.ts';
import { type Change, type WatchOptions, watch } from './calls/watch.ts';
import type { CallOptions } from './connection/call-limit.ts';
import { Caller } from './connection/caller.ts';
import { KeyCalls, type ResponseOf, type Write, type WriteMethod } from './key-calls.ts';
import type { NearCache } from './near/near.ts';
import { NearReads } from './near/near-reads.ts';
import {
  type Bytes,
  callOptions,
  checkArray,
  checkCall,
  checkKnown,
  readOptions,
  toBytes,
} from './options/argument.ts';
import { type ClientOptions, type ResolvedOptions, resolveOptions } from './options/options.ts';
import {
  conditionOptions,
  type DeleteCondition,
  type EntryOptions,
  entryOptionNames,
  type SetManyEntry,
  type TtlOptions,
  toCondition,
  toInit,
  toTtl,
  ttlOptions,
} from './options/write-options.ts';
import { keyName } from './order/call.ts';

export type { Bytes } from './options/argument.ts';

export interface ReadOptions extends CallOptions {
  /** Consistency level for this read. Defaults to the client's `level`. */
  readonly level?: ReadLevel | undefined;
}

export type SetOptions = CallOptions & EntryOptions;

/** Options for `increment`. The TTL applies only if the key is created; an existing key keeps its TTL. */
export interface IncrementOptions extends CallOptions, TtlOptions {}

export type DeleteOptions = CallOptions & DeleteCondition;

const readOptionNames: Known<ReadOptions> = readOptions;
const deleteOptionNames: Known<DeleteOptions> = { ...conditionOptions, ...callOptions };
const incrementOptionNames: Known<IncrementOptions> = { ...ttlOptions, ...callOptions };
const setOptionNames: Known<SetOptions> = { ...ttlOptions, ifAbsent: true, ...conditionOptions, ...callOptions };

/** How long `close` waits for pending calls to finish and the session to close, in milliseconds. */
const closeTimeoutMs = 1_000;

/**
 * A client for a dcache cluster. It discovers the servers, sends writes to the leader, spreads reads across all
 * servers, and fails over automatically.
 *
 * A write is applied only once, even if the client has to retry it. If the client cannot determine the outcome in time,
 * the call rejects with `unknown-outcome`. Calls on the same key take effect in the order you make them.
 *
 * With `level: 'local'`, consecutive reads may go to different servers, so a later read can return an older value.
 */
export class Client {
  readonly #options: ResolvedOptions;
  readonly #caller: Caller;
  readonly #runningCalls = new RunningCalls();
  readonly #keyCalls: KeyCalls;
  readonly #near: NearCache | undefined;
  readonly #nearReads: NearReads | undefined;
  #closing: Promise<void> | undefined;
  #hasWarnedOfWildcard = false;
  /** Cluster administration methods. */
  readonly admin: Admin;

  /** Creates a client, which connects on the first call. Throws an `ArgumentError` if an option is invalid. */
  constructor(options: ClientOptions) {
    this.#options = resolveOptions(options);
    this.#caller = new Caller(this.#options);
    this.admin = new Admin(this.#caller, this.#runningCalls);
    const { near } = this.#options;
    if (near) this.#nearReads = new NearReads(near, this.#caller);
    this.#near = this.#nearReads?.near;
    this.#keyCalls = new KeyCalls(this.#options, this.#caller, this.#near);
  }

  /**
   * Returns a key's value, or undefined if the key does not exist. Like all methods, rejects with a `ClientError` if
   * the request fails, or with an `ArgumentError` before sending anything if an argument is invalid.
   */
  get(key: Bytes, options?: ReadOptions): Promise<Buffer | undefined> {
    // Bypass the near cache while a `deletePrefix` is running, because it may still hold the deleted keys.
    const mayUseNearCache = options === undefined && !this.#keyCalls.deletions.isRunning;
    const cachedValue = mayUseNearCache ? this.#near?.getValue(key) : undefined;
    return cachedValue ?? this.#getValue(key, options);
  }

  /** Returns a key's value, revision and remaining TTL, or undefined if the key does not exist. */
  async getEntry(key: Bytes, options: ReadOptions = {}): Promise<EntryView | undefined> {
    return this.#getEntry('getEntry', key, options);
  }

  /** Reads up to 1,024 keys atomically. Returns the entries in the same order, with undefined for missing keys. */
  async getMany(keys: readonly Bytes[], options: ReadOptions = {}): Promise<(EntryView | undefined)[]> {
    checkCall('getMany', options, readOptionNames);
    checkArray('keys', keys, 'keys');
    const level = options.level ?? this.#options.level;
    // Use `Array.from`, because `map` would skip the holes of a sparse array instead of rejecting them.
    const bytes = Array.from(keys, (key, at) => toBytes(`keys[${at}]`, key));
    if (bytes.length === 0) return [];
    const names = bytes.map((key, at) => keyName(key, keys[at]));
    const read = (call: CallOptions) => this.#keyCalls.getMany(bytes, names, level, call);
    return (await this.#runningCalls.run('getMany', options, read, names.length)).results.map(fromV1GetResponse);
  }

  /** Writes one key and returns its new revision. */
  async set(key: Bytes, value: Bytes, options: SetOptions = {}): Promise<number> {
    checkCall('set', options, setOptionNames);
    const init = toInit(key, value, options);
    const toRequest = (stamp?: SessionStamp) => v1SetRequest(init, stamp);
    return Number((await this.#write('set', toRequest, [init.key], [key], options, init.value.length)).revision);
  }

  /** Writes up to 1,024 distinct keys atomically. Returns their new revisions in the same order. */
  async setMany(entries: readonly SetManyEntry[], options: CallOptions = {}): Promise<number[]> {
    checkCall('setMany', options);
    checkArray('entries', entries, '{ key, value }');
    const inits = Array.from(entries, (entry, at) => {
      const name = `entries[${at}]`;
      checkKnown(name, entry, entryOptionNames);
      return toInit(entry.key, entry.value, entry, `${name}.`);
    });
    if (inits.length === 0) return [];
    const keys = inits.map(({ key }) => key);
    const originalKeys = entries.map(({ key }) => key);
    const toRequest = (stamp?: SessionStamp) => v1SetManyRequest(inits, stamp);
    const valueBytes = inits.reduce((sum, { value }) => sum + value.length, 0);
    const response = await this.#write('setMany', toRequest, keys, originalKeys, options, valueBytes);
    return response.revisions.map(Number);
  }

  /** Deletes one key. Returns whether it existed. */
  async delete(key: Bytes, options: DeleteOptions = {}): Promise<boolean> {
    checkCall('delete', options, deleteOptionNames);
    const bytes = toBytes('key', key);
    const condition = toCondition(options);
    const toRequest = (stamp?: SessionStamp) => v1DeleteRequest(bytes, condition, stamp);
    return (await this.#write('delete', toRequest, [bytes], [key], options)).deleted;
  }

  /**
   * Increments a counter, stored as a decimal integer, and returns its new value. A missing key counts as 0. Pass a
   * `bigint` to get a `bigint` result with full 64-bit precision. Rejects with `precondition-failed` if the value is
   * not an integer.
   */
  async increment(key: Bytes, amount?: number, options?: IncrementOptions): Promise<number>;
  async increment(key: Bytes, amount: bigint, options?: IncrementOptions): Promise<bigint>;
  async increment(key: Bytes, amount: number | bigint = 1, options: IncrementOptions = {}): Promise<number | bigint> {
    checkCall('increment', options, incrementOptionNames);
    const bytes = toBytes('key', key);
    const delta = toInteger64('amount', amount);
    const ttlMs = toTtl(options);
    const toRequest = (stamp?: SessionStamp) => v1IncrementRequest(bytes, delta, ttlMs, stamp);
    const { value } = await this.#write('increment', toRequest, [bytes], [key], options);
    return typeof amount === 'bigint' ? value : Number(value);
  }

  /**
   * Sets a key's TTL, in milliseconds or as a string such as `'1h'`. Pass `Infinity` to remove the expiry. Returns
   * whether the key existed.
   */
  async touch(key: Bytes, ttl: Duration, options: CallOptions = {}): Promise<boolean> {
    checkCall('touch', options);
    const bytes = toBytes('key', key);
    if (ttl === undefined)
      throw new ArgumentError("ttl must be milliseconds, a string such as '1h', or Infinity, got undefined");
    const ttlMs = toTtl(typeof ttl === 'number' ? { ttlMs: ttl } : { ttl });
    const toRequest = (stamp?: SessionStamp) => v1TouchRequest(bytes, ttlMs, stamp);
    return (await this.#write('touch', toRequest, [bytes], [key], options)).touched;
  }

  /**
   * Iterates over all keys with this prefix, in no particular order. A key that exists throughout the scan is returned
   * at least once. Keys are fetched in pages of up to 1,024, and the options apply per page.
   */
  scan(prefix: Bytes = '', options: ReadOptions = {}): AsyncGenerator<ScannedKey, void, undefined> {
    checkCall('scan', options, readOptionNames);
    const bytes = toBytes('prefix', prefix);
    return this.#runningCalls.stream('scan', options, (call) =>
      this.#keyCalls.scan(bytes, options.level ?? this.#options.level, call),
    );
  }

  /**
   * Streams key changes, each exactly once and in the order they were applied. If a server fails, the watch resumes on
   * another server. It stops when you exit the loop, abort `signal` or call `close()`, or if an error occurs.
   */
  watch(options: WatchOptions = {}): AsyncGenerator<Change, void, undefined> {
    return watch(this.#caller, this.#runningCalls, options);
  }

  /**
   * Deletes all keys with this prefix and returns how many were deleted. The prefix is literal, not a pattern.
   *
   * This scans every key in the cluster and is not atomic, so other clients' new keys may remain. Keys are deleted in
   * batches of up to 1,024, and the options apply per batch. If a batch fails, earlier batches are not rolled back.
   */
  async deletePrefix(prefix: Bytes, options: CallOptions = {}): Promise<number> {
    checkCall('deletePrefix', options);
    const bytes = toBytes('prefix', prefix);
    if (bytes.length === 0)
      throw new ArgumentError('prefix is empty, which would match every key; it must have at least 1 byte');
    const deleted = await this.#runningCalls.run('deletePrefix', options, (call) =>
      this.#keyCalls.deletePrefix(bytes, call),
    );
    if (deleted === 0 && keyName(bytes).endsWith('*') && !this.#hasWarnedOfWildcard) {
      this.#hasWarnedOfWildcard = true;
      process.emitWarning('no key was deleted: a prefix is not a pattern, so remove the trailing *');
    }
    return deleted;
  }

  /**
   * Returns a key's value parsed as JSON, or undefined if the key does not exist. The type `T` is not checked at
   * runtime. Rejects with `bad-argument` if the value is not valid JSON.
   */
  async getJson<T = unknown>(key: Bytes, options: ReadOptions = {}): Promise<T | undefined> {
    const entry = await this.#getEntry('getJson', key, options);
    return entry?.value && (fromJson(entry.value, key) as T);
  }

  /** Writes a value as JSON, and returns the new revision of the key. */
  async setJson(key: Bytes, value: unknown, options: SetOptions = {}): Promise<number> {
    return this.set(key, toJson(value), options);
  }

  /** Lists the servers in the cluster, as reported by any one server. */
  async servers(options: CallOptions = {}): Promise<ServerInfo[]> {
    checkCall('servers', options);
    return this.#runningCalls.run('servers', options, (call) => this.#caller.servers(call));
  }

  /**
   * Waits up to one second for pending calls, then closes all connections. Calls still pending after that reject with
   * `closed`, or with `unknown-outcome` for writes that were already sent. Watches, scans and new calls fail
   * immediately.
   *
   * An idle client does not keep the process alive unless you enable the `near` cache.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #close(): Promise<void> {
    const limit = this.#caller.limit({ timeoutMs: closeTimeoutMs }, /* needsLeader */ true);
    this.#near?.stop();
    if (await this.#runningCalls.drain(closeTimeoutMs)) await this.#keyCalls.writer.closeSession(limit);
    this.#caller.close();
  }

  async #getValue(key: Bytes, options: ReadOptions = {}): Promise<Buffer | undefined> {
    return (await this.#getEntry('get', key, options))?.value;
  }

  #getEntry(operation: string, key: Bytes, options: ReadOptions): Promise<EntryView | undefined> {
    checkCall(operation, options, readOptionNames);
    const bytes = toBytes('key', key);
    // A read with an explicit level bypasses the near cache.
    const near = options.level === undefined && this.#near?.isCacheable(key) ? this.#nearReads : undefined;
    const hit = this.#keyCalls.deletions.isRunning ? undefined : near?.near.view(key);
    if (hit) return Promise.resolve(hit);
    // A value that will be kept in the near cache must be current.
    const level = near ? 'linearizable' : (options.level ?? this.#options.level);
    const request = { key: bytes, name: keyName(bytes, key), level, near, isValueOnly: operation !== 'getEntry' };
    return this.#runningCalls.run(operation, options, (call) => this.#keyCalls.get(request, call));
  }

  /** Runs a write. `keys` are the encoded keys, and `originalKeys` the same keys as the application passed them. */
  #write<Name extends WriteMethod>(
    method: Name,
    toRequest: Write<Name>['toRequest'],
    keys: readonly Uint8Array[],
    originalKeys: readonly Bytes[],
    options: CallOptions,
    valueBytes = 0,
  ): Promise<ResponseOf<Name>> {
    const write = { method, toRequest, keys, names: keys.map((key, at) => keyName(key, originalKeys[at])), valueBytes };
    return this.#runningCalls.run(method, options, (call) => this.#keyCalls.write(write, call), keys.length);
  }
}
