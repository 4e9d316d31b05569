import { setTimeout as delay } from 'node:timers/promises';
import { parseRedirection, type RequestArguments, ServerError, type ServerReply } from '#protocol';
import { ClientError } from '../../errors/errors.ts';
import { addressOf, describeUnreadKeys, parsePrimaries } from '../../redis/source-cluster.ts';
import {
  type Access,
  ConnectionLostError,
  type Info,
  keyCounts,
  parseInfo,
  rejectionError,
  scanKeyPages,
  Wire,
} from '../../redis/wire.ts';
import type { Clocks } from '../time/clocks.ts';
import { shiftTime } from '../time/shifted-times.ts';
import { PagedValue } from './paged-value.ts';
import type { SourceKey } from './source-key.ts';

export interface SourceOptions {
  readonly access: Access;
  readonly clocks: Clocks;
  /** Cancels connection attempts. */
  readonly signal: AbortSignal;
}

/** A snapshot of the source servers' counters, used to detect writes. The strings are only compared for equality. */
export interface Counters {
  /** Changes whenever a server applies a write. */
  readonly writes: string;
  /** Changes whenever a hash field expires, which also changes `writes`. */
  readonly expiredFields: string;
  /** Whether the expiry of a key counts as a write, as on a replica and in dcache. */
  readonly countsExpiries: boolean;
}

/** The target size of a reply, which determines how many keys one request reads. */
const targetReplyBytes = 4 * 1_048_576;
const maxRequestKeys = 1_000;
/** When the source is a dcache node, collections above this size are read in pages. */
const pagingThresholdBytes = 2 * 1_048_576;
/** When the source is a dcache node, a batch of smaller values ends once it reaches this size. */
const sizedBatchBytes = 2 * 1_048_576;
const maxRedirections = 5;
/** How many times to retry, and how long to wait in between, when two nodes disagree about the primaries. */
const agreementAttempts = 60;
const agreementPauseMs = 250;

interface ReadAttempt {
  /** Why this server is read. `recheck` returns to the initial server for keys that the slot's owner lacks. */
  readonly reason: 'initial' | 'moved' | 'ask' | 'recheck';
  /** The number of redirects that led to this server. */
  readonly redirections: number;
}

/**
 * Reads the source, which is a single Redis-compatible server or all primaries of a cluster. It discovers the
 * primaries, keeps a connection to each, detects restarts, and reads keys with their expiry times converted to the
 * target's clock. Methods reject with a `ConnectionLostError` if a connection fails.
 */
export class Source {
  readonly #options: SourceOptions;
  /** Each server's `run_id` when it was first contacted, used to detect restarts. */
  readonly #runIds = new Map<string, string | undefined>();
  readonly #wires = new Map<string, Wire>();
  readonly #selectedDatabases = new WeakMap<Wire, number>();
  #isClosed = false;
  /**
   * The number of keys to read per request. It adapts to the size of recent values, but at most doubles per request, in
   * case the next values are larger.
   */
  #keysPerRequest = 8;
  #isCluster = false;
  /** The addresses of the servers that have the keys. */
  primaries: readonly string[] = [];
  /** The `INFO` of the first server. */
  info: Info = new Map();
  /** Whether the source supports `PEXPIRETIME`. Before Redis 7.0, only the remaining TTL is available. */
  #supportsExpireTime = false;

  /** Uses the first of `seeds` that responds. */
  static async open(seeds: readonly string[], options: SourceOptions): Promise<Source> {
    for (const [at, seed] of seeds.entries()) {
      const source = new Source(options);
      try {
        await source.#discover(seed);
        return source;
      } catch (error) {
        source[Symbol.dispose]();
        if (!(error instanceof ConnectionLostError) || at === seeds.length - 1) throw error;
      }
    }
    throw new RangeError('at least one source address is required');
  }

  private constructor(options: SourceOptions) {
    this.#options = options;
  }

  /** The servers that have restarted, or were replaced, since `earlier` queried them. */
  restartedSince(earlier: Source): string[] {
    return this.primaries.filter(
      (address) => earlier.#runIds.has(address) && earlier.#runIds.get(address) !== this.#runIds.get(address),
    );
  }

  /** Opens a separate connection, which the caller must close. */
  connect(address: string): Promise<Wire> {
    return Wire.open(address, this.#options.access, this.#options.signal);
  }

  /** Sends a pipeline of reads. Error replies are returned rather than thrown. */
  send(address: string, database: number, commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    return this.#withConnection(address, async (wire) => {
      if ((this.#selectedDatabases.get(wire) ?? 0) !== database) await wire.call('SELECT', String(database));
      this.#selectedDatabases.set(wire, database);
      return wire.send(commands);
    });
  }

  async fetchInfo(address: string, ...section: string[]): Promise<Info> {
    return parseInfo(await this.#withConnection(address, (wire) => wire.call('INFO', ...section)));
  }

  async keyCounts(address: string): Promise<Map<number, number>> {
    return keyCounts(await this.fetchInfo(address, 'keyspace'));
  }

  /** Whether the server reports absolute expiry times. Otherwise they are computed from the remaining TTL. */
  hasExactTimes(address: string): boolean {
    return this.#supportsExpireTime && this.#options.clocks.shiftOf(address) !== undefined;
  }

  /** Measures the clock offsets again. Rejects with a `ConnectionLostError` if the source's primaries have changed. */
  async check(): Promise<void> {
    const current = await this.#fetchPrimaries(this.primaries[0]!);
    if (current.join() !== this.primaries.join()) throw new ConnectionLostError("the source's primaries have changed");
    await this.#measureClocks();
  }

  /** Reads the write counters of all primaries. Returns undefined if a server does not count its writes. */
  async counters(): Promise<Counters | undefined> {
    const infos: Info[] = [];
    for (const address of this.primaries) infos.push(await this.fetchInfo(address));
    const counterOf = (info: Info): string =>
      info.has('dcache_version') ? 'dcache_revision' : 'rdb_changes_since_last_save';
    if (infos.some((info) => !info.has(counterOf(info)))) return undefined;
    const isDcache = infos.some((info) => info.has('dcache_version'));
    const valuesOf = (...names: string[]): string => infos.map((info) => names.map((name) => info.get(name))).join();
    return {
      // An RDB save resets `rdb_changes_since_last_save`, so include the save counters too.
      writes: isDcache
        ? valuesOf('dcache_revision')
        : valuesOf('rdb_changes_since_last_save', 'rdb_last_save_time', 'rdb_saves'),
      expiredFields: valuesOf('expired_subkeys', 'expired_fields'),
      countsExpiries: isDcache || valuesOf('role').includes('slave'),
    };
  }

  /** Returns warnings about keys that may be on cluster nodes that the import does not read. */
  async unreadKeyWarnings(): Promise<string[]> {
    if (!this.#isCluster) return [];
    const texts: (string | undefined)[] = [];
    for (const address of this.primaries) {
      const [nodes, slots, info] = await this.send(
        address,
        0,
        ['NODES', 'SLOTS', 'INFO'].map((name) => ['CLUSTER', name]),
      );
      texts.push(describeUnreadKeys(address, nodes!, slots!, info!));
    }
    return texts.filter((text) => text !== undefined);
  }

  /** Lists the keys of a database, one `SCAN` reply at a time. */
  pages(address: string, database: number): AsyncGenerator<readonly Uint8Array[]> {
    return scanKeyPages(async (args) => {
      const [reply] = await this.send(address, database, [args]);
      if (reply instanceof ServerError) throw rejectionError(address, 'SCAN', reply);
      return reply!;
    });
  }

  /** Reads keys in batches of bounded size, following redirects for keys that are on another server. */
  async *read(address: string, database: number, keys: readonly Uint8Array[]): AsyncGenerator<SourceKey[]> {
    if (this.info.has('dcache_version')) return yield* this.#readBySize(address, database, keys);
    for (let at = 0; at < keys.length;) {
      const chunk = keys.slice(at, at + this.#keysPerRequest);
      at += chunk.length;
      const results = await this.#readBatch(address, database, chunk);
      // The sum starts at 1 to avoid a division by zero.
      const bytes = results.reduce((sum, { payload }) => sum + (payload instanceof Uint8Array ? payload.length : 0), 1);
      const keysThatFit = Math.ceil((targetReplyBytes * chunk.length) / bytes);
      this.#keysPerRequest = Math.min(keysThatFit, 2 * this.#keysPerRequest, maxRequestKeys);
      yield results;
    }
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    for (const wire of this.#wires.values()) wire.close();
  }

  /**
   * Runs `use` with a connection, and reconnects if the server has closed it. A `SCAN` cursor remains valid unless the
   * server has restarted.
   */
  async #withConnection<Result>(address: string, use: (wire: Wire) => Promise<Result>): Promise<Result> {
    const existing = this.#wires.get(address);
    try {
      if (existing) return await use(existing);
    } catch (error) {
      if (!existing?.failure || this.#isClosed) throw error;
    }
    const wire = await this.connect(address);
    this.#wires.get(address)?.close();
    this.#wires.set(address, wire);
    try {
      const runId = parseInfo(await wire.call('INFO', 'server')).get('run_id');
      if (!this.#runIds.has(address)) this.#runIds.set(address, runId);
      if (runId !== this.#runIds.get(address)) throw new ConnectionLostError(`${address} has restarted`);
      await this.#options.clocks.measure(wire);
    } catch (error) {
      wire.close();
      throw error;
    }
    return use(wire);
  }

  /** Finds the source's primaries, capabilities and clock offsets, starting from one server. */
  async #discover(seed: string): Promise<void> {
    this.info = await this.fetchInfo(seed);
    if ((this.info.get('redis_mode') ?? this.info.get('server_mode')) === 'sentinel')
      throw new ClientError('bad-argument', `${seed} is a Sentinel; specify the address of its primary`);
    this.#isCluster = this.info.get('cluster_enabled') === '1' && !this.info.has('dcache_version');
    this.primaries = await this.#fetchAgreedPrimaries(seed);
    // Probe with an arbitrary key. A redirect also proves that the server knows the command.
    const [time] = await this.send(seed, 0, [['PEXPIRETIME', 'dcache-import']]);
    this.#supportsExpireTime = !(time instanceof ServerError) || parseRedirection(time.message) !== undefined;
    await this.#measureClocks();
  }

  async #measureClocks(): Promise<void> {
    for (const address of this.primaries)
      await this.#withConnection(address, (wire) => this.#options.clocks.measure(wire));
  }

  /** Returns the primaries once two nodes agree on them. Gossip takes a while to spread a failover or a new replica. */
  async #fetchAgreedPrimaries(seed: string): Promise<string[]> {
    for (let attempt = 1; ; attempt++) {
      const primaries = await this.#fetchPrimaries(seed);
      if ((await this.#fetchPrimaries(primaries[0]!)).join() === primaries.join()) return primaries;
      if (attempt === agreementAttempts || this.#options.signal?.aborted)
        throw new ConnectionLostError(
          `${seed} and ${primaries[0]} disagree about the primaries; compare the output of CLUSTER NODES on both servers`,
        );
      await delay(agreementPauseMs);
    }
  }

  async #fetchPrimaries(address: string): Promise<string[]> {
    if (!this.#isCluster) return [address];
    const [slots, nodes] = await this.send(
      address,
      0,
      ['SLOTS', 'NODES'].map((name) => ['CLUSTER', name]),
    );
    if (slots instanceof ServerError) throw rejectionError(address, 'CLUSTER SLOTS', slots);
    return parsePrimaries(slots!, nodes!, address);
  }

  /** Reads keys in batches based on `MEMORY USAGE`. A dcache node may have little memory, and reports sizes cheaply. */
  async *#readBySize(address: string, database: number, keys: readonly Uint8Array[]): AsyncGenerator<SourceKey[]> {
    for (let at = 0; at < keys.length; at += maxRequestKeys) {
      const chunk = keys.slice(at, at + maxRequestKeys);
      const sizes = await this.send(
        address,
        database,
        chunk.map((key) => ['MEMORY', 'USAGE', key]),
      );
      const batch: Uint8Array[] = [];
      let batchBytes = 0;
      for (const [index, key] of chunk.entries()) {
        const bytes = Number(sizes[index]) || 0;
        const paged = bytes > pagingThresholdBytes && (await this.#openPaged(address, database, key, bytes));
        if (paged) {
          yield [paged];
          continue;
        }
        batch.push(key);
        batchBytes += bytes;
        if (batchBytes < sizedBatchBytes) continue;
        batchBytes = 0;
        yield await this.#readBatch(address, database, batch.splice(0));
      }
      if (batch.length > 0) yield await this.#readBatch(address, database, batch);
    }
  }

  /** Prepares to read a large collection in pages. Returns undefined if the key does not hold a collection. */
  async #openPaged(address: string, database: number, key: Uint8Array, bytes: number): Promise<SourceKey | undefined> {
    const { clocks } = this.#options;
    const shiftMs = clocks.shiftOf(address) ?? 0;
    const send = async (args: RequestArguments): Promise<ServerReply> =>
      (await this.send(address, database, [args]))[0]!;
    const expiresAtMs = this.#expiryOf(await send(['PEXPIRETIME', key]), shiftMs);
    const payload = await PagedValue.open({ key, bytes, send, nowMs: () => clocks.nowMs }, shiftMs);
    return payload && { database, key, shiftMs, expiresAtMs, payload };
  }

  /** Reads each key's payload and expiry time, and follows cluster redirects. */
  async #readBatch(
    address: string,
    database: number,
    keys: readonly Uint8Array[],
    attempt: ReadAttempt = { reason: 'initial', redirections: 0 },
  ): Promise<SourceKey[]> {
    if (attempt.redirections > maxRedirections)
      throw new ConnectionLostError(`${address} and its cluster disagree about slot ownership`);
    const isExact = this.hasExactTimes(address);
    const names = ['DUMP', isExact ? 'PEXPIRETIME' : 'PTTL'];
    const needsAsking = attempt.reason === 'ask' || attempt.reason === 'recheck';
    const commands: RequestArguments[] = [];
    for (const key of keys)
      for (const name of names) {
        if (needsAsking) commands.push(['ASKING']);
        commands.push([name, key]);
      }
    const rawReplies = await this.send(address, database, commands);
    const replies = needsAsking ? rawReplies.filter((_, at) => at % 2 === 1) : rawReplies;
    const { clocks } = this.#options;
    const shiftMs = clocks.shiftOf(address) ?? 0;
    const nowMs = clocks.nowMs;
    const results: SourceKey[] = [];
    const keysByRedirect = new Map<string, Uint8Array[]>();
    for (const [at, key] of keys.entries()) {
      const payload = replies[2 * at] as SourceKey['payload'];
      const time = replies[2 * at + 1];
      const timeError = time instanceof ServerError ? time : undefined;
      const error = payload instanceof ServerError ? payload : timeError;
      // The command is disabled, or an ACL forbids it ("no permissions to run the ..."), so no key can be read.
      if (error && /unknown command|to run the/.test(error.message))
        throw rejectionError(address, names.join(' or '), error);
      // Reduce "MOVED slot host:port" to "MOVED host port", which groups the keys by server instead of by slot.
      const target = error && parseRedirection(error.message);
      const redirection = target && `${target.kind} ${target.host} ${target.port}`;
      // If a recheck is redirected, this server is not importing the slot, so the key really is missing.
      if (redirection && attempt.reason === 'recheck')
        results.push({ database, key, shiftMs, expiresAtMs: 0, payload: null });
      else if (redirection) {
        const redirectedKeys = keysByRedirect.get(redirection) ?? [];
        redirectedKeys.push(key);
        keysByRedirect.set(redirection, redirectedKeys);
      } else
        results.push({
          database,
          key,
          shiftMs,
          expiresAtMs: this.#expiryOf(time, isExact ? shiftMs : nowMs),
          // -2 means that the key no longer exists.
          payload: error ?? (time === -2 ? null : payload),
        });
    }
    if (keysByRedirect.size === 0) return results;
    return results.concat(await this.#followRedirects(address, database, keysByRedirect, attempt));
  }

  /** Reads the keys that `address` has redirected. They are grouped by "MOVED host port" or "ASK host port". */
  async #followRedirects(
    address: string,
    database: number,
    keysByRedirect: ReadonlyMap<string, readonly Uint8Array[]>,
    { reason, redirections }: ReadAttempt,
  ): Promise<SourceKey[]> {
    const results: SourceKey[] = [];
    for (const [redirection, movedKeys] of keysByRedirect) {
      const [kind, host, port] = redirection.split(' ');
      const ownerResults = await this.#readBatch(addressOf(host!, port!, address), database, movedKeys, {
        reason: kind === 'ASK' ? 'ask' : 'moved',
        redirections: redirections + 1,
      });
      // A migration may have moved keys here without the slot's owner knowing, so look for missing keys here too.
      const shouldRetryHere = kind === 'MOVED' && reason === 'initial';
      const missing: Uint8Array[] = [];
      for (const result of ownerResults) {
        if (shouldRetryHere && result.payload === null) missing.push(result.key);
        else results.push(result);
      }
      if (missing.length > 0)
        results.push(...(await this.#readBatch(address, database, missing, { reason: 'recheck', redirections })));
    }
    return results;
  }

  /**
   * Converts a reply to an expiry time on the target's clock, or to 0 if there is no expiry. `baseMs` is the clock
   * offset for a `PEXPIRETIME` reply, and the target's current time for a `PTTL` reply.
   */
  #expiryOf(time: ServerReply | undefined, baseMs: number): number {
    return Number(time) >= 0 ? shiftTime(Number(time), baseMs) : 0;
  }
}
