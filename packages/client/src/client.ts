import { ArgumentError, assert, type Known } from '@dcache/base';
import {
  cacheServiceV1,
  type EntryView,
  fromV1GetResponse,
  type GrpcMethod,
  type ReadLevel,
  type ServerInfo,
  type SessionStamp,
  v1CloseSessionRequest,
  v1DeleteManyRequest,
  v1DeleteRequest,
  v1GetManyRequest,
  v1GetRequest,
  v1IncrementRequest,
  v1OpenSessionRequest,
  v1SetManyRequest,
  v1SetRequest,
  v1TouchRequest,
} from '@dcache/protocol';
import { Admin } from './calls/admin.js';
import { fromJson, toInteger64, toJson } from './calls/json.js';
import { type ScannedKey, scan, scanPages } from './calls/scan.js';
import { type Change, type WatchOptions, watch } from './calls/watch.js';
import { CallQueue } from './connection/call-queue.js';
import { Caller, type CallOptions } from './connection/caller.js';
import { again, Session } from './connection/session.js';
import type { Near } from './near/near.js';
import { NearReads } from './near/near-reads.js';
import {
  type Bytes,
  callOptions,
  checkArray,
  checkCall,
  checkKnown,
  readOptions,
  toBytes,
} from './options/argument.js';
import { type ClientOptions, type ResolvedOptions, resolveOptions } from './options/options.js';
import {
  conditionOptions,
  type DeleteCondition,
  type EntryOptions,
  knownOfEntry,
  type SetManyEntry,
  type TtlOptions,
  toCondition,
  toInit,
  toTtl,
  ttlOptions,
} from './options/write-options.js';

export type { Bytes } from './options/argument.js';

export interface ReadOptions extends CallOptions {
  /** The consistency level of the read. Default: that of the client. */
  readonly level?: ReadLevel | undefined;
}

export type SetOptions = CallOptions & EntryOptions;

/** The time to live applies to a new entry. An existing entry keeps its own. */
export interface IncrementOptions extends CallOptions, TtlOptions {}

export type DeleteOptions = CallOptions & DeleteCondition;

const knownOfRead: Known<ReadOptions> = readOptions;
const knownOfDelete: Known<DeleteOptions> = { ...conditionOptions, ...callOptions };
const knownOfIncrement: Known<IncrementOptions> = { ...ttlOptions, ...callOptions };
const knownOfSet: Known<SetOptions> = { ...ttlOptions, ifAbsent: true, ...conditionOptions, ...callOptions };

/** Maximum number of concurrent reads. Further ones wait for their turn. */
const maxPendingReads = 250;
/** How long `close` waits for the cluster to end the session, in milliseconds. */
const closeMs = 1_000;

/**
 * A client for a whole cluster. It gets the list of servers from any of them, sends writes to the leader and reads to
 * all servers, and uses the others if one fails. A write is applied once, even if it must be sent several times. If its
 * outcome cannot be determined in time, it fails with `unknown-outcome`.
 *
 * With `level: 'local'`, different servers can answer two reads, so the second result can be older than the first.
 */
export class Client {
  readonly #options: ResolvedOptions;
  readonly #caller: Caller;
  readonly #session: Session;
  readonly #reads: CallQueue;
  readonly #writes: CallQueue;
  readonly #near: Near | undefined;
  readonly #nearReads: NearReads | undefined;
  /** The latest time at which the current attempt to open a session ends. */
  #openingUntilMs = 0;
  /** Operations for administrators. */
  readonly admin: Admin;

  /** Throws an `ArgumentError` that names an invalid option. The first call connects. */
  constructor(options: ClientOptions) {
    this.#options = resolveOptions(options);
    this.#caller = new Caller(this.#options);
    this.#session = new Session(() => this.#openSession());
    this.#reads = new CallQueue(maxPendingReads, this.#caller.closing);
    this.#writes = new CallQueue(this.#options.maxPendingWrites, this.#caller.closing);
    this.admin = new Admin(this.#caller);
    const { near } = this.#options;
    if (near) this.#nearReads = new NearReads(near, this.#caller);
    this.#near = this.#nearReads?.near;
  }

  /**
   * Returns the value of a key, or undefined if there is none. Rejects with a `ClientError`. For an invalid argument or
   * option, rejects with an `ArgumentError` before anything is sent, like all calls.
   */
  get(key: Bytes, options?: ReadOptions): Promise<Buffer | undefined> {
    return (options === undefined ? this.#near?.answer(key) : undefined) ?? this.#getValue(key, options);
  }

  /** Returns the value of a key with its revision and remaining time to live, or undefined. */
  async getEntry(key: Bytes, options: ReadOptions = {}): Promise<EntryView | undefined> {
    return this.#getEntry('getEntry', key, options);
  }

  /**
   * Returns several values as of one moment, in the order of the keys. Missing ones are undefined. At most 1,024 keys.
   */
  async getMany(keys: readonly Bytes[], options: ReadOptions = {}): Promise<(EntryView | undefined)[]> {
    checkCall('getMany', options, knownOfRead);
    checkArray('keys', keys, 'keys');
    const level = options.level ?? this.#options.level;
    // `map` would skip empty slots.
    const bytes = Array.from(keys, (key, at) => toBytes(`keys[${at}]`, key));
    const request = v1GetManyRequest(bytes, level);
    return (await this.#read(cacheServiceV1.getMany, request, level, options)).results.map(fromV1GetResponse);
  }

  /** Writes one key and returns its new revision. */
  async set(key: Bytes, value: Bytes, options: SetOptions = {}): Promise<number> {
    checkCall('set', options, knownOfSet);
    const init = toInit(key, value, options);
    const response = await this.#write(cacheServiceV1.set, [init.key], (stamp) => v1SetRequest(init, stamp), options);
    return Number(response.revision);
  }

  /** Writes several different keys, all or none. Returns their new revisions in order. At most 1,024 keys. */
  async setMany(entries: readonly SetManyEntry[], options: CallOptions = {}): Promise<number[]> {
    checkCall('setMany', options);
    checkArray('entries', entries, '{ key, value }');
    const inits = Array.from(entries, (entry, at) => {
      const name = `entries[${at}]`;
      checkKnown(name, entry, knownOfEntry);
      return toInit(entry.key, entry.value, entry, `${name}.`);
    });
    const response = await this.#write(
      cacheServiceV1.setMany,
      inits.map((init) => init.key),
      (stamp) => v1SetManyRequest(inits, stamp),
      options,
    );
    return response.revisions.map(Number);
  }

  /** Deletes one key. Returns whether it existed. */
  async delete(key: Bytes, options: DeleteOptions = {}): Promise<boolean> {
    checkCall('delete', options, knownOfDelete);
    const bytes = toBytes('key', key);
    const condition = toCondition(options);
    const response = await this.#write(
      cacheServiceV1.delete,
      [bytes],
      (stamp) => v1DeleteRequest(bytes, condition, stamp),
      options,
    );
    return response.deleted;
  }

  /**
   * Adds to a decimal integer and returns the sum. A missing key counts as 0. With a `bigint`, the result is a `bigint`
   * with all 64 bits. Rejects with `precondition-failed` if the value is not an integer.
   */
  async increment(key: Bytes, amount?: number, options?: IncrementOptions): Promise<number>;
  async increment(key: Bytes, amount: bigint, options?: IncrementOptions): Promise<bigint>;
  async increment(key: Bytes, amount: number | bigint = 1, options: IncrementOptions = {}): Promise<number | bigint> {
    checkCall('increment', options, knownOfIncrement);
    const bytes = toBytes('key', key);
    const by = toInteger64('amount', amount);
    const ttlMs = toTtl(options);
    const toRequest = (stamp: SessionStamp) => v1IncrementRequest(bytes, by, ttlMs, stamp);
    const { value } = await this.#write(cacheServiceV1.increment, [bytes], toRequest, options);
    return typeof amount === 'bigint' ? value : Number(value);
  }

  /**
   * Sets the remaining time to live of a key: milliseconds, or a string such as `'1h'`. `Infinity` means no limit. Returns
   * whether the key existed.
   */
  async touch(key: Bytes, ttl: number | string, options: CallOptions = {}): Promise<boolean> {
    checkCall('touch', options);
    const bytes = toBytes('key', key);
    if (ttl === undefined)
      throw new ArgumentError("ttlMs is undefined; it takes milliseconds, a string such as '1h', or Infinity");
    const ttlMs = toTtl(typeof ttl === 'string' ? { ttl } : { ttlMs: ttl });
    const toRequest = (stamp: SessionStamp) => v1TouchRequest(bytes, ttlMs, stamp);
    return (await this.#write(cacheServiceV1.touch, [bytes], toRequest, options)).touched;
  }

  /**
   * Returns all keys with this prefix, in any order. A key that exists during the whole scan is returned at least once.
   * Keys are requested in pages of up to 1,024, and the options apply to each page.
   */
  scan(prefix: Bytes = '', options: ReadOptions = {}): AsyncGenerator<ScannedKey, void, undefined> {
    checkCall('scan', options, knownOfRead);
    return scan(this.#caller, toBytes('prefix', prefix), options.level ?? this.#options.level, options);
  }

  /**
   * Returns the changes of keys, each once, in the order in which they were applied. If a server fails, the watch
   * continues at another one. Ends with `signal`, `close()` or an error, or when the loop is left.
   */
  watch(options: WatchOptions = {}): AsyncGenerator<Change, void, undefined> {
    return watch(this.#caller, options);
  }

  /**
   * Deletes all keys with this prefix, and returns their number. Keys that are written at the same time may remain.
   * Works in steps of up to 1,024 keys, and the options apply to each step. If a step fails, the earlier ones remain
   * done.
   */
  async deletePrefix(prefix: Bytes, options: CallOptions = {}): Promise<number> {
    checkCall('deletePrefix', options);
    const bytes = toBytes('prefix', prefix);
    if (bytes.length === 0)
      throw new ArgumentError('prefix is empty, which every key begins with; it takes 1 byte or more');
    let deleted = 0;
    for await (const page of scanPages(this.#caller, bytes, 'linearizable', options)) {
      if (page.length === 0) continue;
      const keys = page.map(({ key }) => key);
      const toRequest = (stamp: SessionStamp) => v1DeleteManyRequest(keys, stamp);
      deleted += (await this.#write(cacheServiceV1.deleteMany, keys, toRequest, options)).deleted;
    }
    return deleted;
  }

  /**
   * Returns the parsed JSON value of a key, or undefined if there is none. The type `T` is not checked. Rejects with
   * `bad-argument` if the value is not valid JSON.
   */
  async getJson<T = unknown>(key: Bytes, options: ReadOptions = {}): Promise<T | undefined> {
    const entry = await this.#getEntry('getJson', key, options);
    return entry && (fromJson(entry.value, key) as T);
  }

  /** Writes a value as JSON, and returns the new revision of the key. */
  async setJson(key: Bytes, value: unknown, options: SetOptions = {}): Promise<number> {
    return this.set(key, toJson(value), options);
  }

  /** Returns the servers of the cluster, as known to any server. */
  async servers(options: CallOptions = {}): Promise<ServerInfo[]> {
    checkCall('servers', options);
    return this.#caller.servers(options);
  }

  /**
   * Ends the session, then all connections. Calls in progress fail with `closed`, and writes with `unknown-outcome`.
   * Takes at most one second. It is not necessary to call this before the process ends.
   */
  async close(): Promise<void> {
    if (this.#caller.isClosed) return;
    this.#near?.stop();
    const { id } = this.#session;
    if (id !== 0) {
      const request = v1CloseSessionRequest(id);
      // If this fails, the cluster removes the session when it expires.
      const limit = this.#caller.limit({ timeoutMs: closeMs }, true);
      await this.#caller.call(cacheServiceV1.closeSession, request, 'leader', 'read', limit).catch(() => {});
    }
    this.#caller.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #getValue(key: Bytes, options: ReadOptions = {}): Promise<Buffer | undefined> {
    return (await this.#getEntry('get', key, options))?.value;
  }

  async #getEntry(of: string, key: Bytes, options: ReadOptions): Promise<EntryView | undefined> {
    checkCall(of, options, knownOfRead);
    const bytes = toBytes('key', key);
    const near = options.level === undefined && this.#near?.keeps(key) ? this.#nearReads : undefined;
    if (near)
      return near.entry(
        key,
        () => this.#caller.limit(options, true),
        () => this.#readEntry(bytes, 'linearizable', options),
      );
    return this.#readEntry(bytes, options.level ?? this.#options.level, options);
  }

  async #readEntry(
    key: Uint8Array,
    level: ReadLevel | undefined,
    options: CallOptions,
  ): Promise<EntryView | undefined> {
    return fromV1GetResponse(await this.#read(cacheServiceV1.get, v1GetRequest(key, level), level, options));
  }

  async #read<Request, Response>(
    method: GrpcMethod<Request, Response>,
    request: Request,
    level: ReadLevel | undefined,
    options: CallOptions,
  ): Promise<Response> {
    // The lease of the leader delays no write, and a learner has none.
    const target = level === 'lease' ? 'leader' : 'any';
    const limit = this.#caller.limit(options, level !== 'local');
    return (await this.#reads.run(limit, () => this.#caller.call(method, request, target, 'read', limit))) as Response;
  }

  async #write<Request, Response>(
    method: GrpcMethod<Request, Response>,
    keys: readonly Uint8Array[],
    request: (stamp: SessionStamp) => Request,
    options: CallOptions,
  ): Promise<Response> {
    const limit = this.#caller.limit(options, true);
    const done = this.#near?.write(keys);
    try {
      return await this.#writes.run(limit, () =>
        this.#session.run(
          (stamp) => this.#caller.call(method, request(stamp), 'leader', 'stamped', limit),
          (opening) => this.#caller.inTime(opening, limit, this.#openingUntilMs),
        ),
      );
    } finally {
      done?.();
    }
  }

  async #openSession(): Promise<number> {
    const request = v1OpenSessionRequest(this.#options.sessionTtlMs);
    // If a response was lost, there may be a second session. It expires by itself.
    const limit = this.#caller.limit({}, true);
    this.#openingUntilMs = limit.deadlineMs;
    const response = await this.#caller.call(cacheServiceV1.openSession, request, 'leader', 'prepare', limit);
    assert(response !== again, 'opening a session requires no session');
    return Number(response.session);
  }
}
