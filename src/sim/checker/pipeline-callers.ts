import type { Random } from '#base';
import { encodeRespReply, RespError, type RespReply } from '#protocol';
import { ReplyReader, toReply } from '#server/simulation';
import { faultOfOrder, type OrderedRequest } from './pipeline-order.ts';

type Words = readonly string[];

export interface CallersOptions {
  /** The prefix of the keys. */
  readonly name: string;
  readonly random: Random;
  readonly now: () => number;
  /** See `faultOfOrder`. In the unit of `now`. */
  readonly travelTime: number;
  /** Returns a write that a leader may have to hold back, for example because a near cache has its key. */
  readonly slowWrite: () => Words;
}

/** One or more commands. The reply to the last one is the result. */
interface Call extends OrderedRequest {
  readonly commands: readonly Words[];
  /** Turns the result of a read into `found`. */
  readonly find: ((reply: RespReply) => Found) | undefined;
  reply: RespReply;
}

type Found = [key: string, numbers: number[]][];
type Plan = Pick<Call, 'commands'> & Partial<Pick<Call, 'places' | 'find'>>;

const script = "return redis.call('RPUSH', KEYS[1], ARGV[1])";
/** The errors of a cluster that is not available, except `UNKNOWN`. A refused command makes its transaction fail. */
const refusals = /^(CLUSTERDOWN|BUSY|LOADING|MISCONF|EXECABORT) /;

/** The client's side of a connection, without its socket. */
export class Line {
  readonly #reader = new ReplyReader();
  /** For each command without a reply, the call that it ends. */
  readonly #waiting: (Call | undefined)[] = [];
  readonly #now: () => number;

  constructor(now: () => number) {
    this.#now = now;
  }

  get isAnswered(): boolean {
    return this.#waiting.length === 0;
  }

  /** Returns the bytes, which must be sent at once. */
  send(calls: readonly Call[]): Buffer {
    const sentAt = this.#now();
    for (const call of calls) {
      call.sentAt = sentAt;
      this.#waiting.push(...call.commands.slice(1).map(() => undefined), call);
    }
    return Buffer.concat(
      calls.flatMap(({ commands }) => commands.map((words) => encodeRespReply(words.map(bytesOf), 2))),
    );
  }

  receive(chunk: Uint8Array): void {
    this.#reader.push(Buffer.from(chunk));
    for (let next = this.#reader.next(); next !== undefined; next = this.#reader.next()) {
      const call = this.#waiting.shift();
      if (!call) continue;
      const reply = toReply(next);
      // A read in a transaction can fail alone.
      const isError = (one: RespReply): boolean => one instanceof RespError;
      call.reply = (call.find && Array.isArray(reply) && reply.find(isError)) || reply;
      call.answeredAt = this.#now();
      if (!(call.reply instanceof RespError)) call.outcome = 'done';
      else if (!call.reply.message.startsWith('UNKNOWN ')) call.outcome = 'refused';
      if (call.outcome === 'done') call.found = new Map(call.find?.(reply));
    }
  }
}

/**
 * Callers that share one connection, as with ioredis: their commands follow each other without waiting for replies. Other clients
 * write and read the same keys. The simulation and the chaos run provide the connections and choose the moments.
 */
export class Callers {
  /** The shared connection. */
  readonly line: Line;
  readonly #options: CallersOptions;
  readonly #calls: Call[] = [];
  /** The number of the last call that can write. */
  readonly #count: number;
  readonly #list: string;
  readonly #stream: string;
  /** The shares of reads, and of commands that are no part of a run, in percent. */
  readonly #readShare: number;
  readonly #taskShare: number;
  /** The number of calls before `stop`. */
  #stoppedAt = Number.POSITIVE_INFINITY;

  constructor(options: CallersOptions) {
    const { name, random, now } = options;
    this.#options = options;
    this.line = new Line(now);
    this.#count = 6 + random.below(25);
    this.#list = `${name}:list`;
    this.#stream = `${name}:stream`;
    this.#readShare = [0, 25, 50][random.below(3)]!;
    this.#taskShare = [0, 10, 30][random.below(3)]!;
  }

  /** Whether there is more to send. */
  get hasMore(): boolean {
    return this.#calls.length < this.#count && this.#stoppedAt === Number.POSITIVE_INFINITY;
  }

  /** Whether a write can still be applied although it has failed, or has no reply. */
  get hasUnknown(): boolean {
    return this.#calls.some(({ places, outcome }) => places.length > 0 && outcome === 'unknown');
  }

  /** Whether a read has succeeded that has begun after `stop`. */
  get hasLastRead(): boolean {
    return this.#calls.slice(this.#stoppedAt).some(({ outcome }) => outcome === 'done');
  }

  /** All keys that the calls can write. */
  get keys(): Words {
    return [this.#list, this.#stream, ...this.#counters()];
  }

  /** Returns the next commands of the shared connection: mostly one call, and sometimes all that are left. */
  next(): Buffer {
    const { random } = this.#options;
    const calls: Call[] = [];
    const size = random.below(30) === 0 ? this.#count : [1, 1, 1, 1, 2, 3][random.below(6)]!;
    while (this.hasMore && calls.length < size) calls.push(this.#add(true, this.#draw()));
    return this.line.send(calls);
  }

  /** Returns the commands of another client on `line`, which reads all keys at one moment. While `hasMore`, it may write instead. */
  aside(line: Line): Buffer {
    const isWrite = this.hasMore && this.#options.random.below(2) === 0;
    return line.send([this.#add(false, isWrite ? this.#write() : this.#readAll())]);
  }

  /** From now on, other clients only read. */
  stop(): void {
    this.#stoppedAt = Math.min(this.#stoppedAt, this.#calls.length);
  }

  /** Returns the first fault, with all calls. */
  judge(): string | undefined {
    const odd = this.#calls.find(
      ({ reply, outcome }) => outcome === 'refused' && !refusals.test((reply as RespError).message),
    );
    const fault = odd
      ? `call ${odd.number} has an unexpected error`
      : (faultOfOrder(this.#calls, this.#options.travelTime) ?? this.#faultOfLengths());
    return fault && [`${this.#options.name}: ${fault}`, ...this.#calls.map(describe)].join('\n');
  }

  /** The reply to a push is the place of its item. */
  #faultOfLengths(): string | undefined {
    for (const { number, places, reply } of this.#calls) {
      const length = Array.isArray(reply) ? reply[0] : reply;
      if (places[0] !== this.#list || typeof length !== 'number') continue;
      for (const { found } of this.#calls) {
        const at = found.get(this.#list)?.indexOf(number) ?? -1;
        if (at !== -1 && at + 1 !== length) return `write ${number} has the reply ${length}, but is item ${at + 1}`;
      }
    }
    return undefined;
  }

  #add(isOwn: boolean, { commands, places = [], find }: Plan): Call {
    const open = { sentAt: 0, answeredAt: Number.POSITIVE_INFINITY, outcome: 'unknown', reply: undefined } as const;
    const call: Call = { ...open, number: this.#calls.length + 1, isOwn, commands, places, find, found: new Map() };
    this.#calls.push(call);
    return call;
  }

  #draw(): Plan {
    const { random } = this.#options;
    if (random.below(100) < this.#readShare) return this.#read();
    return random.below(100) < this.#taskShare ? this.#task() : this.#write();
  }

  /** The number of the next call, and its own key. */
  get #own(): [number: string, key: string] {
    const number = this.#calls.length + 1;
    return [String(number), this.#counters()[number - 1]!];
  }

  #counters(): string[] {
    return Array.from({ length: this.#count }, (_, at) => `${this.#options.name}:${at + 1}`);
  }

  #write(): Plan {
    const { random, slowWrite } = this.#options;
    const [number, key] = this.#own;
    const push = ['RPUSH', this.#list, number];
    const kind = random.below(10);
    if (kind < 4) return { commands: [push], places: [this.#list] };
    if (kind < 6) return { commands: [['INCR', key]], places: [key] };
    if (kind < 8) return { commands: [['SET', key, '1']], places: [key] };
    if (kind < 9) return { commands: together(push, ['INCR', key]), places: [this.#list, key] };
    return { commands: together(push, slowWrite()), places: [this.#list] };
  }

  #task(): Plan {
    const [number, key] = this.#own;
    const plans: Plan[] = [
      { commands: [['EVAL', script, '1', this.#list, number]], places: [this.#list] },
      { commands: [['XADD', this.#stream, '*', 'n', number]], places: [this.#stream] },
      { commands: [['INCRBYFLOAT', key, '1']], places: [key] },
      { commands: [['PING']] },
    ];
    return plans[this.#options.random.below(plans.length)]!;
  }

  #read(): Plan {
    const { random } = this.#options;
    const kind = random.below(7);
    if (kind < 2) return this.#readList();
    if (kind < 4) return this.#readCounters();
    if (kind < 5) return this.#readAll();
    // One of the last writes, or of the next.
    const number = Math.max(1, Math.min(this.#count, this.#calls.length + 2 - random.below(5)));
    const key = this.#counters()[number - 1]!;
    return { commands: [['GET', key]], find: (reply) => [[key, repeated(number, reply)]] };
  }

  #readList(): Plan {
    const find = (reply: RespReply): Found => [[this.#list, itemsOf(reply).map(numberOf)]];
    return { commands: [['LRANGE', this.#list, '0', '-1']], find };
  }

  #readCounters(): Plan {
    const keys = this.#counters();
    const find = (reply: RespReply): Found => itemsOf(reply).map((value, at) => [keys[at]!, repeated(at + 1, value)]);
    return { commands: [['MGET', ...keys]], find };
  }

  #readAll(): Plan {
    const numberIn = (entry: RespReply): number => numberOf(itemsOf(itemsOf(entry)[1])[1]);
    const stream: Plan = {
      commands: [['XRANGE', this.#stream, '-', '+']],
      find: (reply) => [[this.#stream, itemsOf(reply).map(numberIn)]],
    };
    const parts = [this.#readList(), this.#readCounters(), stream];
    return {
      commands: together(...parts.flatMap(({ commands }) => commands)),
      find: (replies) => itemsOf(replies).flatMap((reply, at) => parts[at]!.find!(reply)),
    };
  }
}

const together = (...commands: Words[]): Words[] => [['MULTI'], ...commands, ['EXEC']];
const bytesOf = (word: string): Uint8Array => Buffer.from(word);
const itemsOf = (reply: RespReply): readonly RespReply[] => reply as readonly RespReply[];
const numberOf = (reply: RespReply): number => (reply instanceof Uint8Array ? Number(String(Buffer.from(reply))) : 0);
/** The value of a counter says how often its write was applied. */
const repeated = (number: number, reply: RespReply): number[] => Array(numberOf(reply)).fill(number);

function describe({ number, isOwn, commands, sentAt, answeredAt, outcome, reply, found }: Call): string {
  const names = commands.map(([name]) => name).join(' ');
  const seen = found.size > 0 ? `finds ${[...found.values()].flat().join(' ') || 'nothing'}` : outcome;
  const times = `${sentAt.toFixed(3)} to ${answeredAt.toFixed(3)}`;
  return `  ${number} ${isOwn ? 'shared' : 'other'}, ${times}, ${names}: ${reply instanceof RespError ? reply.message : seen}`;
}
