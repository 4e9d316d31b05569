import { ArgumentError, type Known } from '@dcache/base';
import {
  cacheServiceV1,
  type EntryView,
  fromV1GetResponse,
  type GrpcMethod,
  type ReadLevel,
  type ServerInfo,
  type SessionStamp,
  v1DeleteManyRequest,
  v1DeleteRequest,
  v1GetManyRequest,
  v1GetRequest,
  v1IncrementRequest,
  v1SetManyRequest,
  v1SetRequest,
  v1TouchRequest,
} from '@dcache/protocol';
import { Admin } from './calls/admin.js';
import { fromJson, toInteger64, toJson } from './calls/json.js';
import { RunningCalls } from './calls/running-calls.js';
import { type ScannedKey, scanPages } from './calls/scan.js';
import { type Change, type WatchOptions, watch } from './calls/watch.js';
import type { CallLimit, CallOptions, TracedOptions } from './connection/call-limit.js';
import { CallQueue } from './connection/call-queue.js';
import { Caller } from './connection/caller.js';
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
import { Backlog, type ReadValue } from './order/backlog.js';
import { type Access, keyName, Place } from './order/key-order.js';
import { Turns, type Wait } from './order/turns.js';
import { Writer } from './order/writer.js';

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
/** A larger value takes several frames, so the next write would overtake it. */
const smallValueBytes = 16_000;
/** How long `close` waits for running calls and the end of the session, in milliseconds. */
const closeMs = 1_000;

/**
 * A client for a whole cluster. It gets the list of servers from any of them, sends writes to the leader and reads to
 * all servers, and uses the others if one fails. A write is applied once, even if it must be sent several times. If its
 * outcome cannot be determined in time, it fails with `unknown-outcome`. Calls on the same key take effect in the
 * order in which they were made.
 *
 * With `level: 'local'`, different servers can answer two reads, so the second result can be older than the first.
 */
export class Client {
  readonly #options: ResolvedOptions;
  readonly #caller: Caller;
  readonly #calls = new RunningCalls();
  readonly #turns: Turns;
  readonly #backlog: Backlog;
  readonly #reads: CallQueue;
  readonly #writer: Writer;
  readonly #near: Near | undefined;
  readonly #nearReads: NearReads | undefined;
  #closing: Promise<void> | undefined;
  #hasWarnedOfWildcard = false;
  /** Operations for administrators. */
  readonly admin: Admin;

  /** Throws an `ArgumentError` that names an invalid option. The first call connects. */
  constructor(options: ClientOptions) {
    this.#options = resolveOptions(options);
    this.#caller = new Caller(this.#options);
    this.#turns = new Turns(this.#caller.closing);
    this.#backlog = new Backlog(this.#turns);
    this.#reads = new CallQueue(maxPendingReads, this.#caller.closing);
    this.admin = new Admin(this.#caller, this.#calls);
    const { near } = this.#options;
    if (near) this.#nearReads = new NearReads(near, this.#caller);
    this.#near = this.#nearReads?.near;
    this.#writer = new Writer(this.#options, this.#caller, this.#turns, this.#backlog, this.#near);
  }

  /**
   * Returns the value of a key, or undefined if there is none. Rejects with a `ClientError`. For an invalid argument or
   * option, rejects with an `ArgumentError` before anything is sent, like all calls.
   */
  get(key: Bytes, options?: ReadOptions): Promise<Buffer | undefined> {
    // A running `deletePrefix` has not removed its keys from the near cache yet.
    return (
      (options === undefined && !this.#turns.hasPrefixes ? this.#near?.answer(key) : undefined) ??
      this.#getValue(key, options)
    );
  }

  /** Returns the value of a key with its revision and remaining time to live, or undefined. */
  async getEntry(key: Bytes, options: ReadOptions = {}): Promise<EntryView | undefined> {
    return this.#getEntry<never>('getEntry', key, options);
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
    if (bytes.length === 0) return [];
    const names = bytes.map((key, at) => keyName(key, keys[at]));
    const request = v1GetManyRequest(bytes, level);
    const send = (limit: CallLimit) => this.#sendRead(cacheServiceV1.getMany, request, level, limit);
    return (await this.#read('getMany', names, level, options, send)).results.map(fromV1GetResponse);
  }

  /** Writes one key and returns its new revision. */
  async set(key: Bytes, value: Bytes, options: SetOptions = {}): Promise<number> {
    checkCall('set', options, knownOfSet);
    const init = toInit(key, value, options);
    const access = init.value.length <= smallValueBytes ? 'small-write' : 'write';
    const toRequest = (stamp: SessionStamp) => v1SetRequest(init, stamp);
    return Number(
      (await this.#write('set', cacheServiceV1.set, toRequest, [init.key], [key], access, options)).revision,
    );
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
    if (inits.length === 0) return [];
    const keys = inits.map(({ key }) => key);
    const given = entries.map(({ key }) => key);
    const toRequest = (stamp: SessionStamp) => v1SetManyRequest(inits, stamp);
    const response = await this.#write('setMany', cacheServiceV1.setMany, toRequest, keys, given, 'write', options);
    return response.revisions.map(Number);
  }

  /** Deletes one key. Returns whether it existed. */
  async delete(key: Bytes, options: DeleteOptions = {}): Promise<boolean> {
    checkCall('delete', options, knownOfDelete);
    const bytes = toBytes('key', key);
    const condition = toCondition(options);
    const toRequest = (stamp: SessionStamp) => v1DeleteRequest(bytes, condition, stamp);
    return (await this.#write('delete', cacheServiceV1.delete, toRequest, [bytes], [key], 'small-write', options))
      .deleted;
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
    // While overlapping fails, waiting increments are faster: they are sent as their sum.
    const access = options.signal || this.#writer.overlaps ? 'small-write' : 'write';
    const toRequest = (stamp: SessionStamp) => v1IncrementRequest(bytes, by, ttlMs, stamp);
    const { value } = await this.#write(
      'increment',
      cacheServiceV1.increment,
      toRequest,
      [bytes],
      [key],
      access,
      options,
    );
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
    return (await this.#write('touch', cacheServiceV1.touch, toRequest, [bytes], [key], 'small-write', options))
      .touched;
  }

  /**
   * Returns all keys with this prefix, in any order. A key that exists during the whole scan is returned at least once.
   * Keys are requested in pages of up to 1,024, and the options apply to each page.
   */
  scan(prefix: Bytes = '', options: ReadOptions = {}): AsyncGenerator<ScannedKey, void, undefined> {
    checkCall('scan', options, knownOfRead);
    const bytes = toBytes('prefix', prefix);
    return this.#calls.stream('scan', options, (call) => this.#scan(bytes, options.level ?? this.#options.level, call));
  }

  /**
   * Returns the changes of keys, each once, in the order in which they were applied. If a server fails, the watch
   * continues at another one. Ends with `signal`, `close()` or an error, or when the loop is left.
   */
  watch(options: WatchOptions = {}): AsyncGenerator<Change, void, undefined> {
    return watch(this.#caller, this.#calls, options);
  }

  /**
   * Deletes all keys with this prefix, and returns their number. The prefix is not a pattern. The call scans all keys of
   * the cluster, and keys that other clients write meanwhile may remain.
   * Works in steps of up to 1,024 keys, and the options apply to each step. If a step fails, the earlier ones remain
   * done.
   */
  async deletePrefix(prefix: Bytes, options: CallOptions = {}): Promise<number> {
    checkCall('deletePrefix', options);
    const bytes = toBytes('prefix', prefix);
    if (bytes.length === 0)
      throw new ArgumentError('prefix is empty, which every key begins with; it takes 1 byte or more');
    const deleted = await this.#calls.run('deletePrefix', options, (call) => this.#deletePrefix(bytes, call));
    if (deleted === 0 && keyName(bytes).endsWith('*') && !this.#hasWarnedOfWildcard) {
      this.#hasWarnedOfWildcard = true;
      process.emitWarning('no key was deleted: a prefix is not a pattern, so remove the * at its end');
    }
    return deleted;
  }

  /**
   * Returns the parsed JSON value of a key, or undefined if there is none. The type `T` is not checked. Rejects with
   * `bad-argument` if the value is not valid JSON.
   */
  async getJson<T = unknown>(key: Bytes, options: ReadOptions = {}): Promise<T | undefined> {
    const entry = await this.#getEntry('getJson', key, options, this.#waitInBacklog);
    return entry?.value && (fromJson(entry.value, key) as T);
  }

  /** Writes a value as JSON, and returns the new revision of the key. */
  async setJson(key: Bytes, value: unknown, options: SetOptions = {}): Promise<number> {
    return this.set(key, toJson(value), options);
  }

  /** Returns the servers of the cluster, as known to any server. */
  async servers(options: CallOptions = {}): Promise<ServerInfo[]> {
    checkCall('servers', options);
    return this.#calls.run('servers', options, (call) => this.#caller.servers(call));
  }

  /**
   * Completes the calls that were made before, and closes all connections. Takes at most one second: calls that are still
   * running then fail with `closed`, and sent writes with `unknown-outcome`. Watches, scans and new calls fail immediately.
   * It is not necessary to call this before the process exits.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #close(): Promise<void> {
    const limit = this.#caller.limit({ timeoutMs: closeMs }, true);
    this.#near?.stop();
    if (await this.#calls.drain(closeMs)) await this.#writer.closeSession(limit);
    this.#caller.close();
  }

  async #getValue(key: Bytes, options: ReadOptions = {}): Promise<Buffer | undefined> {
    return (await this.#getEntry('get', key, options, this.#waitInBacklog))?.value;
  }

  readonly #waitInBacklog: Wait<ReadValue> = (place, limit) => this.#backlog.wait({ place, limit });

  #getEntry<Merged>(
    of: string,
    key: Bytes,
    options: ReadOptions,
    wait?: Wait<Merged>,
  ): Promise<EntryView | Merged | undefined> {
    checkCall(of, options, knownOfRead);
    const bytes = toBytes('key', key);
    const near = options.level === undefined && this.#near?.keeps(key) ? this.#nearReads : undefined;
    const hit = this.#turns.hasPrefixes ? undefined : near?.near.view(key);
    if (hit) return Promise.resolve(hit);
    const level = near ? 'linearizable' : (options.level ?? this.#options.level);
    const send = (limit: CallLimit): Promise<EntryView | Merged | undefined> => {
      const read = () =>
        this.#sendRead(cacheServiceV1.get, v1GetRequest(bytes, level), level, limit).then(fromV1GetResponse);
      return near ? near.entry(key, () => limit, read) : read();
    };
    return this.#read(of, [keyName(bytes, key)], level, options, send, wait);
  }

  /** Calls `send` after the earlier writes of these keys. */
  #read<Result>(
    operation: string,
    names: readonly string[],
    level: ReadLevel | undefined,
    options: CallOptions,
    send: (limit: CallLimit) => Promise<Result>,
    wait?: Wait<Result>,
  ): Promise<Result> {
    const read = (call: TracedOptions): Promise<Result> => {
      const limit = this.#caller.limit(call, level !== 'local');
      return this.#turns.run(this.#turns.enter(names, 'read'), limit, () => send(limit), wait);
    };
    return this.#calls.run(operation, options, read, names.length);
  }

  #sendRead<Request, Response>(
    method: GrpcMethod<Request, Response>,
    request: Request,
    level: ReadLevel | undefined,
    limit: CallLimit,
  ): Promise<Response> {
    // The lease of the leader delays no write, and a learner has none.
    const target = level === 'lease' ? 'leader' : 'any';
    return this.#reads.run(limit, () => this.#caller.call(method, request, target, 'read', limit)) as Promise<Response>;
  }

  /** `given` has the keys as the application has passed them. */
  #write<Request, Response>(
    operation: string,
    method: GrpcMethod<Request, Response>,
    toRequest: (stamp: SessionStamp) => Request,
    keys: readonly Uint8Array[],
    given: readonly Bytes[],
    access: Access,
    options: CallOptions,
  ): Promise<Response> {
    const names = keys.map((key, at) => keyName(key, given[at]));
    const write = (call: TracedOptions): Promise<Response> => {
      const limit = this.#caller.limit(call, true);
      return this.#writer.write({ method, toRequest, keys, names, place: this.#turns.enter(names, access), limit });
    };
    return this.#calls.run(operation, options, write, keys.length);
  }

  /** Waits for earlier writes, but does not keep its place: the application may write within its loop. */
  async *#scan(prefix: Uint8Array, level: ReadLevel | undefined, options: TracedOptions): AsyncGenerator<ScannedKey> {
    const limit = this.#caller.limit(options, false);
    await this.#turns.run(this.#turns.enterPrefix(keyName(prefix), 'read'), limit, async () => {});
    for await (const page of scanPages(this.#caller, prefix, level, options)) yield* page;
  }

  #deletePrefix(prefix: Uint8Array, options: TracedOptions): Promise<number> {
    const name = keyName(prefix);
    const limit = this.#caller.limit(options, true);
    const place = this.#turns.enterPrefix(name, 'write');
    return this.#turns.run(place, limit, async () => {
      await this.#writer.fencePrefix(name, place, limit);
      let deleted = 0;
      for await (const page of scanPages(this.#caller, prefix, 'linearizable', options)) {
        if (page.length === 0) continue;
        const keys = page.map(({ key }) => key);
        const response = await this.#writer.write({
          method: cacheServiceV1.deleteMany,
          toRequest: (stamp) => v1DeleteManyRequest(keys, stamp),
          keys,
          names: keys.map((key) => keyName(key)),
          // The place of the prefix already covers these keys.
          place: new Place('write'),
          limit: this.#caller.limit(options, true),
        });
        deleted += response.deleted;
      }
      return deleted;
    });
  }
}
