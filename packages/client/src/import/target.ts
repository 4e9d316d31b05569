import { setTimeout as delay } from 'node:timers/promises';
import {
  defaultLimits,
  type Limits,
  maxLimits,
  nullArray,
  type RequestArguments,
  ServerError,
  type ServerReply,
} from '@dcache/protocol';
import { ClientError } from '../errors.js';
import { type ClockReading, readClock } from './clocks.js';
import type { Direction } from './direction.js';
import { Fence, fenceKey } from './fence.js';
import type { KeyName } from './report.js';
import { type Access, type Info, infoOf, keyCounts, LostError, listOf, refusal, sumOf, textOf, Wire } from './wire.js';

/** An import waits this long for a cluster that has stopped serving. */
const patienceMs = 120_000;
const retryMs = 200;

export interface TargetWrite {
  readonly database: number;
  readonly args: RequestArguments;
}

/** The cluster, or the Redis of an export, that receives the keys. Commands are repeated on any of its nodes, so running one twice must do no harm. */
export class Target {
  readonly direction: Direction;
  readonly #addresses: readonly string[];
  readonly #access: Access;
  readonly #tell: (text: string) => void;
  #wire: Wire;
  #attempts = 0;
  #fence!: Fence;
  /** Whether the cluster may have the key of the fence. */
  #isFenced = false;
  #isReleased = false;
  #clock!: ClockReading;
  /** Pipelines run one after the other. */
  #turn: Promise<unknown> = Promise.resolve();
  limits: Limits = defaultLimits;
  /** Whether it allows `RESTORE`. */
  canRestore = true;
  /** Ends the waiting for a cluster that does not serve. */
  signal: AbortSignal | undefined;

  /** Rejects with a `ClientError` if no node serves. `tell` gets messages for the user. */
  static async open(
    direction: Direction,
    addresses: readonly string[],
    access: Access,
    tell: (text: string) => void,
  ): Promise<Target> {
    const failures: string[] = [];
    for (const address of addresses) {
      let wire: Wire | undefined;
      try {
        wire = await Wire.open(address, access);
        const target = new Target(direction, addresses, access, tell, wire);
        await target.#learn();
        return target;
      } catch (error) {
        wire?.close();
        if (!(error instanceof LostError)) throw error;
        failures.push(error.message);
      }
    }
    throw new ClientError('unavailable', `${failures.join('; ')}; ${direction.addressAdvice}`);
  }

  private constructor(
    direction: Direction,
    addresses: readonly string[],
    access: Access,
    tell: (text: string) => void,
    wire: Wire,
  ) {
    this.direction = direction;
    this.#addresses = addresses;
    this.#access = access;
    this.#tell = tell;
    this.#wire = wire;
    this.#attempts = addresses.indexOf(wire.address);
  }

  /** The clock of the cluster. */
  get clock(): ClockReading {
    return this.#clock;
  }

  /** The time of the cluster. It is never ahead, so that no key counts as expired too early. */
  get nowMs(): number {
    return Math.floor(performance.now() + this.#clock.offsetMs);
  }

  /** How often the cluster was found without the data that it had acknowledged. */
  get losses(): number {
    return this.#fence.losses;
  }

  /** Whether this is the key of the fence. */
  isFence({ database, key }: KeyName): boolean {
    return database === this.#fence.database && key.length === fenceKey.length && textOf(key) === fenceKey;
  }

  /** Applies writes, and returns their replies. An attempt that is given up has no effect after the next one has begun. */
  async write(writes: readonly TargetWrite[]): Promise<ServerReply[]> {
    if (writes.length === 0) return [];
    const commands: RequestArguments[] = [['MULTI']];
    const places = writes.map(({ database, args }, at) => {
      if (database > this.#fence.database)
        throw new ClientError(
          'unsupported',
          `the ${this.direction.verb} is incomplete: ${this.direction.verb === 'import' ? '--addr' : 'the target'} must be a port with the database ${database}`,
        );
      if (at > 0 && database !== writes[at - 1]!.database) commands.push(['SELECT', String(database)]);
      return commands.push(args) - 2;
    });
    this.#isFenced = true;
    let replies: ServerReply[];
    do replies = await this.read(writes[0]!.database, [...commands, ['EXEC']]);
    while (replies.at(-1) === nullArray);
    const result = replies.at(-1);
    if (Array.isArray(result)) return places.map((place) => result[place]!);
    // The cluster has refused the whole transaction. Halving it finds the write that is the cause.
    const error = replies.find((reply) => reply instanceof ServerError)!;
    if (writes.length === 1 || /^(OOM|MISCONF|NOPERM) /.test(error.message)) return writes.map(() => error);
    const half = writes.length >> 1;
    return [...(await this.write(writes.slice(0, half))), ...(await this.write(writes.slice(half)))];
  }

  /** Deletes all keys and functions. */
  async clear(): Promise<void> {
    const { database } = this.#fence;
    // Some managed services have no functions.
    const [libraries] = await this.read(0, [['FUNCTION', 'LIST']]);
    const commands = [
      ['FLUSHALL'],
      ...(libraries instanceof ServerError ? [] : [['FUNCTION', 'FLUSH']]),
      this.#fence.mark(),
      ['PERSIST', fenceKey],
    ];
    for (const reply of await this.write(commands.map((args) => ({ database, args }))))
      if (reply instanceof ServerError) throw refusal(this.#wire.address, 'FLUSHALL', reply);
  }

  /** Sends a pipeline to one database. Errors are among the replies. */
  async read(database: number, commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    // A batch can still be under way when an error ends the import. It must not create the fence or a connection again.
    if (this.#isReleased) throw new ClientError('aborted', `the ${this.direction.verb} has ended`);
    const all = [['SELECT', String(database)], ...commands];
    const [selected, ...replies] = await this.#repeat((wire) =>
      this.#isFenced ? this.#fence.send(wire, all) : wire.send(all),
    );
    if (selected instanceof ServerError) throw refusal(this.#wire.address, `SELECT ${database}`, selected);
    return replies;
  }

  /** Sends a read. Rejects with a `ClientError` for an error reply. */
  async call(args: RequestArguments, database = 0): Promise<ServerReply> {
    const [reply] = await this.read(database, [args]);
    if (reply instanceof ServerError) throw refusal(this.#wire.address, String(args[0]), reply);
    return reply!;
  }

  async info(): Promise<Info> {
    // The read waits until this node has applied all writes.
    await this.call(['DBSIZE']);
    return infoOf(await this.call(['INFO']));
  }

  /** The number of keys in all databases, or of those without a TTL. */
  async size(kind: 'all' | 'lasting' = 'all'): Promise<number> {
    const fences = Number(await this.call(['EXISTS', fenceKey], this.#fence.database));
    const info = await this.info();
    return sumOf(keyCounts(info).values()) - fences - (kind === 'all' ? 0 : sumOf(keyCounts(info, 'expires').values()));
  }

  /** Brings `losses` and the clock up to date. It creates the fence, so it is not for a dry run. */
  async check(): Promise<void> {
    this.#isFenced = true;
    // The first one finds that the key has changed, and the second one finds out why.
    for (let left = 2; left > 0; left--) await this.read(0, []);
    this.#clock = (await this.#repeat(readClock)) ?? this.#clock;
  }

  /** Removes the fence, which also cancels a batch that is still on its way. It asks each node once if `isPatient` is false. */
  async release(isPatient: boolean): Promise<void> {
    this.#isReleased = true;
    if (!this.#isFenced) return;
    const commands = [['SELECT', String(this.#fence.database)], this.#fence.unmark()];
    await this.#repeat((wire) => wire.send(commands), isPatient ? undefined : this.#addresses.length + 1);
  }

  [Symbol.dispose](): void {
    this.#wire.close();
  }

  /** Runs `attempt` until a node has answered it. */
  #repeat<Result>(attempt: (wire: Wire) => Promise<Result>, maxAttempts?: number): Promise<Result> {
    const result = this.#turn.then(async () => {
      for (let count = 1, failedAtMs: number | undefined; ; count++, await delay(retryMs))
        try {
          if (this.#wire.failure)
            this.#wire = await Wire.open(this.#addresses[++this.#attempts % this.#addresses.length]!, this.#access);
          return await attempt(this.#wire);
        } catch (error) {
          if (!(error instanceof LostError)) throw error;
          this.#wire.close();
          if (failedAtMs === undefined) this.#tell(`${error.message}; trying ${this.direction.target} again`);
          failedAtMs ??= performance.now();
          if (maxAttempts ? count >= maxAttempts : this.signal?.aborted || performance.now() - failedAtMs > patienceMs)
            throw new ClientError('unknown-outcome', `${error.message}; the ${this.direction.verb} is incomplete`, {
              cause: error,
            });
        }
    });
    this.#turn = result.catch(() => {});
    return result;
  }

  async #learn(): Promise<void> {
    const wire = this.#wire;
    const isExport = this.direction.verb === 'export';
    if (isExport) checkExportTarget(wire.address, infoOf(await wire.call('INFO')));
    else if (!infoOf(await wire.call('INFO', 'server')).has('dcache_version'))
      throw new ClientError(
        'bad-argument',
        `${wire.address} is no node of dcache; --addr names the new cluster, and export copies to Redis`,
      );
    this.#clock = (await readClock(wire)) ?? { offsetMs: Date.now() - performance.now(), errorMs: 0 };
    this.#fence = await Fence.open(wire);
    if (isExport) {
      // Managed services hide CONFIG. A value that they refuse is listed in the report.
      this.limits = { ...maxLimits, maxValueBytes: Number.MAX_SAFE_INTEGER };
      const [restored] = await wire.send([['RESTORE', fenceKey, '0', 'no payload', 'REPLACE']]);
      this.canRestore = restored instanceof ServerError && restored.message.includes('DUMP payload');
      return;
    }
    const [, maxValueBytes] = listOf(await wire.call('CONFIG', 'GET', 'proto-max-bulk-len'));
    if (maxValueBytes) this.limits = { ...defaultLimits, maxValueBytes: Number(textOf(maxValueBytes)) };
  }
}

/** Throws a `ClientError` unless this kind of server can receive an export. */
function checkExportTarget(address: string, info: Info): void {
  const mode = info.get('redis_mode') ?? info.get('server_mode');
  const version = info.get('redis_version') ?? '';
  const refuse = (fault: string): never => {
    throw new ClientError('bad-argument', `${address} ${fault}; nothing was written`);
  };
  if (info.has('dcache_version'))
    refuse('is a node of dcache, and might be the source; import copies between clusters');
  if (mode === 'sentinel' || info.get('role') === 'slave') refuse('is a Sentinel or a replica; give its primary');
  if (mode === 'cluster') refuse('is in cluster mode; export needs a target with cluster mode disabled');
  if (Number.parseInt(version, 10) < 7) refuse(`runs Redis ${version}; export needs Redis 7.0 or later, or Valkey`);
}
