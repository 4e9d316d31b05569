import { type Random, SeededRandom } from '#base';
import { definitions, type RespCommand } from '#server/simulation';
import { CommandGenerator, dataCommands, fillCommands } from './generator.ts';
import { isNewer } from './newer.ts';
import { longShapes, sketches, values } from './values.ts';
import { type Draft, describeDraft, longWord, repeated, type Words } from './words.ts';

/** How commands are sent. `session` is a connection of their own, whose replies are ignored. */
export type Mode = 'pipeline' | 'multi' | 'script' | 'session';

export interface Step {
  readonly database: number;
  readonly mode: Mode;
  readonly drafts: readonly Draft[];
}

/** Steps that begin with an empty cache. */
export interface Case {
  readonly version: 2 | 3;
  readonly steps: readonly Step[];
}

/** The databases that ordinary arguments name. */
export const databases: readonly number[] = [0, 1, 2, 15];

const stepsPerCase = 40;
/** The session commands whose replies depend only on their arguments. */
const plainCommands = definitions.filter(({ name }) => ['select', 'ping', 'echo'].includes(name));
export const sessionCommands: readonly RespCommand[] = definitions.filter(
  (one) => one.kind === 'session' && !isNewer(one),
);

/**
 * The case of a seed. Most cases use only the commands of two or three groups, so that these meet more often (Groce et al., "Swarm
 * testing", 2012).
 */
export function caseOf(seed: number): Case {
  const random = new SeededRandom(Math.imul(seed, 0x2545f491));
  const pick = <const Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
  const groups = Array.from({ length: 3 }, () => pick(dataCommands).group);
  const all = [...dataCommands, ...plainCommands];
  const commands = random.below(5) === 0 ? all : all.filter(({ group }) => groups.includes(group));
  const isLarge = random.below(8) === 0;
  const generator = new CommandGenerator(random, {
    commands,
    boundary: isLarge ? 0.03 : pick([0.05, 0.2, 0.2, 0.4]),
    large: isLarge ? 0.1 : 0,
  });
  const used = pick([[0], [0], [1], [0, 1], [1, 2], [0, 15]]);
  const steps: Step[] = used.map((database) => ({ database, mode: 'pipeline', drafts: fillCommands }));
  if (isLarge) steps.push({ database: used[0], mode: 'pipeline', drafts: largeData(random) });
  for (let count = 0; count < stepsPerCase; count++) {
    const mode = random.below(30) === 0 ? 'session' : pick(['pipeline', 'pipeline', 'pipeline', 'multi', 'script']);
    const length = isLarge ? 1 : pick([1, 1, 2, 5]);
    const drafts = Array.from({ length }, () =>
      generator.draft(mode === 'session' ? pick(sessionCommands) : undefined),
    );
    steps.push({ database: pick(used), mode, drafts });
  }
  const version = pick([2, 3]);
  // Random commands seldom store an unusual key or value where a later one uses it, so each case ends with that.
  const [drafts, names] = pick(unusualData(pick));
  const users = new CommandGenerator(random, { commands: all.filter(({ name }) => names.test(name)) });
  for (const draft of [...drafts, ...Array.from({ length: 5 }, () => users.draft())])
    steps.push({ database: used[0], mode: 'pipeline', drafts: [draft] });
  return { version, steps };
}

/** Commands that store something unusual, and the names of the commands that it concerns. */
function unusualData(pick: (words: Words) => string): readonly (readonly [readonly Draft[], RegExp])[] {
  const largest = longWord('', 'v', '', { times: 1_000_000 });
  return [
    [Array.from({ length: 3 }, () => ['SET', pick(values.key.boundary), '1']), /^(swapdb|keys|dbsize)$/],
    [[['SET', 'hyperloglog1', pick(sketches)]], /^pf/],
    [[['SET', 'string1', pick([...values.integer.boundary, ...values.float.boundary])]], /^(incr|decr)/],
    [
      [
        ['SET', 'string1', largest],
        ['MGET', repeated(['string1'], { times: 3_000 })],
      ],
      /^(append|getrange|setrange|strlen)$/,
    ],
  ];
}

/** Adds one long word to the value of each type, or many short items. */
function largeData(random: Random): readonly Draft[] {
  const forms: readonly Words[] = [
    ['HSET', 'hash1', 'a', '{n}'],
    ['RPUSH', 'list1', '{n}'],
    ['SADD', 'set1', '{n}'],
    ['ZADD', 'sorted-set1', '1', '{n}'],
    ['XADD', 'stream1', '4-1', 'a', '{n}'],
    ['MSET', 'string1', '{n}'],
  ];
  if (random.below(3) === 0)
    return [
      ['HSET', 'hash1', repeated(['{n}', '1'], { times: 300 })],
      ['RPUSH', 'list1', repeated(['{n}'], { times: 300 })],
      ['SADD', 'set1', repeated(['{n}'], { times: 300 })],
      ['ZADD', 'sorted-set1', repeated(['1', '{n}'], { times: 300 })],
    ];
  const isLongest = random.below(6) === 0;
  const [before, unit, after] = longShapes[random.below(longShapes.length)]!;
  const word = longWord(before, unit, after, { times: isLongest ? 1_000_000 : 40_000 });
  return forms.map((words) => [...words.slice(0, -1), word]);
}

/** The case as lines. Apart from the large parts and the scripts, redis-cli reads them. */
export function describeCase({ version, steps }: Case): string {
  const lines = version === 3 ? ['HELLO 3'] : [];
  let selected = 0;
  for (const { database, mode, drafts } of steps) {
    if (database !== selected) lines.push(`SELECT ${database}`);
    selected = database;
    const commands = drafts.map(describeDraft);
    if (mode === 'multi') lines.push('MULTI', ...commands, 'EXEC');
    else lines.push(...commands.map((line) => (mode === 'pipeline' ? line : `(in a ${mode}) ${line}`)));
  }
  return lines.join('\n');
}
