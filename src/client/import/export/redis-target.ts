import { randomUUID } from 'node:crypto';
import { maxLimits, type RequestArguments, ServerError, type ServerReply } from '#protocol';
import { ClientError } from '../../errors/errors.ts';
import {
  type Access,
  ConnectionLostError,
  type Info,
  keyCounts,
  listOf,
  parseInfo,
  rejectionError,
  scanKeyPages,
  sumOf,
} from '../../redis/wire.ts';
import { directions } from '../report/direction.ts';
import { Target, type TargetPage, type TargetWrite } from '../target/target.ts';
import { isInClusterMode, Shards } from './shards.ts';

/** How many random keys to generate so that every shard of a large cluster gets at least one. */
const sampledKeys = 1_000;
/** How many of those keys are read to find out whether the target redirects commands. */
const redirectTestKeys = 32;

/**
 * The Redis deployment that receives an export. It is written with single-key commands and no transactions, so any
 * sharding scheme works. Other applications may keep using the databases that the export does not touch.
 * (docs/design/commands.md#import-and-export)
 */
export class RedisTarget extends Target {
  readonly #shards: Shards;
  /** The `run_id` of each primary. */
  #runIds: readonly (string | undefined)[] = [];
  #isConnected = false;
  #isReleased = false;
  /** How many times a primary has restarted or been replaced, which may have lost acknowledged writes. */
  losses = 0;
  /** The databases that the export writes. */
  readonly databases: Set<number> = new Set();
  /** Whether `--merge` is set, which allows the export to start writing to a database that already has keys. */
  isMerging = false;

  /** Rejects with a `ClientError` unless this kind of server can receive an export. */
  static async open(address: string, access: Access, notify: (text: string) => void): Promise<RedisTarget> {
    const target = new RedisTarget(new Shards(address, access), notify);
    try {
      await target.#connect((info) => checkServerSupported(address, info));
      return target;
    } catch (error) {
      target[Symbol.dispose]();
      if (!(error instanceof ConnectionLostError)) throw error;
      throw new ClientError('unavailable', `${error.message}; ${target.direction.addressAdvice}`);
    }
  }

  private constructor(shards: Shards, notify: (text: string) => void) {
    super(directions.export, notify);
    this.#shards = shards;
    // Managed services disable CONFIG, so assume no limit. Any values that the target rejects are reported.
    this.limits = { ...maxLimits, maxValueBytes: Number.MAX_SAFE_INTEGER };
  }

  async write(writes: readonly TargetWrite[]): Promise<ServerReply[]> {
    // A `FUNCTION` command is always written alone. It has no key, so every shard needs it.
    if (writes[0]?.args[0] === 'FUNCTION') {
      const replies = await this.sendToShards(writes[0].args);
      return [replies.find((reply) => reply instanceof ServerError) ?? replies[0]!];
    }
    const replies = new Map<number, Iterator<ServerReply>>();
    for (const database of new Set(writes.map((write) => write.database))) {
      await this.#claimDatabase(database);
      const commands = writes.filter((write) => write.database === database).map(({ args }) => args);
      const databaseReplies = await this.#withRetries(async () =>
        throwIfDemoted(await this.#shards.route(database, commands)),
      );
      replies.set(database, databaseReplies.values());
    }
    return writes.map(({ database }) => replies.get(database)!.next().value);
  }

  sendPipeline(database: number, commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    return this.#withRetries(() => this.#shards.route(database, commands));
  }

  sendToShards(args: RequestArguments, database = 0): Promise<ServerReply[]> {
    return this.#withRetries(() => this.#sendToShardsOnce(args, database));
  }

  /** Empties the exported databases. Functions are global, so they are kept if another database has keys. */
  async clear(): Promise<void> {
    for (const database of this.databases)
      if ((await this.sizeOf(database)) > 0) await this.#callShards(['FLUSHDB'], database);
    // The keys are already deleted, so an error here must not abort the export. Library conflicts are reported later.
    if ((await this.otherDatabases()).length === 0) await this.sendToShards(['FUNCTION', 'FLUSH']);
  }

  /** Returns the first shard's information, with the memory and evictions summed over all shards. */
  async info(): Promise<Info> {
    const infos = await this.#fetchInfos();
    const total = (name: string): [string, string] => [
      name,
      String(sumOf(infos.map((info) => Number(info.get(name))))),
    ];
    return new Map([...infos[0]!, ...['maxmemory', 'used_memory', 'evicted_keys'].map(total)]);
  }

  async *pages(): AsyncGenerator<TargetPage> {
    for (const database of this.databases)
      for (const address of this.#shards.primaries) {
        const scan = async (args: RequestArguments): Promise<ServerReply> => {
          // The shard has failed over, which `losses` already counts. End its scan with an empty last page.
          if (!this.#shards.primaries.includes(address)) return ['0', []];
          return throwOnError(args, await this.#shards.send(address, database, [args]))[0]!;
        };
        for await (const page of scanKeyPages((args) => this.#withRetries(() => scan(args)))) yield { database, page };
      }
  }

  /** Counts the keys in the exported databases. `permanent` counts only the keys without a TTL. */
  async size(kind: 'all' | 'permanent' = 'all'): Promise<number> {
    let keys = 0;
    for (const database of this.databases) keys += await this.sizeOf(database);
    if (kind === 'all') return keys;
    // Subtract the keys with a TTL. They are counted last, so that a key that expires in between is not mistaken for a
    // lost key without a TTL.
    for (const info of await this.#fetchInfos())
      for (const database of this.databases) keys -= keyCounts(info, 'expires').get(database) || 0;
    return keys;
  }

  /** Counts a database's keys with `DBSIZE`, because a proxy's `INFO` may not list databases. */
  async sizeOf(database: number): Promise<number> {
    return sumOf((await this.#callShards(['DBSIZE'], database)).map(Number));
  }

  /** Returns the non-empty databases that are not part of the export. */
  async otherDatabases(): Promise<number[]> {
    const counts = (await this.#fetchInfos()).flatMap((info) => [...keyCounts(info)]);
    return [...new Map(counts.filter(([database, keys]) => keys > 0 && !this.databases.has(database))).keys()];
  }

  async hasLibraries(): Promise<boolean> {
    return (await this.sendToShards(['FUNCTION', 'LIST'])).some((reply) => listOf(reply).length > 0);
  }

  /**
   * Returns an unused key for each shard. It first reads some random keys, and rejects if the target redirects them
   * without listing its shards.
   */
  async probeKeys(): Promise<Uint8Array[]> {
    const keys = Array.from({ length: sampledKeys }, () => Buffer.from(`dcache-export-${randomUUID()}`));
    await this.sendPipeline(
      0,
      keys.slice(0, redirectTestKeys).map((key) => ['EXISTS', key]),
    );
    return [...new Map(keys.map((key) => [this.#shards.ownerOf(key), key])).values()];
  }

  refresh(): Promise<void> {
    return this.#withRetries(() => this.#connect());
  }

  async release(): Promise<void> {
    this.#isReleased = true;
    // Queue an empty task to wait for any batch in flight, which must not open a connection after the export has ended.
    await this.runWithRetries(async () => {});
  }

  [Symbol.dispose](): void {
    this.#isConnected = false;
    this.#shards.close();
  }

  /**
   * Adds a database to the export. With `--follow`, the source can start using a database after the initial checks.
   * Rejects if the target already has keys in that database, unless `--merge` is set.
   */
  async #claimDatabase(database: number): Promise<void> {
    if (!this.databases.has(database) && !this.isMerging && (await this.sizeOf(database)) > 0)
      throw new ClientError(
        'precondition-failed',
        `the export is incomplete: the source now uses database ${database}, in which the target has keys; repeat the export with --replace or --merge`,
      );
    this.databases.add(database);
  }

  #withRetries<Result>(attempt: () => Promise<Result>): Promise<Result> {
    return this.runWithRetries(async () => {
      if (this.#isReleased) throw new ClientError('aborted', 'the export has ended');
      if (!this.#isConnected) await this.#connect();
      return attempt();
    });
  }

  /**
   * Connects to all primaries, and measures the target's clock. If a primary has restarted or been replaced, assumes
   * that acknowledged writes were lost. `check` receives the first server's `INFO`, and can throw to reject it.
   */
  async #connect(check?: (info: Info) => void): Promise<void> {
    const shards = this.#shards;
    await shards.discover(check);
    const runIds = (await this.#sendToShardsOnce(['INFO', 'server'], 0)).map((reply) => parseInfo(reply).get('run_id'));
    if (this.#runIds.some((runId) => !runIds.includes(runId))) this.losses++;
    this.#runIds = runIds;
    await this.updateClock(await shards.wireTo(shards.primaries[0]!));
    this.#isConnected = true;
  }

  async #sendToShardsOnce(args: RequestArguments, database: number): Promise<ServerReply[]> {
    const replies: ServerReply[] = [];
    for (const address of this.#shards.primaries) replies.push(...(await this.#shards.send(address, database, [args])));
    return replies;
  }

  /** Like `sendToShards`, but rejects if any shard returns an error. */
  async #callShards(args: RequestArguments, database = 0): Promise<ServerReply[]> {
    return throwOnError(args, await this.sendToShards(args, database));
  }

  async #fetchInfos(): Promise<Info[]> {
    return (await this.#callShards(['INFO'])).map(parseInfo);
  }
}

function throwOnError([name]: RequestArguments, replies: ServerReply[]): ServerReply[] {
  for (const reply of replies)
    if (reply instanceof ServerError) throw rejectionError('the target', String(name), reply);
  return replies;
}

/**
 * Throws a `ConnectionLostError` if the server has become a replica, so that the export reconnects to the new primary.
 */
function throwIfDemoted(replies: ServerReply[]): ServerReply[] {
  for (const reply of replies)
    if (reply instanceof ServerError && reply.message.startsWith('READONLY '))
      throw new ConnectionLostError(reply.message);
  return replies;
}

/** Throws if the server is a dcache node, a Sentinel, a standalone replica, or older than Redis 7. */
function checkServerSupported(address: string, info: Info): void {
  const mode = info.get('redis_mode') ?? info.get('server_mode');
  const version = info.get('redis_version') ?? '';
  const reject = (fault: string): never => {
    throw new ClientError('bad-argument', `${address} ${fault}; nothing was written`);
  };
  if (info.has('dcache_version'))
    reject('is a dcache node and might be the source; use import to copy between dcache clusters');
  if (mode === 'sentinel' || (info.get('role') === 'slave' && !isInClusterMode(info)))
    reject('is a Sentinel or a replica; specify its primary instead');
  // Dragonfly and Upstash report the Redis version that they imitate. For them, the export relies on its later test of
  // the commands that it needs.
  if (Number.parseInt(version, 10) < 7 && !info.has('dragonfly_version') && !info.has('upstash_version'))
    reject(`runs Redis ${version}; export requires Redis 7.0 or later, or Valkey`);
}
