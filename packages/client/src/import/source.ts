import { formatAddress } from '@dcache/base';
import { type KeyHead, type RequestArguments, ServerError, type ServerReply } from '@dcache/protocol';
import { splitAddress } from '../address.js';
import { ClientError } from '../errors.js';
import {
  type Access,
  type Info,
  infoOf,
  keyCounts,
  LostError,
  listOf,
  pagesOf,
  refusal,
  textOf,
  Wire,
} from './wire.js';

/** A key as the source has it now. `payload` is null if it is missing. */
export interface SourceKey extends KeyHead {
  readonly payload: Uint8Array | ServerError | null;
}

/** One request reads so many keys that its reply has about this size. */
const replyBytes = 4 * 1_048_576;
const maxRequestKeys = 1_000;
const maxRedirections = 5;

/** The connections to a Redis or Valkey, or to all primaries of a cluster. Methods reject with a `LostError` if one fails. */
export class Source {
  readonly #access: Access;
  readonly #signal: AbortSignal;
  readonly #wires = new Map<string, Wire>();
  readonly #selected = new Map<Wire, number>();
  #requestKeys = 8;
  #isCluster = false;
  /** The addresses of the servers that have the keys. */
  primaries: readonly string[] = [];
  /** The `INFO` of the first server. */
  info: Info = new Map();
  /** Before Redis 7.0, an expiry time is known only from the remaining time. */
  hasExactTimes = false;

  /** Uses the first of `seeds` that responds. `signal` ends attempts to connect. */
  static async open(seeds: readonly string[], access: Access, signal: AbortSignal): Promise<Source> {
    for (const [at, seed] of seeds.entries()) {
      const source = new Source(access, signal);
      try {
        await source.#learn(seed);
        return source;
      } catch (error) {
        source[Symbol.dispose]();
        if (!(error instanceof LostError) || at === seeds.length - 1) throw error;
      }
    }
    throw new RangeError('no address');
  }

  private constructor(access: Access, signal: AbortSignal) {
    this.#access = access;
    this.#signal = signal;
  }

  /** Opens another connection, which the caller closes. */
  connect(address: string): Promise<Wire> {
    return Wire.open(address, this.#access, this.#signal);
  }

  async wire(address: string): Promise<Wire> {
    if (!this.#wires.has(address)) this.#wires.set(address, await this.connect(address));
    return this.#wires.get(address)!;
  }

  async keyCounts(address: string): Promise<Map<number, number>> {
    return keyCounts(infoOf(await (await this.wire(address)).call('INFO', 'keyspace')));
  }

  /** Rejects with a `LostError` if the cluster has other primaries now. */
  async checkPrimaries(): Promise<void> {
    const now = await this.#primariesOf(this.primaries[0]!);
    if (now.join() !== this.primaries.join()) throw new LostError('the source has other primaries now');
  }

  pages(address: string, database: number): AsyncGenerator<readonly Uint8Array[]> {
    return pagesOf(async (args) => {
      const [reply] = await this.#send(address, database, [args]);
      if (reply instanceof ServerError) throw refusal(address, 'SCAN', reply);
      return reply!;
    });
  }

  /** Reads keys, in portions of bounded size. They need not be on this server. */
  async *read(address: string, database: number, keys: readonly Uint8Array[]): AsyncGenerator<SourceKey[]> {
    for (let at = 0; at < keys.length; ) {
      const some = keys.slice(at, at + this.#requestKeys);
      at += some.length;
      const found = await this.#read(address, database, some, false, 0);
      const bytes = found.reduce((sum, { payload }) => sum + (payload instanceof Uint8Array ? payload.length : 0), 1);
      const fitting = Math.ceil((replyBytes * some.length) / bytes);
      this.#requestKeys = Math.min(fitting, 2 * this.#requestKeys, maxRequestKeys);
      yield found;
    }
  }

  /** The code of the libraries of functions by their names, or the refusal. */
  async libraries(): Promise<Map<string, Uint8Array> | ServerError> {
    const [reply] = await this.#send(this.primaries[0]!, 0, [['FUNCTION', 'LIST', 'WITHCODE']]);
    if (reply instanceof ServerError)
      return Number.parseInt(this.info.get('redis_version')!, 10) < 7 ? new Map() : reply;
    const field = (row: readonly ServerReply[], name: string): ServerReply =>
      row[row.findIndex((one, at) => at % 2 === 0 && textOf(one) === name) + 1]!;
    const rows = listOf(reply).map(listOf);
    return new Map(rows.map((row) => [textOf(field(row, 'library_name')), field(row, 'library_code') as Uint8Array]));
  }

  /** The names of the indexes of the module for search. They are no keys. */
  async indexes(): Promise<string[]> {
    const [reply] = await this.#send(this.primaries[0]!, 0, [['FT._LIST']]);
    return listOf(reply).map(textOf);
  }

  [Symbol.dispose](): void {
    for (const wire of this.#wires.values()) wire.close();
  }

  async #learn(seed: string): Promise<void> {
    const wire = await this.wire(seed);
    this.info = infoOf(await wire.call('INFO'));
    if ((this.info.get('redis_mode') ?? this.info.get('server_mode')) === 'sentinel')
      throw new ClientError('bad-argument', `${seed} is a Sentinel; give the address of its primary`);
    this.#isCluster = this.info.get('cluster_enabled') === '1' && !this.info.has('dcache_version');
    this.primaries = await this.#primariesOf(seed);
    const [time] = await wire.send([['PEXPIRETIME', 'dcache-import']]);
    this.hasExactTimes = !(time instanceof ServerError) || /^(MOVED|ASK) /.test(time.message);
  }

  async #primariesOf(address: string): Promise<string[]> {
    if (!this.#isCluster) return [address];
    const ranges = listOf(await (await this.wire(address)).call('CLUSTER', 'SLOTS')).map(listOf);
    if (ranges.length === 0) throw new LostError(`${address} knows no slots of its cluster`);
    const places = ranges.map((range) => listOf(range[2]));
    return [...new Set(places.map(([host, port]) => addressOf(textOf(host ?? ''), textOf(port), address)))].sort();
  }

  async #send(address: string, database: number, commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    const wire = await this.wire(address);
    if ((this.#selected.get(wire) ?? 0) !== database) await wire.call('SELECT', String(database));
    this.#selected.set(wire, database);
    return wire.send(commands);
  }

  async #read(
    address: string,
    database: number,
    keys: readonly Uint8Array[],
    isAsking: boolean,
    redirections: number,
  ): Promise<SourceKey[]> {
    if (redirections > maxRedirections) throw new LostError(`${address} and its cluster disagree about their slots`);
    const names = ['DUMP', this.hasExactTimes ? 'PEXPIRETIME' : 'PTTL'];
    const commands = keys.flatMap((key) =>
      names.flatMap((name) => (isAsking ? [['ASKING'], [name, key]] : [[name, key]])),
    );
    const all = await this.#send(address, database, commands);
    const replies = isAsking ? all.filter((_, at) => at % 2 === 1) : all;
    const found: SourceKey[] = [];
    const elsewhere = new Map<string, Uint8Array[]>();
    for (const [at, key] of keys.entries()) {
      const payload = replies[2 * at] as SourceKey['payload'];
      const time = replies[2 * at + 1];
      const error = payload instanceof ServerError ? payload : time instanceof ServerError ? time : undefined;
      if (error && /unknown command|to run the/.test(error.message)) throw refusal(address, names.join(' or '), error);
      const place = error && /^(MOVED|ASK) \d+ (.*):(\d+)$/.exec(error.message)?.slice(1).join(' ');
      if (place) elsewhere.get(place)?.push(key) ?? elsewhere.set(place, [key]);
      else
        found.push({
          database,
          key,
          expiresAtMs: this.#expiryOf(time),
          payload: error ?? (time === -2 ? null : payload),
        });
    }
    for (const [place, moved] of elsewhere) {
      const [kind, host, port] = place.split(' ');
      found.push(
        ...(await this.#read(addressOf(host!, port!, address), database, moved, kind === 'ASK', redirections + 1)),
      );
    }
    return found;
  }

  #expiryOf(time: ServerReply | undefined): number {
    if (!(Number(time) >= 0)) return 0;
    return Math.min(Number(time) + (this.hasExactTimes ? 0 : Date.now()), Number.MAX_SAFE_INTEGER);
  }
}

/** A server that names no host means its own. */
function addressOf(host: string, port: string, from: string): string {
  return formatAddress(host === '' || host === '?' ? splitAddress(from).host : host, Number(port));
}
