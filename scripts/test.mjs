// Runs the tests:
// - `npm test`: the fast tests
// - `npm test -- rest`: all others
// - `npm test -- all`: both
// - `npm test -- medium`, `-- computing` and `-- processes`: the three parts of the rest
// - `npm test -- long` and `-- waiting`: the two parts of `processes`
// - `npm test -- raft server/api/io`: all tests of some packages, or of folders in them
// - `npm test -- bcache fast`: only these kinds of tests in these places
// - `npm test -- FILE`: a test file, the tests of a source file, or those of a folder
// - `npm test -- integration`: the tests of whole clusters
// - `npm test -- install`: packing and installing
//
// The suffix of a file says to which group it belongs: see `kindOf`.
//
// With `--list`, it only prints the chosen files. `--coverage` adds the lines that the tests have not reached in their packages.
// Other flags are passed to `node --test`.

import { execFileSync, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { globSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, getPriority, setPriority, tmpdir } from 'node:os';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { kindOf, testsFor } from './test/test-choice.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const wanted = process.argv.slice(2).filter((arg) => !arg.startsWith('-'));
const passedOn = process.argv.slice(2).filter((arg) => arg.startsWith('-') && arg !== '--coverage');
/** How many of the slowest files are printed. */
const slowestFiles = 20;

const tests = globSync(['src/**/*.test.ts', 'test/{integration,install}/**/*.test.ts'], { cwd: root })
  .map((file) => file.replaceAll(sep, '/'))
  .sort()
  .map((file) => ({
    file,
    source: join(root, file),
    kind: kindOf(file),
    /** The path without `src/` or `test/`, which begins with the name of the suite. */
    name: file.replace(/^\w+\//, ''),
    suite: file.split('/')[1],
    isEndToEnd: file.startsWith('test/'),
  }));
/** The names for groups of tests. */
const named = new Map([
  ['all', () => true],
  ...['fast', 'medium', 'long', 'waiting', 'computing'].map((name) => [name, ({ kind }) => kind === name]),
  ['rest', ({ kind }) => kind !== 'fast'],
  ['processes', ({ kind }) => kind === 'long' || kind === 'waiting'],
]);
/** npm runs this script in the root, and names the folder of its user in INIT_CWD. */
const bases = [process.env.INIT_CWD ?? process.cwd(), root];
const places = wanted.filter((word) => !named.has(word));
const groupNames = wanted.length === 0 ? ['fast'] : wanted.filter((word) => named.has(word));
const asked = new Set(places.length === 0 ? tests : places.flatMap(testsOfPlace));

function testsOfPlace(word) {
  const { found, why } = testsFor(word, tests, bases);
  if (why) console.log(`${why}: ${found.map(({ name }) => name).join(', ')}\n`);
  if (found.length > 0) return found;
  const known = [...new Set(tests.map(({ suite }) => suite))].join(', ');
  console.error(
    `found no tests for ${word}; specify a source file, a test file, a directory, a group (${[...named.keys()].join(', ')}), a package (${known}), or PACKAGE/DIRECTORY`,
  );
  process.exit(2);
}
const chosen = tests.filter(
  (one) => asked.has(one) && (groupNames.length === 0 || groupNames.some((name) => named.get(name)(one))),
);
if (passedOn.includes('--list')) {
  await print(chosen.map(({ file }) => `${file}\n`).join(''));
  process.exit();
}
const isOnlyFast = String(groupNames) === 'fast';
if (chosen.length === 0) {
  console.error(`found no ${groupNames.join(' or ')} tests in ${places.join(', ')}`);
  process.exit(2);
}

if (process.argv.includes('--coverage')) {
  const packages = new Set(chosen.map(({ suite, isEndToEnd }) => (isEndToEnd ? '*' : suite)));
  passedOn.push(
    '--experimental-test-coverage',
    '--test-coverage-include-all',
    '--test-coverage-exclude={**/*.test.ts,src/*/test/**}',
    ...[...packages].map((name) => `--test-coverage-include=src/${name}/**/*.ts`),
  );
}

// Memory that is given back is overwritten at once, also in the programs that tests start (src/base/bytes/reused-memory.ts).
process.env.OVERWRITE_REUSED_MEMORY = '1';

// The gate always starts from the same seed. The full run looks for new cases, in properties and in simulations.
process.env.PROPERTY_SEED ??= process.env.FULL_TESTS === '1' ? String(randomInt(2 ** 30)) : '1';
if (process.env.PROPERTY_SEED !== '1')
  console.log(`PROPERTY_SEED=${process.env.PROPERTY_SEED} repeats this run's seeds`);

// Each process would otherwise strip the types of all its modules again.
process.env.NODE_COMPILE_CACHE ??= join(root, 'node_modules/.cache/compiled');

if (chosen.some(startsPrograms))
  execFileSync(process.execPath, ['scripts/build/bundle.mjs'], { cwd: root, stdio: 'inherit' });

const children = [];
for (const signal of ['SIGINT', 'SIGTERM'])
  process.on(signal, () => {
    for (const child of children) child.kill(signal);
  });

const folder = mkdtempSync(join(tmpdir(), 'dcache-tests-'));
// Several files of tests install the tarball, so pack it once.
const packs = !process.env.PACKED_WORKSPACE && !isOnlyFast && chosen.filter(({ isEndToEnd }) => isEndToEnd).length > 3;
const packed = packs ? join(folder, 'packed') : undefined;
let code = 1;
try {
  if (packed) {
    mkdirSync(packed);
    (await import('./interop/packed.mjs')).packWorkspace(packed);
  }
  code = await runAll(chosen);
  await printSlowest();
} finally {
  rmSync(folder, { recursive: true, force: true });
}
if (wanted.length === 0)
  console.log(`\nRan ${chosen.length} of ${tests.length} test files. To run the others: npm test -- rest`);
process.exit(code);

/** Whether a test uses the bundles in lib/, which must then be up to date. */
function startsPrograms({ kind, isEndToEnd, source }) {
  if (isEndToEnd || kind === 'long' || kind === 'waiting') return true;
  return /dcacheBin|clientBin|'dcache['/]/.test(readFileSync(source, 'utf8'));
}

/** Returns the files to run. A new file imports all tests that run together, after the seed for their properties. */
function grouped(tests) {
  const groups = new Map();
  for (const { suite, name, file, kind, isEndToEnd } of tests) {
    const isAlone = kind !== 'fast' || isEndToEnd;
    // One process for the whole server would outlast all others.
    const ofPackage = name.startsWith('server/api/') ? 'server/api' : suite;
    const shared = isOnlyFast ? ofPackage : dirname(name);
    // These run the same code, and optimizing it again would take a large part of their time in the gate.
    const runsNodes =
      process.env.FULL_TESTS !== '1' && kind === 'computing' && /^sim\/(capacity|failover|nodes)\//.test(name);
    const key = runsNodes ? 'simulated-nodes' : isAlone ? name : shared;
    groups.set(key, [...(groups.get(key) ?? []), file]);
  }
  return [...groups].map(([key, files]) => {
    const hasProperties = files.some((file) => readFileSync(join(root, file), 'utf8').includes("'fast-check'"));
    if (hasProperties) files.unshift('scripts/test/property-seed.mjs');
    if (files.length === 1) return files[0];
    const path = join(folder, `${key.replaceAll('/', '-')}.test.mjs`);
    writeFileSync(
      path,
      files.map((file) => `import ${JSON.stringify(pathToFileURL(join(root, file)).href)};\n`).join(''),
    );
    return path;
  });
}

/** Tests spend about half of their time waiting, and medium tests more. */
function filesPerProcessor(tests) {
  if (tests.every(({ kind }) => kind === 'medium')) return 3;
  // In the full run, the long tests send their load without pauses.
  return process.env.FULL_TESTS === '1' && tests.some(({ kind }) => kind === 'long') ? 1.5 : 2;
}

/** Runs the kinds of tests at the same time, and prints their reports one after the other. Resolves with the exit code. */
async function runAll(tests) {
  const processors = Math.max(2, availableParallelism());
  const among = (...wantedKinds) => tests.filter(({ kind }) => wantedKinds.includes(kind));
  const others = among('fast', 'medium', 'long');
  const kinds = [
    { title: 'general tests', tests: others, atOnce: Math.floor(filesPerProcessor(others) * processors) },
    { title: 'waiting tests', tests: among('waiting'), atOnce: processors >> 1 },
    { title: 'computing tests', tests: among('computing'), atOnce: processors, hasLowPriority: true },
  ].filter((kind) => kind.tests.length > 0);
  const runs = kinds.map((kind, at) => run(kind, at === 0));
  if (runs.length === 1) return (await runs[0]).code;
  const ends = [];
  for (const [at, running] of runs.entries()) {
    const { code, output, seconds } = await running;
    if (at > 0) await print(`\n# The ${kinds[at].title}\n${output}`);
    ends.push({ code, line: `The ${kinds[at].title} ${code === 0 ? 'passed' : 'FAILED'} after ${seconds} s.\n` });
  }
  await print(`\n${ends.map(({ line }) => line).join('')}`);
  return ends.find(({ code }) => code !== 0)?.code ?? 0;
}

async function printSlowest() {
  const times = readdirSync(folder)
    .filter((name) => name.endsWith('.times'))
    .flatMap((name) => readFileSync(join(folder, name), 'utf8').match(/^.*}$/gm) ?? [])
    .map((line) => JSON.parse(line));
  if (times.length < 2) return;
  const lines = times
    .sort((a, b) => b.ms - a.ms)
    .slice(0, slowestFiles)
    .map(({ file, ms }) => {
      const name = relative(file.startsWith(folder) ? folder : root, file);
      return `${(ms / 1_000).toFixed(1).padStart(7)} s  ${name}\n`;
    });
  await print(`\nSlowest files:\n${lines.join('')}`);
}

/** The reporters of the user, or `spec`, and one that writes the durations of the files. */
function reporters(title) {
  const count = (flag) => passedOn.filter((arg) => arg.startsWith(`${flag}=`)).length;
  return [
    `--test-reporter=${new URL('./test/test-times.mjs', import.meta.url)}`,
    `--test-reporter-destination=${join(folder, `${title}.times`)}`,
    ...(count('--test-reporter') === 0 ? ['--test-reporter=spec'] : []),
    ...(count('--test-reporter-destination') === 0 ? ['--test-reporter-destination=stdout'] : []),
  ];
}

/** Resolves when the text is written, so that an exit does not cut it off. */
function print(text) {
  return new Promise((resolve) => process.stdout.write(text, resolve));
}

/** Resolves with the exit code, the duration, and the report unless it is shown at once. */
function run({ title, tests, atOnce, hasLowPriority }, isShown) {
  // Tests with a low priority can wait long for a processor.
  const minutes = (hasLowPriority ? 75 : 15) * (process.env.FULL_TESTS === '1' ? 4 : 1);
  const flags = ['--test', `--test-timeout=${minutes * 60_000}`, `--test-concurrency=${atOnce}`, ...reporters(title)];
  const startMs = performance.now();
  const child = spawn(process.execPath, [...flags, ...passedOn, ...grouped(tests)], {
    cwd: root,
    stdio: isShown ? 'inherit' : ['ignore', 'pipe', 'inherit'],
    env: packed ? { ...process.env, PACKED_WORKSPACE: packed } : process.env,
  });
  children.push(child);
  // The processes of the test files inherit the priority.
  if (hasLowPriority) setPriority(child.pid, Math.min(19, getPriority() + 10));
  let output = '';
  child.stdout?.setEncoding('utf8').on('data', (text) => {
    output += text;
  });
  return new Promise((resolve) =>
    child.on('close', (code) =>
      resolve({ code: code ?? 1, output, seconds: Math.round((performance.now() - startMs) / 1_000) }),
    ),
  );
}
