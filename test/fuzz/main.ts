// Sends random Redis commands with boundary values to a node: `npm run fuzz:commands`. See docs/development/testing.md.
//
//   --minutes N     duration (default 1)
//   --seeds N       number of cases, instead of a duration
//   --only WHAT     replies: small cases beside Redis; blocks: the largest requests, with observers; crossing: several clients at once
//                   (default: a third of the time each; with --seeds, replies)
//   --place WHERE   for crossing: leader, follower, threads, embedded or accelerate (default: all in turn)
//   --from N        the first seed (default: a random one)
//   --findings N    stop after this many findings (default 1)
//   --shrink N      seconds for making a finding smaller (default 120)
//   --exact-errors  also report errors whose texts differ from those of Redis
//   --program FILE  the command dcache to test (default: the built one)
//
// Exits with 1 if a check fails, and with 2 if it cannot run.

import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { Arena, type ArenaOptions, whyNotFuzzed } from './arena.ts';
import { BlockSearch } from './blocks.ts';
import { CrossingSearch } from './crossing.ts';
import { type Place, places } from './crossing-places.ts';
import { dataCommands } from './generator.ts';
import { largeCaseOf } from './large-cases.ts';
import { runSeed } from './search.ts';

const searches = ['replies', 'blocks', 'crossing'] as const;
type Search = (typeof searches)[number];

interface Options extends ArenaOptions, Record<'minutes' | 'seeds' | 'from' | 'findings' | 'shrink', number> {
  readonly only: Search | undefined;
  readonly place: Place | undefined;
}

function readOptions(): Options {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({
    options: {
      minutes: text,
      seeds: text,
      from: text,
      findings: text,
      shrink: text,
      program: text,
      only: text,
      place: text,
      'exact-errors': { type: 'boolean' },
    },
  });
  const number = (
    name: Exclude<keyof typeof values, 'program' | 'only' | 'place' | 'exact-errors'>,
    otherwise: number,
  ): number => {
    const value = Number(values[name] ?? otherwise);
    if (!(value >= 0)) throw new TypeError(`--${name} takes a number from 0, got ${values[name]}`);
    return value;
  };
  const choice = <Word extends string>(name: 'only' | 'place', words: readonly Word[]): Word | undefined => {
    const word = words.find((one) => one === values[name]);
    if (word !== values[name]) throw new TypeError(`--${name} takes ${words.join(', ')}; got ${values[name]}`);
    return word;
  };
  return {
    only: choice('only', searches) ?? (values.seeds === undefined ? undefined : 'replies'),
    place: choice('place', places),
    program: values.program,
    hasExactErrors: values['exact-errors'],
    minutes: number('minutes', values.seeds === undefined ? 1 : Number.POSITIVE_INFINITY),
    seeds: number('seeds', Number.POSITIVE_INFINITY),
    from: number('from', randomInt(1e9)),
    findings: number('findings', 1),
    shrink: number('shrink', 120),
  };
}

let options: Options;
try {
  options = readOptions();
  if (whyNotFuzzed && options.only !== 'crossing') throw new Error(whyNotFuzzed);
} catch (error) {
  console.error((error as Error).message);
  process.exit(2);
}

const arena = new Arena(options);
const blocks = new BlockSearch(options.program);
const crossing = new CrossingSearch(arena.counts, options);
const spentMs: Record<Search, number> = { replies: 0, blocks: 0, crossing: 0 };
let endMs = performance.now() + 60_000 * options.minutes;
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => (endMs = 0));
let [seeds, findings] = [0, 0];
console.log(`seeds from ${options.from}`);
try {
  for (; seeds < options.seeds && findings < options.findings && performance.now() < endMs; seeds++) {
    const seed = options.from + seeds;
    const search = options.only ?? searches.toSorted((one, other) => spentMs[one] - spentMs[other])[0]!;
    const place = options.place ?? places[seed % places.length]!;
    const startMs = performance.now();
    const report = await {
      replies: () => runSeed(arena, seed, 1_000 * options.shrink),
      blocks: () => blocks.run(largeCaseOf(seed), `seed ${seed}`),
      crossing: () => crossing.run(seed, place),
    }[search]();
    spentMs[search] += performance.now() - startMs;
    if (report === undefined) continue;
    findings++;
    console.log(
      `\n${report}\nTo run it again: npm run fuzz:commands -- --from ${seed} --seeds 1 --only ${search}${search === 'crossing' ? ` --place ${place}` : ''}`,
    );
  }
} finally {
  await Promise.all([arena.stop(), crossing.stop()]);
}

const { commands, compared, succeeded, differences } = arena.counts;
console.log(`\n${seeds} seeds, ${commands} commands, ${compared} replies compared with Redis, ${findings} findings`);
for (const [reason, count] of [...differences].sort(([, one], [, other]) => other - one))
  console.log(`${String(count).padStart(9)}  ${reason}`);
const untested = dataCommands.map(({ name }) => name).filter((name) => !succeeded.has(name));
if (untested.length > 0 && spentMs.replies > 0) console.log(`never succeeded: ${untested.join(' ')}`);
if (spentMs.crossing > 0) console.log(`places of the crossing: ${options.place ?? places.join(', ')}`);
if (blocks.requests > 0)
  console.log(`\n${blocks.requests} large requests; the longest blocks of the event loop, in CPU time:`);
for (const { ms, what } of blocks.longest) console.log(`${String(ms).padStart(6)} ms  ${what}`);
if (blocks.longestBulkMs > 0)
  console.log(
    `${String(blocks.longestBulkMs).padStart(6)} ms  an atomic write with more than 100,000 arguments, whose limit is 5,000 ms`,
  );
process.exitCode = findings > 0 ? 1 : 0;
