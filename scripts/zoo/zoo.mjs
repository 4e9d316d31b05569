// Checks that the simulation finds known bugs: `npm run zoo`. Each bug is a change of a few lines. It is applied to a
// copy of the code, and the simulation runs with that copy until a check fails.
//
//   --seeds N     maximum number of seeds per bug (default 1000); a bug that needs more has escaped
//   --only NAME   test only this bug; may be repeated
//   --quick       test only a few bugs that are found fast
//   --commands    test only the bugs of Redis commands, which `npm run fuzz:commands` must find
//   --check       only check that the changes still fit the code, and that the named tests exist
//   --jobs N      number of parallel runs (default: one per processor)
//
// Exits with 1 if a bug escapes.

import { fork } from 'node:child_process';
import { copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';
import { aheadBugs } from './ahead-bugs.mjs';
import { backupBugs } from './backup-bugs.mjs';
import { changeBugs } from './change-bugs.mjs';
import { clientBugs } from './client-bugs.mjs';
import { commandBugs } from './command-bugs.mjs';
import { huntWithCommands } from './command-search.mjs';
import { failoverBugs } from './failover-bugs.mjs';
import { raftBugs } from './raft-bugs.mjs';
import { serfBugs } from './serf-bugs.mjs';
import { serverBugs } from './server-bugs.mjs';
import { huntWithTest, missingTests, testBugs } from './test-bugs.mjs';

const sources = join(dirname(fileURLToPath(import.meta.url)), '../..', 'src');
const bugs = [
  ...raftBugs,
  ...aheadBugs,
  ...serfBugs,
  ...serverBugs,
  ...backupBugs,
  ...failoverBugs,
  ...changeBugs,
  ...clientBugs,
  ...commandBugs,
  ...testBugs,
];
/** Bugs in different areas that are found within a few seeds. */
const quick = new Set([
  'votes-twice',
  'leader-counts-itself-at-once',
  'snapshot-forgets-the-sessions',
  'message-overtakes-a-write',
  'each-term-has-a-new-lease',
  'counts-no-keys',
]);
/** A bug can cause an endless loop. A seed or test that takes longer than this counts as such; in milliseconds. */
const longestSeedMs = 120_000;

function readOptions() {
  const { values } = parseArgs({
    options: {
      seeds: { type: 'string', default: '1000' },
      only: { type: 'string', multiple: true, default: [] },
      quick: { type: 'boolean', default: false },
      commands: { type: 'boolean', default: false },
      check: { type: 'boolean', default: false },
      jobs: { type: 'string', default: String(availableParallelism()) },
    },
  });
  const numbers = { seeds: Number(values.seeds), jobs: Number(values.jobs) };
  for (const [name, value] of Object.entries(numbers))
    if (!Number.isSafeInteger(value) || value < 1)
      throw new TypeError(`--${name} takes an integer from 1, got ${values[name]}`);
  const unknown = values.only.filter((name) => !bugs.some((bug) => bug.name === name));
  if (unknown.length > 0)
    throw new TypeError(`--only takes one of ${bugs.map(({ name }) => name).join(', ')}; got ${unknown.join(', ')}`);
  return { ...values, ...numbers };
}

/** Bundles the simulation into one file, with the changes of a bug if there is one. */
async function bundle(outfile, { file, edits, also } = {}) {
  const changes = [{ file, edits }, also].filter((change) => change?.file !== undefined);
  const paths = new Set(changes.map((change) => join(sources, change.file)));
  const left = new Set(changes);
  const plant = {
    name: 'plant',
    setup({ onLoad, onResolve }) {
      // A bundle has no package.json, and a simulated node never loads these parts.
      onLoad({ filter: /server\/version\.ts$/ }, () => ({ contents: "export const version = '0.0.0';" }));
      onResolve({ filter: /\/(grpc|http|rest-api|io-threads)\.ts$|^prom-client$/ }, ({ kind }) =>
        kind === 'dynamic-import' ? { external: true } : undefined,
      );
      onLoad({ filter: /\.ts$/ }, ({ path }) => {
        if (!paths.has(path)) return undefined;
        let contents = readFileSync(path, 'utf8');
        for (const change of changes) {
          if (join(sources, change.file) !== path) continue;
          left.delete(change);
          for (const [from, to] of change.edits) {
            if (contents.split(from).length !== 2)
              throw new Error(
                `${change.file} must contain this text once, but contains it ${contents.split(from).length - 1} times: ${from}`,
              );
            contents = contents.replace(from, () => to);
          }
        }
        return { contents, loader: 'ts' };
      });
    },
  };
  await build({
    entryPoints: [fileURLToPath(new URL('./simulations.mjs', import.meta.url))],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    banner: { js: "import{createRequire as __of}from'node:module';const require=__of(import.meta.url);" },
    logLevel: 'silent',
    plugins: [plant],
  });
  if (left.size > 0) throw new Error(`the simulation does not load ${[...left].map((change) => change.file)}`);
}

/** Runs seeds from `from` on. Resolves with the first failure, or undefined. */
function search(file, { simulation, episode, case: choices, options }, from, seeds) {
  const story = JSON.stringify({ episode, case: choices, ...options });
  return new Promise((resolve) => {
    const child = fork(join(sources, '..', 'scripts', 'zoo', 'search.mjs'), [file, simulation, from, seeds, story], {
      execArgv: ['--max-old-space-size=1024'],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    let output = '';
    child.stderr.setEncoding('utf8').on('data', (text) => {
      output = (output + text).slice(-2_000);
    });
    let seed = from;
    let found;
    let timer;
    const watch = () => {
      clearTimeout(timer);
      timer = setTimeout(() => {
        found = { seed, check: 'no end', message: `seed ${seed} does not end` };
        child.kill('SIGKILL');
      }, longestSeedMs);
    };
    watch();
    child.on('message', (message) => {
      seed = message.seed;
      if (message.check !== undefined) found = message;
      watch();
    });
    child.on('exit', (code) => {
      clearTimeout(timer);
      resolve(
        found ??
          (code === 0 ? undefined : { seed, check: 'exception', message: `the process ended (${code}): ${output}` }),
      );
    });
  });
}

/** Bugs whose text is not in the code exactly once. They must be adapted to the changed code. */
function misfits() {
  const all = bugs.flatMap(({ name, file, edits, also }) =>
    [{ file, edits }, also].flatMap((change) =>
      change ? change.edits.map(([from]) => [name, change.file, from]) : [],
    ),
  );
  return all.filter(([, file, from]) => {
    const path = join(sources, file);
    return !existsSync(path) || !isQuotedOnce(readFileSync(path, 'utf8'), from);
  });
}

/** A quotation must not start or end inside an identifier, because replacing it would leave an undefined name. */
function isQuotedOnce(code, quotation) {
  const parts = code.split(quotation);
  if (parts.length !== 2) return false;
  const edges = [parts[0].slice(-1) + quotation[0], quotation.slice(-1) + parts[1].slice(0, 1)];
  return !edges.some((pair) => /\w\w/.test(pair));
}

const controls = new Map();

/** Runs a seed without the bug. Many bugs are found by the same seed. */
function control(folder, bug, seed) {
  const key = JSON.stringify([bug.simulation, bug.episode, bug.case, bug.options, seed]);
  if (!controls.has(key)) controls.set(key, search(join(folder, 'none.mjs'), bug, seed, 1));
  return controls.get(key);
}

async function hunt(bug, { seeds, quick: isQuick }, folder) {
  if (testBugs.includes(bug)) return huntWithTest(bug, longestSeedMs);
  if (commandBugs.includes(bug)) return huntWithCommands(bug, seeds);
  const file = join(folder, `${bug.name}.mjs`);
  await bundle(file, bug);
  for (let from = 1; from <= seeds;) {
    const found = await search(file, bug, from, seeds - from + 1);
    if (found === undefined) return undefined;
    if (/\w is not (defined|a function)|SyntaxError/.test(found.message)) {
      console.error(`the edits of ${bug.name} produce invalid code; update them: ${found.message}`);
      return undefined;
    }
    from = found.seed + 1;
    // Some bugs must be found by a certain check.
    if (found.check !== (bug.check ?? found.check)) continue;
    // A failure counts only if it happens again in a new process. Otherwise the simulation did not cause it.
    // The quick run leaves this to the full one.
    const isAgain = isQuick || (await search(file, bug, found.seed, 1)) !== undefined;
    if (!isAgain) console.error(`${bug.name}: seed ${found.seed} failed only once: ${found.message}`);
    const isBadAnyway = isAgain && (await control(folder, bug, found.seed)) !== undefined;
    if (isBadAnyway)
      console.error(`seed ${found.seed} of the ${bug.simulation} simulation fails without any bug: ${found.message}`);
    if (isAgain && !isBadAnyway) return found;
    process.exitCode = 1;
  }
  return undefined;
}

let options;
try {
  options = readOptions();
  const faults = [
    ...misfits().map(([name, file, from]) => `${name}: ${file} must contain this text once, as whole words: ${from}`),
    ...missingTests(),
  ];
  if (faults.length > 0) throw new Error(faults.join('\n'));
  if (options.check) process.exit();
} catch (error) {
  console.error(error.message);
  process.exit(2);
}

const chosen = bugs.filter(({ name }) => {
  if (options.only.length > 0) return options.only.includes(name);
  if (options.commands) return commandBugs.some((bug) => bug.name === name);
  return !options.quick || quick.has(name);
});
const folder = mkdtempSync(join(tmpdir(), 'dcache-zoo-'));
const escaped = [];
try {
  // The bundles load the module of Lua from their own folder.
  copyFileSync(join(sources, 'lua', 'lua.wasm'), join(folder, 'lua.wasm'));
  await bundle(join(folder, 'none.mjs'));
  const waiting = [...chosen];
  const width = Math.max(...chosen.map(({ name }) => name.length));
  const work = async () => {
    for (let bug = waiting.shift(); bug !== undefined; bug = waiting.shift()) {
      const found = await hunt(bug, options, folder);
      if (found === undefined) escaped.push(bug.name);
      const result = found === undefined ? 'ESCAPED' : `seed ${found.seed}`;
      console.log(`${bug.name.padEnd(width)}  ${result.padEnd(9)}  ${(found?.check ?? '').padEnd(22)}  ${bug.story}`);
      if (options.only.length > 0 && found !== undefined) console.log(found.message);
    }
  };
  await Promise.all(Array.from({ length: options.jobs }, work));
} finally {
  rmSync(folder, { recursive: true, force: true });
}
console.log(`${chosen.length - escaped.length} of ${chosen.length} bugs were found within ${options.seeds} seeds each`);
if (escaped.length > 0) {
  console.log(`escaped: ${escaped.join(', ')}`);
  process.exitCode = 1;
}
