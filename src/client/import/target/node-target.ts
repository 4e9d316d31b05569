import { defaultLimits, nullArray, type RequestArguments, ServerError, type ServerReply } from '#protocol';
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
  textOf,
  Wire,
} from '../../redis/wire.ts';
import { directions } from '../report/direction.ts';
import type { KeyName } from '../report/report.ts';
import { Fence, fenceKey } from './fence.ts';
import { Target, type TargetPage, type TargetWrite } from './target.ts';

/**
 * The cluster that receives an import. Every node accepts all keys. Writes run in transactions that watch a temporary
 * key, the fence, so that a batch sent on a lost connection cannot take effect after its retry.
 */
export class NodeTarget extends Target {
  readonly #addresses: readonly string[];
  readonly #access: Access;
  #wire: Wire;
  #addressIndex = 0;
  #fence!: Fence;
  /** Whether the fence key may exist in the cluster. */
  #isFenced = false;
  #isReleased = false;

  /** Connects to the first available node, or rejects with a `ClientError`. `notify` receives messages for the user. */
  static async open(addresses: readonly string[], access: Access, notify: (text: string) => void): Promise<NodeTarget> {
    const failures: string[] = [];
    for (const address of addresses) {
      let wire: Wire | undefined;
      try {
        wire = await Wire.open(address, access);
        const target = new NodeTarget(addresses, access, notify, wire);
        await target.#initialize();
        return target;
      } catch (error) {
        wire?.close();
        if (!(error instanceof ConnectionLostError)) throw error;
        failures.push(error.message);
      }
    }
    throw new ClientError('unavailable', `${failures.join('; ')}; ${directions.import.addressAdvice}`);
  }

  private constructor(addresses: readonly string[], access: Access, notify: (text: string) => void, wire: Wire) {
    super(directions.import, notify);
    this.#addresses = addresses;
    this.#access = access;
    this.#wire = wire;
    this.#addressIndex = addresses.indexOf(wire.address);
  }

  get losses(): number {
    return this.#fence.losses;
  }

  override isFence({ database, key }: KeyName): boolean {
    return database === this.#fence.database && key.length === fenceKey.length && textOf(key) === fenceKey;
  }

  override async hasOnlyFence(database: number): Promise<boolean> {
    if (database !== this.#fence.database) return false;
    // Read the names instead of subtracting from a key count, because another import may remove the fence meanwhile.
    for await (const page of scanKeyPages((args) => this.#call(args, database)))
      if (page.some((key) => !this.isFence({ database, key }))) return false;
    return true;
  }

  /**
   * Applies the writes in a fenced transaction. An abandoned attempt has no effect once the next attempt has started.
   */
  async write(writes: readonly TargetWrite[]): Promise<ServerReply[]> {
    if (writes.length === 0) return [];
    const commands: RequestArguments[] = [['MULTI']];
    const replyIndexes: number[] = [];
    for (const [at, { database, args }] of writes.entries()) {
      // The fence is in the highest database that this port supports.
      if (database > this.#fence.database)
        throw new ClientError(
          'unsupported',
          `the import is incomplete: database ${database} cannot be selected on this port; set --addr to a port that supports SELECT, such as the --redis-port of a node`,
        );
      if (at > 0 && database !== writes[at - 1]!.database) commands.push(['SELECT', String(database)]);
      // The command's index in the reply to EXEC, which has no entry for MULTI.
      replyIndexes.push(commands.length - 1);
      commands.push(args);
    }
    this.#isFenced = true;
    let replies: ServerReply[];
    // EXEC returns null if the fence key has changed. Nothing was applied then, so send the transaction again.
    do replies = await this.sendPipeline(writes[0]!.database, [...commands, ['EXEC']]);
    while (replies.at(-1) === nullArray);
    const result = replies.at(-1);
    if (Array.isArray(result)) return replyIndexes.map((index) => result[index]!);
    // The cluster has rejected the whole transaction. Bisect it to find the responsible write.
    const error = replies.find((reply) => reply instanceof ServerError)!;
    if (writes.length === 1 || /^(OOM|MISCONF|NOPERM) /.test(error.message)) return writes.map(() => error);
    const half = writes.length >> 1;
    return [...(await this.write(writes.slice(0, half))), ...(await this.write(writes.slice(half)))];
  }

  /** Deletes all keys and functions. */
  async clear(): Promise<void> {
    const { database } = this.#fence;
    // FLUSHALL also deletes the fence key. Restore it in the same transaction, or that would count as data loss.
    const commands = [['FLUSHALL'], ['FUNCTION', 'FLUSH'], this.#fence.nextMarkCommand(), ['PERSIST', fenceKey]];
    for (const reply of await this.write(commands.map((args) => ({ database, args }))))
      if (reply instanceof ServerError) throw rejectionError(this.#wire.address, 'FLUSHALL', reply);
  }

  /**
   * Sends commands to a database, retrying on another node if the connection fails. Once this import has written, each
   * pipeline also checks the fence, and recreates its key if necessary.
   */
  async sendPipeline(database: number, commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    // A batch may still be pending when the import fails. It must not reconnect or recreate the fence key.
    if (this.#isReleased) throw new ClientError('aborted', 'the import has ended');
    const pipeline = [['SELECT', String(database)], ...commands];
    const [selectReply, ...replies] = await this.#withRetries((wire) =>
      this.#isFenced ? this.#fence.send(wire, pipeline) : wire.send(pipeline),
    );
    if (selectReply instanceof ServerError) throw rejectionError(this.#wire.address, `SELECT ${database}`, selectReply);
    return replies;
  }

  async sendToShards(args: RequestArguments): Promise<ServerReply[]> {
    return [await this.#call(args)];
  }

  async *pages(): AsyncGenerator<TargetPage> {
    for (const database of keyCounts(await this.info()).keys())
      for await (const page of scanKeyPages((args) => this.#call(args, database))) yield { database, page };
  }

  async info(): Promise<Info> {
    // Use DBSIZE as a read barrier, so that this node has applied all writes before it responds to INFO.
    await this.#call(['DBSIZE']);
    return parseInfo(await this.#call(['INFO']));
  }

  async size(kind: 'all' | 'permanent' = 'all'): Promise<number> {
    const fenceKeyCount = Number(await this.#call(['EXISTS', fenceKey], this.#fence.database));
    const info = await this.info();
    const keyCount = sumOf(keyCounts(info).values()) - fenceKeyCount;
    return kind === 'all' ? keyCount : keyCount - sumOf(keyCounts(info, 'expires').values());
  }

  /** Updates `losses` and the clock. Do not call it in a dry run, because it creates the fence. */
  async refresh(): Promise<void> {
    this.#isFenced = true;
    // Send two empty pipelines, because each pipeline checks the fence. If the first finds the fence key missing, the
    // second counts the loss.
    await this.sendPipeline(0, []);
    await this.sendPipeline(0, []);
    await this.#withRetries((wire) => this.updateClock(wire));
  }

  /**
   * Removes the fence, which also cancels a batch that is still in flight. Tries each node once if `shouldRetry` is
   * false.
   */
  async release(shouldRetry: boolean): Promise<void> {
    this.#isReleased = true;
    if (!this.#isFenced) return;
    const commands = [['SELECT', String(this.#fence.database)], this.#fence.unmarkCommand()];
    // The extra attempt is for the current connection, which may already be broken.
    const maxAttempts = shouldRetry ? undefined : this.#addresses.length + 1;
    await this.#withRetries((wire) => wire.send(commands), maxAttempts);
  }

  [Symbol.dispose](): void {
    this.#wire.close();
  }

  /** Sends a read. Rejects with a `ClientError` for an error reply. */
  async #call(args: RequestArguments, database = 0): Promise<ServerReply> {
    const [reply] = await this.sendPipeline(database, [args]);
    if (reply instanceof ServerError) throw rejectionError(this.#wire.address, String(args[0]), reply);
    return reply!;
  }

  /** Runs `attempt` on the current connection, and moves on to the next node whenever the connection fails. */
  #withRetries<Result>(attempt: (wire: Wire) => Promise<Result>, maxAttempts?: number): Promise<Result> {
    return this.runWithRetries(async () => {
      if (this.#wire.failure)
        this.#wire = await Wire.open(this.#addresses[++this.#addressIndex % this.#addresses.length]!, this.#access);
      return attempt(this.#wire);
    }, maxAttempts);
  }

  /** Verifies that the server is a dcache node, and reads its clock, databases and value size limit. */
  async #initialize(): Promise<void> {
    const wire = this.#wire;
    if (!parseInfo(await wire.call('INFO', 'server')).has('dcache_version'))
      throw new ClientError(
        'bad-argument',
        `${wire.address} is not a dcache node; --addr must point to the new cluster. To copy to Redis, use export`,
      );
    await this.updateClock(wire);
    this.#fence = await Fence.open(wire);
    const [, maxValueBytes] = listOf(await wire.call('CONFIG', 'GET', 'proto-max-bulk-len'));
    if (maxValueBytes) this.limits = { ...defaultLimits, maxValueBytes: Number(textOf(maxValueBytes)) };
  }
}
