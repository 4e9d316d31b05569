// Sends random Redis commands with boundary values to a node: `npm run fuzz:commands`. See docs/development/testing.md.
//
//   --minutes N     duration (default 1)
//   --seeds N       number of cases, instead of a duration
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
import { dataCommands } from './generator.js';
import { runSeed } from './search.js';

function readOptions(): Record<'minutes' | 'seeds' | 'from' | 'findings' | 'shrink', number> & ArenaOptions {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({
    options: {
      minutes: text,
      seeds: text,
      from: text,
      findings: text,
      shrink: text,
      program: text,
      'exact-errors': { type: 'boolean' },
    },
  });
  const number = (name: Exclude<keyof typeof values, 'program' | 'exact-errors'>, otherwise: number): number => {
    const value = Number(values[name] ?? otherwise);
    if (!(value >= 0)) throw new TypeError(`--${name} takes a number from 0, got ${values[name]}`);
    return value;
  };
  return {
    program: values.program,
    hasExactErrors: values['exact-errors'],
    minutes: number('minutes', values.seeds === undefined ? 1 : Number.POSITIVE_INFINITY),
    seeds: number('seeds', Number.POSITIVE_INFINITY),
    from: number('from', randomInt(1e9)),
    findings: number('findings', 1),
    shrink: number('shrink', 120),
  };
}

let options: ReturnType<typeof readOptions>;
try {
  options = readOptions();
  if (whyNotFuzzed) throw new Error(whyNotFuzzed);
} catch (error) {
  console.error((error as Error).message);
  process.exit(2);
}

const arena = new Arena(options);
let endMs = performance.now() + 60_000 * options.minutes;
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => (endMs = 0));
let [seeds, findings] = [0, 0];
console.log(`seeds from ${options.from}`);
try {
  for (; seeds < options.seeds && findings < options.findings && performance.now() < endMs; seeds++) {
    const seed = options.from + seeds;
    const report = await runSeed(arena, seed, 1_000 * options.shrink);
    if (report === undefined) continue;
    findings++;
    console.log(`\n${report}\nTo run it again: npm run fuzz:commands -- --from ${seed} --seeds 1`);
  }
} finally {
  await arena.stop();
}

const { commands, compared, succeeded, differences } = arena.counts;
console.log(`\n${seeds} seeds, ${commands} commands, ${compared} replies compared with Redis, ${findings} findings`);
for (const [reason, count] of [...differences].sort(([, one], [, other]) => other - one))
  console.log(`${String(count).padStart(9)}  ${reason}`);
const untested = dataCommands.map(({ name }) => name).filter((name) => !succeeded.has(name));
if (untested.length > 0) console.log(`never succeeded: ${untested.join(' ')}`);
process.exitCode = findings > 0 ? 1 : 0;
