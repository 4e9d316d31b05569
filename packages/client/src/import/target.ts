import { setTimeout as delay } from 'node:timers/promises';
import { defaultLimits, type Limits, type RequestArguments, ServerError, type ServerReply } from '@dcache/protocol';
import { ClientError } from '../errors.js';
import { type Access, type Info, infoOf, LostError, listOf, refusal, textOf, Wire } from './wire.js';

/** An import waits this long for a cluster that has stopped serving. */
const patienceMs = 120_000;
const retryMs = 200;

/** The cluster that receives the keys. Commands are repeated on any of its nodes, so running one twice must do no harm. */
export class Target {
  readonly #addresses: readonly string[];
  readonly #access: Access;
  readonly #tell: (text: string) => void;
  #wire: Wire;
  #attempts = 0;
  #clockOffsetMs = 0;
  limits: Limits = defaultLimits;
  /** Ends the waiting for a cluster that does not serve. */
  signal: AbortSignal | undefined;

  /** Rejects with a `ClientError` if no node serves. `tell` gets messages for the user. */
  static async open(addresses: readonly string[], access: Access, tell: (text: string) => void): Promise<Target> {
    const failures: string[] = [];
    for (const address of addresses) {
      let wire: Wire | undefined;
      try {
        wire = await Wire.open(address, access);
        const target = new Target(addresses, access, tell, wire);
        await target.#learn();
        return target;
      } catch (error) {
        wire?.close();
        if (!(error instanceof LostError)) throw error;
        failures.push(error.message);
      }
    }
    const advice = 'import speaks Redis, so --addr must be the --redis-port of a node, or its --rpc-port with --resp';
    throw new ClientError('unavailable', `${failures.join('; ')}; ${advice}`);
  }

  private constructor(addresses: readonly string[], access: Access, tell: (text: string) => void, wire: Wire) {
    this.#addresses = addresses;
    this.#access = access;
    this.#tell = tell;
    this.#wire = wire;
  }

  /** The time of the cluster. */
  get nowMs(): number {
    return Date.now() + this.#clockOffsetMs;
  }

  /** Sends a pipeline, until all of it has run. Errors are among the replies. */
  async send(commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    for (let failedAtMs: number | undefined; ; await delay(retryMs))
      try {
        if (this.#wire.failure)
          this.#wire = await Wire.open(this.#addresses[++this.#attempts % this.#addresses.length]!, this.#access);
        return await this.#wire.send(commands);
      } catch (error) {
        if (!(error instanceof LostError)) throw error;
        this.#wire.close();
        if (failedAtMs === undefined) this.#tell(`${error.message}; trying the cluster again`);
        failedAtMs ??= performance.now();
        if (this.signal?.aborted || performance.now() - failedAtMs > patienceMs)
          throw new ClientError('unknown-outcome', `${error.message}; the import is incomplete`, { cause: error });
      }
  }

  /** Sends a pipeline to one database. */
  async sendTo(database: number, commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    const [selected, ...replies] = await this.send([['SELECT', String(database)], ...commands]);
    if (selected instanceof ServerError) throw refusal(this.#wire.address, `SELECT ${database}`, selected);
    return replies;
  }

  /** Rejects with a `ClientError` for an error reply. */
  async call(args: RequestArguments, database = 0): Promise<ServerReply> {
    const [reply] = await this.sendTo(database, [args]);
    if (reply instanceof ServerError) throw refusal(this.#wire.address, String(args[0]), reply);
    return reply!;
  }

  async info(): Promise<Info> {
    // The read waits until this node has applied all writes.
    await this.call(['DBSIZE']);
    return infoOf(await this.call(['INFO']));
  }

  [Symbol.dispose](): void {
    this.#wire.close();
  }

  async #learn(): Promise<void> {
    const wire = this.#wire;
    if (!infoOf(await wire.call('INFO', 'server')).has('dcache_version'))
      throw new ClientError('bad-argument', `${wire.address} is no node of dcache; --addr names the new cluster`);
    const [seconds] = listOf(await wire.call('TIME'));
    // Rounded down, so that no key counts as expired too early.
    this.#clockOffsetMs = 1_000 * Number(textOf(seconds)) - Date.now();
    const [, maxValueBytes] = listOf(await wire.call('CONFIG', 'GET', 'proto-max-bulk-len'));
    if (maxValueBytes) this.limits = { ...defaultLimits, maxValueBytes: Number(textOf(maxValueBytes)) };
  }
}
