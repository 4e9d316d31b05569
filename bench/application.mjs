// One application on each store that a team could choose: Express with a session, a rate limit and a cached page, and BullMQ. Prints
// the tables of docs/performance.md. Uses the bundle in lib/, and installs BullMQ into a temporary folder.
//
//   STORE…        only these; see application/stores.mjs
//   --rounds N    default 7
//   --warm-up N   requests of each kind before the first round; default 4000, after which V8 has compiled most code
//   --write       replaces the tables in the manual
//   --install     see scripts/interop/packed.mjs
//
// NEW_REDIS_SERVER names the program of Redis; default redis-server. PostgreSQL's programs are found by `pg_config`.
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { installPacked, isInstallOnly } from '../scripts/interop/packed.mjs';
import { stores } from './application/stores.mjs';
import { report } from './application/tables.mjs';
import { Bench } from './cluster.mjs';

const { values: options, positionals } = parseArgs({
  options: {
    rounds: { type: 'string', default: '7' },
    'warm-up': { type: 'string', default: '4000' },
    write: { type: 'boolean' },
    install: { type: 'boolean' },
  },
  allowPositionals: true,
});
const unknown = positionals.find((name) => !Object.hasOwn(stores, name));
if (unknown !== undefined) {
  console.error(`there is no store ${unknown}; there are ${Object.keys(stores).join(', ')}`);
  process.exit(2);
}
const packages = installPacked('application', { 'package.json': '{ "private": true }' }, [
  'bullmq@6',
  'ioredis@6',
  'pg@8',
]);
if (isInstallOnly) process.exit();

const lib = fileURLToPath(new URL('../lib', import.meta.url));
const rows = (positionals.length > 0 ? positionals : Object.keys(stores)).map((name) => {
  const { title, loses, start } = stores[name];
  return { title, loses, start: (bench) => start({ bench, packages, lib }), samples: {} };
});

/** Column -> a measurement of `count` requests. */
const warm = {
  '`GET`': (application, count) => application.ask('get', count),
  'with `accelerate`': (application, count) => application.ask('acceleratedGet', count),
  '`SET`': (application, count) => application.ask('set', count),
  page: (application, count) => application.loadPages(count),
  'add a job': (application, count) => application.ask('add', count),
  'run a job': (application, count) => application.ask('run', count, 1),
  'per job, 20 concurrently': (application, count) => application.ask('run', 2 * count, 20),
};
const warmUpCount = Number(options['warm-up']);
const roundCount = 200;
const coldStarts = Math.floor(Number(options.rounds) / 2) || 1;

function note({ samples }, column, value) {
  samples[column] ??= [];
  if (value !== null) samples[column].push(value);
}

async function withBench(measure) {
  const bench = new Bench();
  await measure(bench).finally(() => bench.end());
}

// The stores take turns, so that a change in the speed of the machine affects all of them.
await withBench(async (bench) => {
  const applications = new Map();
  for (const row of rows) applications.set(row, await row.start(bench));
  for (const measure of Object.values(warm))
    for (const application of applications.values()) await measure(application, warmUpCount);
  for (let round = 0; round < Number(options.rounds); round++)
    for (const [column, measure] of Object.entries(warm))
      for (const [row, application] of applications) note(row, column, await measure(application, roundCount));
});
for (let round = 0; round < coldStarts; round++)
  for (const row of rows)
    await withBench(async (bench) =>
      note(row, 'add the first 200 jobs', await (await row.start(bench)).ask('addFirst', 200)),
    );

report(rows, options.write);
