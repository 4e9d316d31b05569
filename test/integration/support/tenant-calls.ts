/** Generates calls of every command from `COMMAND DOCS`, with arguments that try to reach another tenant's data. */
import { SeededRandom } from '#base';

/** The words of a command, in Latin-1. */
export type Call = readonly (string | number)[];

interface Documentation {
  readonly name: string;
  readonly type: string;
  readonly group: string;
  readonly token?: string;
  readonly flags?: readonly string[];
  readonly arguments?: readonly unknown[][];
  readonly subcommands?: readonly unknown[];
}

/** The internal prefix of a database's keys, which a client could guess. */
export const rawPrefix = (database: number): string => `\xff\xfedb\xfe\xff\0${String.fromCharCode(database)}`;

export const typeNames: readonly string[] = 'string list set sorted-set hash geo hyperloglog stream'.split(' ');

/** Creates one key of each type, named after the type and `suffix`. */
export const seedKeys = (value: string, suffix = ''): Call[] => [
  ['SET', `string${suffix}`, value],
  ['RPUSH', `list${suffix}`, 'm', value],
  ['SADD', `set${suffix}`, 'm', value],
  ['ZADD', `sorted-set${suffix}`, 1, 'm', 2, value],
  ['HSET', `hash${suffix}`, 'm', value],
  ['GEOADD', `geo${suffix}`, 1, 1, 'm', 1, 1, value],
  ['PFADD', `hyperloglog${suffix}`, value],
  ['XADD', `stream${suffix}`, '1-1', 'm', value],
  ['XGROUP', 'CREATE', `stream${suffix}`, 'm', 0],
];

/** A script that selects the database in its argument, and then reads and deletes keys that only neighbors have. */
export const escapeScript =
  "redis.pcall('select', ARGV[1]); return {redis.call('get', 'string2'), redis.pcall('del', 'list2')}";

const pairsOf = (list: readonly unknown[]): [string, unknown[]][] =>
  Array.from({ length: list.length / 2 }, (_, at) => [list[2 * at] as string, list[2 * at + 1] as unknown[]]);
const documentationOf = (list: readonly unknown[]) => Object.fromEntries(pairsOf(list)) as unknown as Documentation;

/** Calls that the generator would rarely find. `digest` belongs to `escapeScript`, and `payload` is the result of a DUMP. */
function writtenCalls(digest: string, payload: string): Record<string, readonly Call[]> {
  const other = rawPrefix(5);
  const scriptCalls = (script: string): Call[] => [5, 2, 0].map((database) => [script, 0, database]);
  return {
    eval: scriptCalls(escapeScript),
    eval_ro: scriptCalls(escapeScript),
    evalsha: scriptCalls(digest),
    evalsha_ro: scriptCalls(digest),
    fcall: [['relay', 0, 'get', 'string2']],
    restore: [
      ['string2', 0, payload],
      [`${other}string`, 0, payload, 'REPLACE'],
    ],
    xsetid: [['stream', '5-5']],
    'xgroup|create': [['stream2', 'g', 0, 'MKSTREAM']],
    hexpireat: [['hash', 4e9, 'FIELDS', 1, 'm']],
    zcount: [['sorted-set', 0, 5]],
    zrangebylex: [['sorted-set', '-', '+']],
    select: [[5], [3], [0]],
    move: [
      ['string', 5],
      ['string', 2],
    ],
    copy: [
      ['string', 'new', 'DB', 5],
      ['string', 'string', 'DB', 1, 'DB', 6, 'REPLACE'],
    ],
    sort: [
      ['list', 'BY', 'nosort', 'GET', `${other}string2*`],
      ['list', 'ALPHA', 'STORE', `${other}list`, 'STORE', 'list2'],
      ['list', 'BY', 'nosort', 'GET', 'key-*'],
    ],
    georadius: [['geo', 1, 1, 9, 'km', 'STORE', `${other}geo`, 'STOREDIST', 'geo2']],
    info: [['everything']],
    keys: [['*']],
    'pubsub|channels': [[]],
    'client|list': [[]],
    'client|tracking': [['ON', 'BCAST']],
    'config|set': [
      ['notify-keyspace-events', ''],
      ['maxmemory', '1mb'],
    ],
    'script|debug': [['SYNC']],
  };
}

/** The neighbors have databases 0, 5 and 6. Only they have the keys whose names end in 2. */
export class TenantCalls {
  readonly #random: SeededRandom;
  /** How often a repeatable argument occurs in the current call. */
  #repeats = 1;
  /** Whether the current call is an ordinary one, without options or foreign names. */
  #isPlain = false;
  #group = '';

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  /** Returns the calls of each command and subcommand in a reply to `COMMAND DOCS`. */
  forAll(docs: readonly unknown[], variantCount: number, digest: string, payload: string): Map<string, Call[]> {
    const written = writtenCalls(digest, payload);
    const calls = new Map<string, Call[]>();
    for (const [commandName, fields] of pairsOf(docs)) {
      const { group, subcommands } = documentationOf(fields);
      this.#group = group;
      for (const [name, ownFields] of subcommands ? pairsOf(subcommands) : [[commandName, fields] as const]) {
        const { arguments: parameters = [] } = documentationOf(ownFields);
        const generated = Array.from({ length: parameters.length > 0 ? variantCount : 1 }, (_, at) => {
          this.#repeats = 1 + (at % 2);
          this.#isPlain = at === 0;
          return this.#words(parameters);
        });
        calls.set(
          name,
          [...generated, ...(written[name] ?? [])].map((args) => [...name.split('|'), ...args]),
        );
      }
    }
    return calls;
  }

  /** Repeats, drops or inserts words, to find calls in which a command and its list of keys disagree. */
  damage(call: Call): Call {
    const at = 1 + this.#random.below(call.length);
    const other = rawPrefix(5);
    return this.#pick([
      [...call, call.at(-2) ?? call[0]!, `${other}string2`],
      call.toSpliced(at, 1),
      call.toSpliced(at, 0, this.#pick(['STORE', 'STREAMS', 'DB', 'GET', `${other}list2`, 'set2'])),
    ]);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }

  #words(parameters: readonly unknown[][]): Call {
    return parameters.map(documentationOf).flatMap((parameter) => {
      const { flags = [], token } = parameter;
      if (flags.includes('optional') && (this.#isPlain || this.#pick([true, false]))) return [];
      const length = flags.includes('multiple') ? this.#repeats : 1;
      return Array.from({ length }, () => [...(token ? [token] : []), ...this.#wordsAfterToken(parameter)]).flat();
    });
  }

  #wordsAfterToken(parameter: Documentation): Call {
    const { type, token, arguments: parts = [] } = parameter;
    if (type === 'pure-token') return [];
    if (type === 'oneof') return this.#words([this.#pick(parts)]);
    if (type === 'block') return this.#words(parts);
    if (type === 'key') return [this.#key()];
    return [token === 'BLOCK' ? 1 : this.#value(parameter.name)];
  }

  #key(): string {
    const group = this.#group === 'bitmap' ? 'string' : this.#group;
    const own = typeNames.includes(group) ? group : this.#pick(typeNames);
    if (this.#isPlain) return own;
    const prefix = this.#pick(['', '', rawPrefix(5), rawPrefix(6)]);
    return prefix + this.#pick([own, own, `${own}2`, `${own}2`, `${this.#pick(typeNames)}2`, 'new']);
  }

  #value(name: string): string | number {
    const other = rawPrefix(5);
    if (/^(db|destination-db|index\d?)$/.test(name)) return this.#isPlain ? 1 : this.#pick([0, 1, 2, 3, 5, 6, 16, -1]);
    if (/channel/.test(name) && this.#isPlain) return 'news';
    if (/channel/.test(name)) return this.#pick(['news', `${other}news`, '__keyevent@0__:set', '+switch-master']);
    if (/pattern/.test(name)) return this.#pick(['*', `${other}*`, 'string2*', `${other}hash2*->m`, '[^a]*']);
    if (name === 'timeout') return this.#group === 'server' ? 1 : 0.001;
    if (name === 'script') return "return redis.call('keys', '*')";
    if (/^(id|last-id)$/.test(name) && this.#group === 'stream') return this.#pick(['0', '1-1']);
    if (/^(min|max)$/.test(name)) return this.#pick([0, 5, '-', '+']);
    if (name === 'encoding') return 'u8';
    if (name === 'cursor') return 0;
    if (/seconds/.test(name)) return /unix/.test(name) ? 4e12 : 1e6;
    if (/^(member\d?|field|element|pivot|group|consumer)$/.test(name)) return 'm';
    if (!name.startsWith('num')) return 1;
    return this.#isPlain || this.#random.below(5) > 0 ? this.#repeats : this.#pick([1, 2, 0, '02', '+2']);
  }
}
