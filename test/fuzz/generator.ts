import type { Random } from '#base';
import { type Argument, definitions, parseSyntax, type RespCommand } from '#server/simulation';
import { kindOf, type Place } from './kinds.ts';
import { isNewer, withoutNewerOptions } from './newer.ts';
import { damagedPayload, payloads } from './payloads.ts';
import { type Kind, longShapes, values } from './values.ts';
import { type Draft, longWord, type Part, repeated, type Size, sizeWord, type Words, wordsOf } from './words.ts';

export interface GeneratorOptions {
  /** The commands to choose from. Default `dataCommands`. */
  readonly commands?: readonly RespCommand[];
  /** The probability of a boundary value for each argument. With 0, commands also keep to their syntax. Default 0. */
  readonly boundary?: number;
  /** The probability of a very long word, or of thousands of repetitions, for each argument. Default 0. */
  readonly large?: number;
  /** Whether commands get options that Redis 7.0 lacks. Default false. */
  readonly hasNewerOptions?: boolean;
  /** Replaces an ordinary value, for example by a key of one client or by a large text. Default: keeps it. */
  readonly adapt?: (value: string, kind: Kind, place: Place) => string;
}

/** The commands of Redis 7.0 that read or write entries. */
export const dataCommands: readonly RespCommand[] = definitions.filter(
  (one) => one.kind !== 'session' && !isNewer(one),
);

/** Gives the first key of each group a value. The second one is missing at first. */
export const fillCommands: readonly Words[] = [
  'MSET string1 10 stringa 2.5 bitmap1 abc',
  'HSET hash1 a 1 b 2.5 c text',
  'RPUSH list1 2 10 1 2 -3',
  'SADD set1 a b 1 2',
  'ZADD sorted-set1 1 a 1 b 1 c 1 d',
  'GEOADD geo1 13.361389 38.115556 a 15.087269 37.502669 b',
  'PFADD hyperloglog1 a b',
  ...['1-1', '2-1', '3-1'].map((id) => `XADD stream1 ${id} a 1`),
  'XGROUP CREATE stream1 a 0',
  'XREADGROUP GROUP a a COUNT 2 STREAMS stream1 >',
].map((line) => line.split(' '));

const keyGroups = ['string', 'bitmap', 'hash', 'list', 'set', 'sorted-set', 'geo', 'hyperloglog', 'stream'];
const longBytes = 40_000;
const manyTimes = 3_000;
/** A shorter TTL could end during a test, in milliseconds. */
const minTtlMs = 10_000_000;

/** What the arguments of one command share. */
interface Context extends Place {
  /** The number of repetitions. It is the same for all lists of a command, as for keys and their weights. */
  readonly size: Size;
  hasCount: boolean;
}

/**
 * Makes random Redis commands from the syntax in their definitions, so a new command needs no change here. The commands depend
 * only on the source of randomness.
 *
 * ```ts
 * const generator = new CommandGenerator(new SeededRandom(1));
 * for (const words of [...fillCommands, generator.next(), generator.next()]) await connection.send(words);
 * ```
 */
export class CommandGenerator {
  readonly #random: Random;
  readonly #options: Required<GeneratorOptions>;
  /** Boundary values of earlier commands, which may have stored them. */
  readonly #used = { keys: [] as Part[], others: [] as Part[] };

  constructor(
    random: Random,
    {
      commands = dataCommands,
      boundary = 0,
      large = 0,
      hasNewerOptions = false,
      adapt = (value) => value,
    }: GeneratorOptions = {},
  ) {
    this.#random = random;
    this.#options = { commands, boundary, large, hasNewerOptions, adapt };
  }

  next(): Words {
    return wordsOf(this.draft());
  }

  draft(command: RespCommand = this.#pick(this.#options.commands)): Draft {
    const [subcommand, { syntax }] = command.subcommands ? this.#pick([...command.subcommands]) : [undefined, command];
    const context: Context = {
      command: command.name,
      group: command.group,
      range: this.#pick(['integer', 'scoreBound', 'memberBound']),
      size: { times: this.#chance(2 * this.#options.large) ? manyTimes : 1 + this.#random.below(3) },
      hasCount: false,
    };
    const parts = parseSyntax(this.#options.hasNewerOptions ? syntax : withoutNewerOptions(syntax)).flatMap(
      (argument) => this.#argument(argument, context),
    );
    if (this.#chance(this.#options.boundary / 3)) this.#damage(parts, syntax.includes('idle') ? parts.length : 0);
    const hasTtl = command.group !== 'stream' && /seconds|ttl/.test(syntax);
    const names = subcommand === undefined ? [command.name] : [command.name, subcommand];
    return [...names.map((name) => name.toUpperCase()), ...(hasTtl ? withoutShortTtls(parts, command.name) : parts)];
  }

  #argument(argument: Argument, context: Context): Part[] {
    const { flags, token } = argument;
    if (flags.includes('optional') && !this.#wants(argument, context)) return [];
    const head = token === undefined ? [] : [this.#chance(this.#options.boundary) ? token.toLowerCase() : token];
    if (!flags.includes('multiple')) return [...head, ...this.#content(argument, context)];
    // WEIGHTS stands once before a counted list. GET of SORT stands before each pattern.
    const [once, each] = context.hasCount ? [head, []] : [[], head];
    const one = (): Part[] => [...each, ...this.#content(argument, context)];
    if (context.size.times < manyTimes) return [...once, ...Array.from({ length: context.size.times }, one).flat()];
    const areDistinct = this.#chance(0.5);
    const words = wordsOf(one()).map((word) => word.slice(0, 100));
    return [...once, repeated(areDistinct ? words.map(numbered) : words, context.size)];
  }

  #wants({ type, parts }: Argument, { range }: Context): boolean {
    if (type === 'key') return true;
    return parts?.[0]?.token === 'BYSCORE' ? range !== 'integer' : this.#chance(0.4);
  }

  #content({ name, type, parts }: Argument, context: Context): Part[] {
    if (type === 'pure-token') return [];
    if (parts?.[0]?.token === 'BYSCORE') return [context.range === 'scoreBound' ? 'BYSCORE' : 'BYLEX'];
    if (parts) return (type === 'oneof' ? [this.#pick(parts)] : parts).flatMap((one) => this.#argument(one, context));
    if (name === 'serialized-value')
      return [this.#chance(3 * this.#options.boundary) ? damagedPayload(this.#random) : this.#pick(payloads)];
    if (name === 'id' && context.command === 'xreadgroup' && this.#chance(0.5)) return ['>'];
    const kind = type === 'key' ? 'key' : kindOf(name, context);
    if (kind === 'idle')
      return [this.#pick(values.idle[this.#chance(this.#options.boundary) ? 'boundary' : 'ordinary'])];
    if (!/^num(keys|fields)$/.test(name)) return [this.#value(kind, context)];
    context.hasCount = true;
    if (this.#chance(this.#options.boundary / 2)) return [this.#pick(values.count.boundary)];
    return [context.size.times < manyTimes ? `${context.size.times}` : sizeWord(context.size)];
  }

  #value(kind: Kind, context: Context): Part {
    const used = kind === 'key' ? this.#used.keys : this.#used.others;
    const isLarge = this.#chance(kind === 'key' ? this.#options.large / 4 : this.#options.large);
    if (isLarge || this.#chance(this.#options.boundary)) {
      if (!isLarge && used.length > 0 && this.#chance(0.25)) return this.#pick(used);
      used.push(isLarge ? longWord(...this.#pick(longShapes), { times: longBytes }) : this.#boundary(kind));
      return used.at(-1)!;
    }
    return this.#options.adapt(this.#ordinary(kind, context), kind, context);
  }

  #ordinary(kind: Kind, { group }: Context): string {
    if (kind !== 'key') return this.#pick(values[kind].ordinary);
    const isOwn = keyGroups.includes(group) && this.#chance(0.9);
    return `${isOwn ? group : this.#pick(keyGroups)}${this.#chance(0.7) ? 1 : 2}`;
  }

  /** Other commands read a stored text as a number, an id or a pattern, so texts often get values of other kinds. */
  #boundary(kind: Kind): string {
    const isForeign = this.#chance(kind === 'text' ? 0.6 : 0.1);
    const foreign = this.#pick([values.integer, values.float, this.#pick(Object.values(values))]);
    return this.#pick((isForeign ? foreign : values[kind]).boundary);
  }

  /** Removes, repeats or inserts words. The first `kept` words keep their places. */
  #damage(parts: Part[], kept: number): void {
    const at = Math.max(kept, this.#random.below(parts.length + 1));
    const how = this.#random.below(3);
    if (how === 0) parts.splice(at, 1);
    else if (how === 1) parts.push(...parts.slice(at, at + 1 + this.#random.below(3)));
    else parts.splice(at, 0, this.#boundary('text'));
  }

  #chance(probability: number): boolean {
    return this.#random.next() < probability;
  }

  #pick<const Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }
}

/** Names of options stay as they are. */
function numbered(word: string): string {
  return /^[A-Z]+$/.test(word) ? word : `${word}{n}`;
}

/** The numbers of fields and keys stay as they are. */
function withoutShortTtls(parts: readonly Part[], name: string): Part[] {
  const isCount = (at: number): boolean =>
    `${parts[at - 1]}`.toUpperCase() === 'FIELDS' || (name === 'msetex' && at === 0);
  return parts.map((part, at) => (isCount(at) ? part : withoutShortTtl(part)));
}

/** Any word can move to the place of the TTL, so this applies to all words of a command. */
function withoutShortTtl(part: Part): Part {
  return typeof part === 'string' && /^[1-9]\d*$/.test(part) && Number(part) < minTtlMs ? `${minTtlMs}` : part;
}
