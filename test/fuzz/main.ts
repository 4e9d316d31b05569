// Sends random Redis commands with boundary values to a node: `npm run fuzz:commands`. See docs/development/testing.md.
//
//   --minutes N     duration (default 1)
//   --seeds N       number of cases, instead of a duration
//   --only WHAT     replies: small cases beside Redis; blocks: the largest requests, with observers
//                   (default: half of the time each; with --seeds, replies)
//   --from N        the first seed (default: a random one)
//   --findings N    stop after this many findings (default 1)
//   --shrink N      seconds for making a finding smaller (default 120)
//   --exact-errors  also report errors whose texts differ from those of Redis
//   --program FILE  the command dcache to test (default: the built one)
//
// Exits with 1 if a check fails, and with 2 if it cannot run.
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { Arena, type ArenaOptions, whyNotFuzzed } from './arena.js';
import { BlockSearch } from './blocks.js';
import { dataCommands } from './generator.js';
import { largeCaseOf } from './large-cases.js';
import { runSeed } from './search.js';

type Search = 'replies' | 'blocks';

interface Options extends ArenaOptions, Record<'minutes' | 'seeds' | 'from' | 'findings' | 'shrink', number> {
  readonly only: Search | undefined;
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
      'exact-errors': { type: 'boolean' },
    },
  });
  const number = (
    name: Exclude<keyof typeof values, 'program' | 'only' | 'exact-errors'>,
    otherwise: number,
  ): number => {
    const value = Number(values[name] ?? otherwise);
    if (!(value >= 0)) throw new TypeError(`--${name} takes a number from 0, got ${values[name]}`);
    return value;
  };
  const { only = values.seeds === undefined ? undefined : 'replies' } = values;
  if (only !== undefined && only !== 'replies' && only !== 'blocks')
    throw new TypeError(`--only takes replies or blocks, got ${only}`);
  return {
    only,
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
  if (whyNotFuzzed) throw new Error(whyNotFuzzed);
} catch (error) {
  console.error((error as Error).message);
  process.exit(2);
}

const arena = new Arena(options);
const blocks = new BlockSearch(options.program);
const spentMs: Record<Search, number> = { replies: 0, blocks: 0 };
let endMs = performance.now() + 60_000 * options.minutes;
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => (endMs = 0));
let [seeds, findings] = [0, 0];
console.log(`seeds from ${options.from}`);
try {
  for (; seeds < options.seeds && findings < options.findings && performance.now() < endMs; seeds++) {
    const seed = options.from + seeds;
    const search = options.only ?? (spentMs.blocks < spentMs.replies ? 'blocks' : 'replies');
    const startMs = performance.now();
    const report = await (search === 'blocks'
      ? blocks.run(largeCaseOf(seed), `seed ${seed}`)
      : runSeed(arena, seed, 1_000 * options.shrink));
    spentMs[search] += performance.now() - startMs;
    if (report === undefined) continue;
    findings++;
    console.log(
      `\n${report}\nTo run it again: npm run fuzz:commands -- --from ${seed} --seeds 1${search === 'blocks' ? ' --only blocks' : ''}`,
    );
  }
} finally {
  await arena.stop();
}

const { commands, compared, succeeded, differences } = arena.counts;
console.log(`\n${seeds} seeds, ${commands} commands, ${compared} replies compared with Redis, ${findings} findings`);
for (const [reason, count] of [...differences].sort(([, one], [, other]) => other - one))
  console.log(`${String(count).padStart(9)}  ${reason}`);
const untested = dataCommands.map(({ name }) => name).filter((name) => !succeeded.has(name));
if (untested.length > 0 && commands > 0) console.log(`never succeeded: ${untested.join(' ')}`);
if (blocks.requests > 0)
  console.log(`\n${blocks.requests} large requests; the longest blocks of the event loop, in CPU time:`);
for (const { ms, what } of blocks.longest) console.log(`${String(ms).padStart(6)} ms  ${what}`);
if (blocks.longestBulkMs > 0)
  console.log(
    `${String(blocks.longestBulkMs).padStart(6)} ms  an atomic write with more than 100,000 arguments, whose limit is 5,000 ms`,
  );
process.exitCode = findings > 0 ? 1 : 0;
