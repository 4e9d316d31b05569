import {
  cacheServiceV1,
  type EntryView,
  fromV1GetResponse,
  type GrpcMethod,
  type ReadLevel,
  type SessionStamp,
  v1DeleteManyRequest,
  v1DeleteRequest,
  v1GetManyRequest,
  v1GetRequest,
} from '#protocol';
import { type ScannedKey, scanPages } from './calls/scan.ts';
import type { CallLimit, TracedOptions } from './connection/call-limit.ts';
import { CallQueue } from './connection/call-queue.ts';
import type { Caller } from './connection/caller.ts';
import type { NearCache } from './near/near.ts';
import type { NearReads } from './near/near-reads.ts';
import type { ResolvedOptions } from './options/options.ts';
import { BatchSender } from './order/batch-sender.ts';
import { type Call, keyName } from './order/call.ts';
import { PrefixDeletions } from './order/prefix-deletions.ts';
import { Scheduler } from './order/scheduler.ts';
import { Writer } from './order/writer.ts';

type Methods = typeof cacheServiceV1;
export type WriteMethod = Exclude<Call['method'], 'get' | 'getMany'>;
export type ResponseOf<Name extends keyof Methods> = ReturnType<Methods[Name]['responseDeserialize']>;

export interface Write<Name extends WriteMethod> {
  readonly method: Name;
  readonly toRequest: (stamp?: SessionStamp) => ReturnType<Methods[Name]['requestDeserialize']>;
  readonly keys: readonly Uint8Array[];
  /** The `keyName` of each key: its bytes as a Latin-1 string, for use in maps. */
  readonly names: readonly string[];
  readonly valueBytes: number;
}

interface Get {
  readonly key: Uint8Array;
  /** The `keyName` of `key`. */
  readonly name: string;
  readonly level: ReadLevel | undefined;
  /** Set if the result may fill the near cache. */
  readonly near: NearReads | undefined;
  /** Whether the caller uses only the value, and not the entry's TTL or revision. */
  readonly isValueOnly: boolean;
}

/** The maximum number of concurrent reads. Additional reads are queued. */
const maxPendingReads = 250;

/** Runs a client's reads and writes, after `Client` has validated their arguments. */
export class KeyCalls {
  readonly writer: Writer;
  readonly deletions: PrefixDeletions = new PrefixDeletions((names, options) => this.#remove(names, options));
  readonly #caller: Caller;
  readonly #near: NearCache | undefined;
  readonly #readQueue: CallQueue;
  readonly #scheduler: Scheduler;

  constructor(options: ResolvedOptions, caller: Caller, near: NearCache | undefined) {
    this.writer = new Writer(options, caller);
    this.#caller = caller;
    this.#near = near;
    this.#readQueue = new CallQueue(maxPendingReads, caller.closing);
    this.#scheduler = new Scheduler(new BatchSender(caller, this.writer), this.writer, caller.closing);
  }

  get({ key, name, level, near, isValueOnly }: Get, options: TracedOptions): Promise<EntryView | undefined> {
    const limit = this.#caller.limit(options, /* needsLeader */ level !== 'local');
    const toRequest = () => v1GetRequest(key, level);
    const read = () => this.#sendRead(cacheServiceV1.get, toRequest(), level, limit).then(fromV1GetResponse);
    return this.#scheduleRead({
      method: 'get',
      names: [name],
      isWrite: false,
      valueBytes: 0,
      level,
      limit,
      toRequest,
      send: near ? () => near.entry(key, () => limit, read) : read,
      toResult: fromV1GetResponse,
      isValueOnly,
    });
  }

  getMany(
    keys: readonly Uint8Array[],
    names: readonly string[],
    level: ReadLevel | undefined,
    options: TracedOptions,
  ): Promise<ResponseOf<'getMany'>> {
    const limit = this.#caller.limit(options, /* needsLeader */ level !== 'local');
    const toRequest = () => v1GetManyRequest(keys, level);
    const send = () => this.#sendRead(cacheServiceV1.getMany, toRequest(), level, limit);
    return this.#scheduleRead({
      method: 'getMany',
      names,
      isWrite: false,
      valueBytes: 0,
      level,
      limit,
      toRequest,
      send,
    });
  }

  write<Name extends WriteMethod>(write: Write<Name>, options: TracedOptions): Promise<ResponseOf<Name>> {
    // If a running `deletePrefix` covers these keys, queue their deletion first, so that it cannot undo this write.
    this.deletions.claim(write.names);
    return this.#scheduleWrite(write, options);
  }

  /** Lists the keys with a prefix, taking this client's earlier writes and prefix deletions into account. */
  async *scan(prefix: Uint8Array, level: ReadLevel | undefined, options: TracedOptions): AsyncGenerator<ScannedKey> {
    const isBeingDeleted = this.deletions.isRunning ? this.deletions.pendingDeletionFilter() : undefined;
    await this.#scheduler.afterWrites(keyName(prefix), this.#caller.limit(options, /* needsLeader */ false));
    for await (const page of scanPages(this.#caller, prefix, level, options))
      yield* isBeingDeleted ? page.filter(({ key }) => !isBeingDeleted(keyName(key))) : page;
  }

  deletePrefix(prefix: Uint8Array, options: TracedOptions): Promise<number> {
    return this.deletions.run(keyName(prefix), options, this.#namesToDelete(prefix, options));
  }

  /** Lists the keys with a prefix, once none of this client's earlier writes can still create such a key. */
  async *#namesToDelete(prefix: Uint8Array, options: TracedOptions): AsyncGenerator<string[]> {
    const limit = this.#caller.limit(options, /* needsLeader */ true);
    await this.#scheduler.afterWrites(keyName(prefix), limit);
    await this.writer.fencePrefix(keyName(prefix), limit);
    for await (const page of scanPages(this.#caller, prefix, 'linearizable', options))
      yield page.map(({ key }) => keyName(key));
  }

  /**
   * Deletes keys for `deletePrefix`. A single key is sent as `Delete`, because unlike `DeleteMany` it can be batched
   * with the call that is waiting for it.
   */
  async #remove(names: readonly string[], options: TracedOptions): Promise<number> {
    const keys = names.map((name) => Buffer.from(name, 'latin1'));
    const method = keys.length === 1 ? 'delete' : 'deleteMany';
    const toRequest = (stamp?: SessionStamp) =>
      method === 'delete' ? v1DeleteRequest(keys[0]!, undefined, stamp) : v1DeleteManyRequest(keys, stamp!);
    // Hold the deletion back briefly, so that it can share a request with a call on the same key that follows it.
    const isFollowed = true;
    const { deleted } = await this.#scheduleWrite(
      { method, toRequest, keys, names, valueBytes: 0 },
      options,
      isFollowed,
    );
    return Number(deleted);
  }

  #scheduleRead<Result>(call: Call<Result>): Promise<Result> {
    this.deletions.claim(call.names);
    return this.#scheduler.run(call);
  }

  #sendRead<Request, Response>(
    method: GrpcMethod<Request, Response>,
    request: Request,
    level: ReadLevel | undefined,
    limit: CallLimit,
  ): Promise<Response> {
    // Send `lease` reads to the leader. A lease held by a follower can delay writes, whereas the leader's own lease
    // does not, and learners cannot hold a lease at all.
    const target = level === 'lease' ? 'leader' : 'any';
    return this.#readQueue.run(limit, () =>
      this.#caller.call(method, request, target, 'read', limit),
    ) as Promise<Response>;
  }

  /** Schedules a write. `isFollowed` means that another call is about to follow, and may share its request. */
  #scheduleWrite<Name extends WriteMethod>(
    { method, toRequest, keys, names, valueBytes }: Write<Name>,
    options: TracedOptions,
    isFollowed = false,
  ): Promise<ResponseOf<Name>> {
    const limit = this.#caller.limit(options, /* needsLeader */ true);
    const definition = cacheServiceV1[method] as unknown as GrpcMethod<unknown, ResponseOf<Name>>;
    const send = () =>
      this.writer.write(names, limit, (stamp) =>
        this.#caller.call(definition, toRequest(stamp), 'leader', 'stamped', limit),
      );
    const resumeCaching = this.#near?.beginWrite(keys);
    const call = { method, names, isWrite: true, valueBytes, limit, toRequest, send };
    const result = this.#scheduler.run(call, isFollowed);
    if (resumeCaching) result.then(resumeCaching, resumeCaching);
    return result;
  }
}
