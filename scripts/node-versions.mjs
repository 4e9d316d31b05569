// Runs tests with the oldest supported, the recommended and the newest release of Node.js: `npm run test:versions -- mux grpc client`.
// `--all` takes the oldest and the newest supported release of each major version.
// Without arguments, it tests the packages that depend most on Node.js. The releases come from
// npm. `--threads` also runs clusters whose nodes have two I/O threads: under faults, and beside a real Redis.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { installNode, needPackagedNode, run } from './node-releases.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const versions = process.argv.includes('--all')
  ? ['20.19.0', '22.12.0', '22', '24.0.0', '24', '26.0.0', '26']
  : ['20.19.0', '24', '26'];
/** The release for clusters with I/O threads. */
const versionOfThreads = '24';
const given = process.argv.slice(2).filter((arg) => !['--threads', '--all'].includes(arg));
const runsThreads = process.argv.includes('--threads');
const packages = given.length > 0 ? given : ['mux', 'grpc', 'client'];

needPackagedNode();
const folder = mkdtempSync(join(tmpdir(), 'dcache-node-'));

/** The environment in which programs find this release on the PATH. */
const environmentOf = (bin) => ({ ...process.env, PATH: `${bin}${delimiter}${process.env.PATH}` });

/** Installs one release and runs the tests with it. Returns whether they pass. */
async function passes(version) {
  const bin = await installNode(version, folder);
  const test = [join(root, 'scripts/test.mjs'), ...packages, '--test-reporter=dot'];
  const { code, output } = await run(join(bin, 'node'), test, { env: environmentOf(bin) });
  console.log(`Node.js ${version}: ${packages.join(', ')} ${code === 0 ? 'passed' : `failed\n${output}`}`);
  return code === 0;
}

/** Runs clusters whose nodes have two I/O threads. Returns whether all tests pass. */
async function threadsPass() {
  const bin = await installNode(versionOfThreads, folder);
  const env = { ...environmentOf(bin), DCACHE_IO_THREADS: '2' };
  const tests = {
    'the chaos run': ['scripts/chaos.mjs', '--minutes', '0.4', '--mode', 'durable'],
    'the comparison with Redis': ['--test', 'test/dist/integration/redis-differential.test.js'],
    'the kinds of nodes': ['--test', '--test-name-pattern=I/O threads', 'test/dist/integration/node-kinds.test.js'],
    'the paths of commands': ['--test', 'test/dist/integration/redis-paths.test.js'],
  };
  const ends = await Promise.all(
    Object.entries(tests).map(async ([name, args]) => {
      const { code, output } = await run(join(bin, 'node'), args, { env, cwd: root });
      // 2: this machine allows no namespaces.
      const isGood = code === 0 || (code === 2 && name === 'the chaos run');
      console.log(`with I/O threads, ${name} ${isGood ? 'passed' : `failed\n${output}`}`);
      return isGood;
    }),
  );
  return ends.every(Boolean);
}

/** These tests wait for half of their time, so two releases are tested at once. */
const waiting = [...versions];
const failed = [];
async function work() {
  for (let version = waiting.shift(); version !== undefined; version = waiting.shift())
    if (!(await passes(version))) failed.push(version);
}

try {
  await Promise.all([work(), work()]);
  if (runsThreads && !(await threadsPass())) failed.push(`${versionOfThreads} with I/O threads`);
} finally {
  rmSync(folder, { recursive: true });
}
if (failed.length > 0) {
  console.error(`failed on Node.js ${failed.join(', ')}`);
  process.exit(1);
}
