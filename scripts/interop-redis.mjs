// Runs Redis's own tests for all types that dcache has, keys, expiry, transactions, scripts and similar commands against a node.
// Downloads them in Debian's source package of redis to a temporary folder. `interop-redis.txt` lists the excluded
// tests with their reasons. Exits with 1 if a test fails; in CI, also if the package cannot be downloaded.
// Arguments choose some units, such as `scripting`.
import { spawn } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { forceIoThreads } from '@dcache/testing';
import { downloadSource, run } from './debian-source.mjs';

forceIoThreads();

const units = [
  ...[
    'type/string',
    'type/incr',
    'type/hash',
    'type/set',
    'type/zset',
    'type/list',
    'type/list-2',
    'type/list-3',
    'type/stream',
    'type/stream-cgroups',
    'sort',
  ],
  ...['keyspace', 'dump', 'expire', 'scan', 'multi', 'latency-monitor'],
  ...[
    'bitops',
    'bitfield',
    'hyperloglog',
    'geo',
    'pubsub',
    'pubsubshard',
    'scripting',
    'functions',
    'introspection',
    'introspection-2',
    'info-command',
    'pause',
    'tracking',
    'protocol',
  ],
];
/** Excludes tests that need another setup or test-only commands. */
const withoutTags = '-needs:debug -needs:repl -needs:reset -needs:config-maxmemory -external:skip';
/** On two cores, all units together take up to seven minutes. */
const limitMs = 1_200_000;

const folder = mkdtempSync(join(tmpdir(), 'dcache-redis-suite-'));
process.on('exit', () => rmSync(folder, { recursive: true, force: true }));

/** Downloads the sources, and returns their folder. */
function download() {
  const archive = downloadSource('redis', folder);
  if (!basename(archive).startsWith('redis_7.0.'))
    throw new Error('the source package of this Debian release is not Redis 7.0');
  run('tar', ['-xzf', archive], folder);
  run('tclsh', ['/dev/null'], folder);
  return join(
    folder,
    readdirSync(folder).find((name) => /^redis-7\.0\.\d+$/.test(name)),
  );
}

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await new Promise((resolve) => server.once('listening', resolve));
  const { port } = server.address();
  await new Promise((resolve) => server.close(resolve));
  return port;
}

async function startNode() {
  const [rpc, serf] = [await freePort(), await freePort()];
  const bin = fileURLToPath(new URL('../packages/server/bin/dcache.js', import.meta.url));
  // One test writes a value of four million bytes.
  const args = ['--resp', '--http', '--bootstrap', '--id', 'suite', '--max-value-bytes', '8388608'];
  const node = spawn(process.execPath, [bin, ...args, '--serf-addr', `127.0.0.1:${serf}`, '--rpc-port', `${rpc}`], {
    stdio: 'ignore',
  });
  process.on('exit', () => node.kill('SIGKILL'));
  for (let tries = 0; tries < 300; tries++) {
    const isReady = await fetch(`http://127.0.0.1:${rpc}/-/ready`).then(
      ({ ok }) => ok,
      () => false,
    );
    if (isReady) return rpc;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  throw new Error('the node did not start');
}

let source;
try {
  source = download();
} catch (error) {
  console.log(`Redis's tests did not run, because their source package could not be downloaded.\n${error.message}`);
  process.exit(process.env.DCACHE_CI ? 1 : 0);
}

const excluded = readFileSync(new URL('interop-redis.txt', import.meta.url), 'utf8')
  .split('\n')
  .filter((line) => line !== '' && !line.startsWith('#'));
writeFileSync(join(folder, 'excluded'), excluded.join('\n'));

// The tests of the debugger are marked as needing DEBUG and their own server, but they use neither.
const scripting = join(source, 'tests/unit/scripting.tcl');
const marked = / needs:debug external:skip(?="\}\} \{\s+test \{Test scripting debug)/;
writeFileSync(scripting, readFileSync(scripting, 'latin1').replace(marked, ''), 'latin1');

const port = await startNode();
const chosen = process.argv.length > 2 ? process.argv.slice(2) : units;
const args = [
  ...['tests/test_helper.tcl', '--host', '127.0.0.1', '--port', `${port}`, '--durable'],
  ...['--ignore-encoding', '--ignore-digest', '--skipfile', join(folder, 'excluded'), '--tags', withoutTags],
  ...chosen.flatMap((unit) => ['--single', `unit/${unit}`]),
];
const suite = spawn('tclsh', args, { cwd: source, stdio: ['ignore', 'pipe', 'inherit'], timeout: limitMs });
let output = '';
suite.stdout.setEncoding('latin1').on('data', (text) => {
  output += text;
});
const code = await new Promise((resolve) => suite.once('close', (status) => resolve(status ?? 'a timeout')));
// biome-ignore lint/suspicious/noControlCharactersInRegex: the colours of a terminal.
const lines = output.replaceAll(/\x1b\[[\d;]*m/g, '').split('\n');
const passed = lines.filter((line) => line.startsWith('[ok]')).length;
const failed = lines.filter((line) => /^\[(err|exception)\]/.test(line));
if (code !== 0 || failed.length > 0) console.log(lines.slice(-60).join('\n'));
console.log(`${passed} of Redis's own tests passed, ${failed.length} failed; the suite ended with ${code}`);
process.exit(code === 0 && failed.length === 0 && passed > 0 ? 0 : 1);
