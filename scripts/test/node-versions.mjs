// Runs tests with the oldest supported, the recommended and the newest release of Node.js: `npm run test:versions -- mux grpc client`.
// `--all` takes the oldest and the newest supported release of each major version.
// Without arguments, it tests the packages that depend most on Node.js. The releases come from npm.
// `--quick` runs on Node.js 24 only the tests that need I/O threads, on 26 only `mux` and `grpc`, and otherwise only `mux`.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { installNode, needPackagedNode, run } from './node-releases.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '../..');
const versions = process.argv.includes('--all')
  ? ['20.19.0', '22.12.0', '22', '24.0.0', '24', '26.0.0', '26']
  : ['20.19.0', '24', '26'];
const given = process.argv.slice(2).filter((arg) => !['--quick', '--all'].includes(arg));
const withThreads = [
  'server/io',
  'packages/server/src/api/handover.medium.test.ts',
  'packages/server/src/api/redis-sync.medium.test.ts',
];

function testsOf(version) {
  if (given.length > 0) return given;
  if (process.argv.includes('--quick')) return { 24: withThreads, 26: ['mux', 'grpc'] }[version] ?? ['mux'];
  return ['mux', 'grpc', 'client', 'embedded', ...withThreads];
}

needPackagedNode();
const folder = mkdtempSync(join(tmpdir(), 'dcache-node-'));

/** The environment in which programs find this release on the PATH. */
const environmentOf = (bin) => ({ ...process.env, PATH: `${bin}${delimiter}${process.env.PATH}` });

/** Installs one release and runs the tests with it. Returns whether they pass. */
async function passes(version) {
  const bin = installNode(version, folder);
  const packages = testsOf(version);
  const test = [join(root, 'scripts/test.mjs'), ...packages, '--test-reporter=dot'];
  const { code, output } = await run(join(bin, 'node'), test, { env: environmentOf(bin) });
  console.log(`Node.js ${version}: ${packages.join(', ')} ${code === 0 ? 'passed' : `failed\n${output}`}`);
  return code === 0;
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
} finally {
  rmSync(folder, { recursive: true });
}
if (failed.length > 0) {
  console.error(`failed on Node.js ${failed.join(', ')}`);
  process.exit(1);
}
