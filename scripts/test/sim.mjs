// Runs the simulation for many seeds: `npm run sim -- --seeds N --from S`. If a seed fails, it runs again and writes
// its trace to a file, and the command to replay it is printed. Exits with 1 if a seed fails.
//
//   --seeds N       number of seeds (default 100)
//   --from S        first seed (default 1; `random` chooses one and prints it)
//   --trace DIR     folder for the traces of failing seeds (default: the temporary folder of the system)
//   --print         print the whole trace of a single seed, even if it passes
//   --mutation M    add a known bug
//   --driver        simulate whole nodes (server, log, connections, promises) instead of the core alone
//   --size N        number of nodes, with --driver (default: each seed chooses 3 to 7)
//   --losses KIND   with --driver: clusters in memory lose their majority, by `restarts` or by an `exodus`
//   --pipelines     with --driver: short runs with many faults, in which callers share Redis connections
//   --deployments   generate deployments of an application with an embedded cluster: starts, stops, signals and kills
//   --capacity      generate changes of options during deployments, and small volumes
//   --backups       generate histories of an application with a backup: failed deployments, pauses, copied folders, a slow storage
//   --episode NAME  with --backups: play only this episode
//   --case A=B,C=D  with --backups: fix these choices, such as `size=2,fault=kill`
//   --options JSON  with --driver: the options of a run, as a failed test prints them
//   --stalls        with --driver: disks hang for longer than each timeout, and the leader stays
//   --html FILE     write a page that plays the run of a single seed
import { mkdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

import {
  applicationEvents,
  countedEvents,
  driverMutations,
  episodes,
  lossFaults,
  mutations,
  pipelineRuns,
  Recording,
  renderPlayer,
  simulate,
  simulateCapacity,
  simulateDeployment,
  simulateDriver,
  simulateFailover,
  stallRuns,
  stories,
} from '../../src/sim/index.ts';

const usage =
  'usage: npm run sim -- [--seeds N] [--from S|random] [--trace DIR] [--print] [--driver [--size N] [--losses restarts|exodus] [--pipelines] [--stalls] [--options JSON]] [--deployments] [--backups [--episode NAME] [--case A=B,C=D]] [--capacity] [--mutation NAME] [--html FILE]\n' +
  `mutations: ${mutations.join(', ')}; with --driver: ${driverMutations.join(', ')}`;

const lossKinds = { restarts: lossFaults, exodus: ['exodus'] };

function readOptions() {
  const { values } = parseArgs({
    options: {
      seeds: { type: 'string', default: '100' },
      from: { type: 'string', default: '1' },
      trace: { type: 'string', default: tmpdir() },
      print: { type: 'boolean', default: false },
      mutation: { type: 'string' },
      driver: { type: 'boolean', default: false },
      size: { type: 'string' },
      losses: { type: 'string' },
      pipelines: { type: 'boolean', default: false },
      deployments: { type: 'boolean', default: false },
      capacity: { type: 'boolean', default: false },
      backups: { type: 'boolean', default: false },
      stalls: { type: 'boolean', default: false },
      options: { type: 'string' },
      episode: { type: 'string' },
      case: { type: 'string' },
      html: { type: 'string' },
    },
  });
  const seeds = Number(values.seeds);
  const from = values.from === 'random' ? Math.floor(Math.random() * 2 ** 31) : Number(values.from);
  if (!Number.isSafeInteger(seeds) || seeds < 1)
    throw new TypeError(`--seeds takes an integer from 1, got ${values.seeds}`);
  if (!Number.isSafeInteger(from) || from < 0 || from + seeds > 2 ** 32)
    throw new TypeError(`--from takes an integer from 0 to 2^32, or "random", got ${values.from}`);
  if (values.html !== undefined && seeds !== 1)
    throw new TypeError(`--html takes one seed, with --seeds 1; got ${seeds} seeds`);
  const size = values.size === undefined ? undefined : Number(values.size);
  if (size !== undefined && (!values.driver || !Number.isSafeInteger(size) || size < 1))
    throw new TypeError(`--size takes an integer from 1, and needs --driver; got ${values.size}`);
  if (values.losses !== undefined && (!values.driver || !Object.hasOwn(lossKinds, values.losses)))
    throw new TypeError(`--losses takes restarts or exodus, and needs --driver; got ${values.losses}`);
  for (const flag of ['pipelines', 'stalls', 'options'])
    if (values[flag] && !values.driver) throw new TypeError(`--${flag} needs --driver`);
  for (const flag of ['deployments', 'backups', 'capacity'])
    if (values[flag] && (values.driver || values.mutation || values.html))
      throw new TypeError(`--${flag} excludes --driver, --mutation and --html`);
  if ((values.episode ?? values.case) !== undefined && !values.backups)
    throw new TypeError('--episode and --case need --backups');
  if (values.episode !== undefined && !Object.hasOwn({ ...episodes, ...stories }, values.episode))
    throw new TypeError(
      `--episode takes one of ${Object.keys({ ...episodes, ...stories }).join(', ')}; got ${values.episode}`,
    );
  const known = values.driver ? driverMutations : mutations;
  if (values.mutation !== undefined && !known.includes(values.mutation))
    throw new TypeError(`--mutation takes one of ${known.join(', ')}, got ${values.mutation}`);
  return { ...values, seeds, from, size, ofTest: JSON.parse(values.options ?? '{}') };
}

let options;
try {
  options = readOptions();
} catch (error) {
  console.error(`${error.message}\n${usage}`);
  process.exit(2);
}

const { seeds, from, mutation, driver, size, losses, pipelines, stalls, deployments, backups, capacity } = options;
const ofPipelines = pipelines ? pipelineRuns : {};
const ofLosses = losses === undefined ? {} : { isDurable: false, faults: lossKinds[losses] };
const runDriver = (given) =>
  simulateDriver({ ...given, ...ofLosses, ...ofPipelines, ...(stalls && stallRuns), ...options.ofTest });
const choices = Object.fromEntries(options.case?.split(',').map((choice) => choice.split('=')) ?? []);
const runFailover = (given) => simulateFailover({ ...given, episode: options.episode, case: choices });
const ofStory = ['episode', 'case', 'options']
  .map((flag) => (options[flag] ? ` --${flag} '${options[flag]}'` : ''))
  .join('');
const story = (capacity && simulateCapacity) || (backups && runFailover) || (deployments && simulateDeployment);
const run = story || (driver ? runDriver : simulate);
const totals = { operations: 0, elections: 0, committed: 0, crashes: 0, changes: 0, delivered: 0, dropped: 0 };
/** How often each fault and each event happened. */
const counts = new Map();
let simulatedSeconds = 0;
const started = performance.now();
const startedCpu = process.cpuUsage();
let failures = 0;
for (let seed = from; seed < from + seeds; seed++) {
  const recording = options.html === undefined ? undefined : new Recording();
  const traceLines = options.print || recording ? 1_000_000 : 0;
  const result = await run({ seed, size, mutation, traceLines, recording });
  if (options.print) console.log(result.trace.join('\n'));
  if (recording) {
    writeFileSync(options.html, renderPlayer(result, recording));
    console.log(`wrote the run of seed ${seed} to ${options.html}`);
  }
  const { summary } = result;
  for (const name of Object.keys(totals)) totals[name] += summary[name] ?? 0;
  for (const [name, count] of summary.counts ?? summary.faults) counts.set(name, (counts.get(name) ?? 0) + count);
  simulatedSeconds += summary.simulatedSeconds ?? 0;
  if (summary.counts?.has('not judged')) {
    failures++;
    console.error(`seed ${seed} has too much concurrency, so that the checker could not judge it`);
  }
  if (result.violation === undefined) continue;
  failures++;
  const { check, message, atMs } = result.violation;
  const file = join(options.trace, `sim-${seed}.trace`);
  const again = await run({ seed, size, mutation, traceLines: 1_000_000 });
  mkdirSync(options.trace, { recursive: true });
  writeFileSync(file, `${again.trace.join('\n')}\n`);
  console.error(`seed ${seed} breaks ${check} at ${atMs.toFixed(3)} ms: ${message}`);
  console.error(
    `  replay: npm run sim -- --from ${seed} --seeds 1${driver ? ' --driver' : ''}${deployments ? ' --deployments' : ''}${backups ? ' --backups' : ''}${ofStory}${capacity ? ' --capacity' : ''}${size ? ` --size ${size}` : ''}${losses ? ` --losses ${losses}` : ''}${pipelines ? ' --pipelines' : ''}${stalls ? ' --stalls' : ''}${mutation ? ` --mutation ${mutation}` : ''}; trace: ${file}\n`,
  );
}
const seconds = (performance.now() - started) / 1000;
const what = Object.entries(totals).flatMap(([name, count]) => (count > 0 ? [`${count} ${name}`] : []));
const list = [...counts].sort(([a], [b]) => (a < b ? -1 : 1)).map(([name, count]) => `${name} ${count}`);
console.log(`happened: ${list.join(', ')}`);
const missing = driver && !losses ? [...countedEvents, ...applicationEvents].filter((name) => !counts.has(name)) : [];
if (missing.length > 0) console.log(`never happened: ${missing.join(', ')}`);
if (simulatedSeconds > 0) {
  const { user, system } = process.cpuUsage(startedCpu);
  const rate = simulatedSeconds / ((user + system) / 1_000_000);
  console.log(`${Math.round(simulatedSeconds)} s were simulated, ${rate.toFixed(0)} per second of processor time`);
}
console.log(`${seeds} seeds from ${from} in ${seconds.toFixed(1)} s: ${what.join(', ')}; ${failures} failed`);
process.exitCode = failures > 0 ? 1 : 0;
