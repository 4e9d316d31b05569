// Runs the same generated scenarios on the last release and on the working tree. Exits with 1 if an application would
// find the working tree clearly worse. Needs Linux with unshare, ip, cc, haproxy, Redis and /dev/net/tun.
//
//   --base COMMIT        the reference, or the directory of a built checkout (default: the last release)
//   --candidate COMMIT   the version to judge, or the directory of a built checkout (default: the working tree)
//   --seed N             selects the scenarios (default: 1)
//   --only NAME          runs only the scenarios whose name contains this text
//   --list               prints the names of the scenarios
import { existsSync, mkdtempSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { bundleReleased, released } from '../test/integration/support/released.ts';
import { ownLib } from './aging/stores.mjs';
import { Bench } from './cluster.mjs';
import { startWorker } from './compare/calls.mjs';
import { busScenarios, generateScenarios, hasEvents } from './compare/scenarios.mjs';
import { tradeOffs } from './compare/trade-offs.mjs';
import { formatPair, judge } from './compare/verdict.mjs';

// Importing the test harness sets this variable, which makes large values slower.
delete process.env.OVERWRITE_REUSED_MEMORY;

const { values: options } = parseArgs({
  options: {
    base: { type: 'string', default: released[0].slice(0, 8) },
    candidate: { type: 'string' },
    seed: { type: 'string', default: '1' },
    only: { type: 'string', default: '' },
    list: { type: 'boolean' },
  },
});
/** The scenarios in which neither version worked, so that a regression could not show. */
const inconclusive = new Set();
const bench = new Bench();
process.on('exit', () => bench.end());
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(2));
try {
  if (!/^\d{1,9}$/.test(options.seed)) throw new Error(`--seed must be an integer from 0 up, got ${options.seed}`);
  const all = [...generateScenarios(Number(options.seed)), ...busScenarios];
  const scenarios = all.filter(({ name }) => name.includes(options.only));
  if (scenarios.length === 0) throw new Error(`no scenario matches --only ${options.only}; --list prints their names`);
  if (options.list) for (const { name } of scenarios) console.log(name);
  else await compare(scenarios);
} catch (error) {
  console.error(error.message);
  process.exit(2);
}

async function compare(scenarios) {
  const libs = [await libOf(options.base), options.candidate ? await libOf(options.candidate) : ownLib];
  const versions = `--base ${options.base}${options.candidate ? ` --candidate ${options.candidate}` : ''}`;
  console.log(`${options.base} → ${options.candidate ?? 'working tree'}, on Node.js ${process.versions.node}`);
  const reports = [];
  for (const scenario of scenarios) {
    console.log(scenario.name);
    const intended = tradeOffs.filter(({ appliesTo }) => appliesTo(scenario));
    const { regressions, accepted } = await judge(() => runPair(scenario, libs), intended);
    for (const { measure, reason } of accepted) console.log(`  trade-off in ${measure}: ${reason}`);
    if (regressions.length === 0) continue;
    const command = `npm run bench -- compare ${versions} --seed ${options.seed} --only ${scenario.name}`;
    reports.push(`WORSE: ${regressions.join(', ')}\n  ${command}`);
  }
  for (const name of inconclusive)
    console.log(`INCONCLUSIVE: both versions failed most calls or delivered no events in ${name}; try an idle machine`);
  console.log(['', ...reports, `${reports.length} of ${scenarios.length} scenarios are clearly worse`].join('\n'));
  process.exitCode = reports.length > 0 ? 1 : 0;
}

async function libOf(version) {
  const lib = resolve(version, 'lib');
  return existsSync(lib) ? lib : bundleReleased(mkdtempSync(join(bench.folder, 'version-')), version);
}

/** Runs both versions concurrently, so that other load on the machine affects them equally. */
async function runPair(scenario, libs) {
  const asRoot = process.getuid() === 0 ? [] : ['--map-root-user'];
  const runner = scenario.api === 'redis-bus' ? 'bus-run.mjs' : 'run.mjs';
  const sides = libs.map(() => startWorker(runner, ['unshare', ...asRoot, '--net', '--mount']));
  await Promise.all(sides.map((side, at) => side.call('prepare', scenario, libs[at])));
  const pair = await Promise.all(sides.map((side) => side.call('measure')));
  await Promise.all(sides.map((side) => side.close()));
  console.log(`  ${formatPair(pair)}`);
  // Stalled storage fails most calls by design.
  const isOverloaded = ({ failed, calls }) => failed > calls / 2 && scenario.condition !== 'stalled-storage';
  if (pair.every((result) => isOverloaded(result) || (hasEvents(scenario) && result.events === 0)))
    inconclusive.add(scenario.name);
  return pair;
}
