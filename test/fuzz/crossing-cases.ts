import { type Random, SeededRandom } from '#base';
import type { Mode } from './cases.ts';
import { replacementOf } from './differences.ts';
import { CommandGenerator, dataCommands, fillCommands } from './generator.ts';
import type { Words } from './words.ts';

/** Commands that are sent in one way: plainly, as a transaction or as a script. */
export interface Batch {
  readonly mode: Mode;
  readonly commands: readonly Words[];
}

/** What a client sends in one write, and what happens meanwhile. */
export interface Burst {
  readonly batches: readonly Batch[];
  /** The time for which the client reads nothing. */
  readonly pauseMs: number;
  /** The burst begins with a wait for this item, which another connection pushes. */
  readonly awaited: string | undefined;
  /** The burst ends with a write of this value, which expires at once. */
  readonly brief: string | undefined;
  /** For a client that vanishes: the share of the bytes that it sends. */
  readonly share: number;
}

/** All keys, channels and long values of a client contain its name, so no other client can change its replies. */
export interface ClientPlan {
  readonly name: string;
  readonly version: 2 | 3;
  readonly database: number;
  /** It sends each burst on a new connection, and disconnects without reading. */
  readonly vanishes: boolean;
  readonly bursts: readonly Burst[];
}

export interface CrossingCase {
  readonly clients: readonly ClientPlan[];
  readonly hasMonitor: boolean;
}

/** Around these sizes, a value takes another path: it is packed, copied, lent, or arrives in several chunks. */
const sizes = [8, 64, 2_048, 8_192, 8_192, 16_384, 30_000, 65_536, 100_000, 100_000, 262_144, 1_048_576, 2_500_000];
/** The long values of a client, in bytes. Later ones are short, so that a case takes about a second. */
const maxClientBytes = 4_000_000;
const burstsPerClient = 8;

const withKeys = dataCommands.filter(({ keys, name }) => keys && !/^(evalsha|fcall)/.test(name));
/** The commands that move whole values. */
const moving = withKeys.filter(({ name }) => /^(m?set|setex|m?get|getdel|getex|getset|append|copy|rename)$/.test(name));

/** The case of a seed. Its clients share a few sizes, so that they get each other's buffers. */
export function crossingCaseOf(seed: number): CrossingCase {
  const random = new SeededRandom(Math.imul(seed, 0x2545f491));
  const used = Array.from({ length: 3 }, () => sizes[random.below(sizes.length)]!);
  const clients = Array.from({ length: 3 + random.below(3) }, (_, at) => ({
    ...planOf(`${seed}${'ABCDE'[at]}`, used, random),
    vanishes: at === 0,
  }));
  return { clients, hasMonitor: random.below(6) === 0 };
}

function planOf(name: string, usedSizes: readonly number[], random: Random): Omit<ClientPlan, 'vanishes'> {
  const pick = <const Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
  const some = <Item>(count: number, make: () => Item): Item[] => Array.from({ length: count }, make);
  let [values, bytes] = [0, 0];
  const value = (): string => {
    const size = bytes > maxClientBytes ? 16 : Math.max(8, pick(usedSizes) + pick([-40, -1, 0, 1, 40]));
    bytes += size;
    return ''.padEnd(size, `<${values++}of${name}>`);
  };
  const groups = some(2, () => pick(withKeys).group);
  const generator = new CommandGenerator(random, {
    commands: withKeys.filter(({ group }) => groups.includes(group)),
    adapt: (ordinary, kind, { group }) => {
      if (kind === 'key') return `${name}:${ordinary}`;
      if (kind === 'timeout') return group === 'stream' ? '5' : '0.005';
      return kind === 'text' && random.below(4) < (group === 'string' ? 3 : 1) ? value() : ordinary;
    },
  });
  const command = (): Words => {
    const choice = random.below(12);
    // The replies of this list fill output buffers from the pool.
    if (choice === 10) return ['RPUSH', `${name}:items`, ...some(200, () => ''.padEnd(60, `<${values++}of${name}>`))];
    if (choice === 11) return ['LRANGE', `${name}:items`, '0', '-1'];
    if (choice === 0) return ['PUBLISH', name, value()];
    if (choice < 3) return ['SET', `${name}:string1`, value()];
    const words = choice < 7 ? (generator.draft(pick(moving)) as Words) : generator.next();
    // After a command whose effect Redis leaves open, no further reply could be compared.
    return replacementOf(words, { type: '+' }, false) === 'unknown' ? command() : words;
  };
  const batch = (): Batch => ({
    mode: pick(['pipeline', 'pipeline', 'multi', 'script']),
    commands: some(pick([1, 2, 3, 8]), command),
  });
  const own = (word: string): string => (/^[a-z-]{3,}[1a]$/.test(word) ? `${name}:${word}` : word);
  const filling: Batch = { mode: 'pipeline', commands: fillCommands.map((words) => words.map(own)) };
  const bursts = Array.from({ length: burstsPerClient }, (_, at) => ({
    batches: at === 0 ? [filling] : some(pick([1, 1, 2, 4]), batch),
    pauseMs: pick([0, 0, 5, 40]),
    awaited: random.below(6) === 0 ? value() : undefined,
    brief: random.below(6) === 0 ? value() : undefined,
    share: pick([1, random.next()]),
  }));
  return { name, version: pick([2, 3]), database: pick([0, 0, 1]), bursts };
}
