// Runs Redis's own tests for all types that dcache has, keys, expiry, transactions, scripts and similar commands against a node.
// Downloads them in Debian's source package of redis to a temporary folder. `interop-redis.txt` lists the excluded
// tests with their reasons. Exits with 1 if a test fails; in CI, also if the package cannot be downloaded.
// Arguments choose some units, such as `scripting`.
import { spawn } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { forceIoThreads, freePort } from '@dcache/testing';
import { downloadSource, run } from './debian-source.mjs';

forceIoThreads();

/** These units take half of the time, and do not depend on timing. They run on a second node, beside the others. */
const longUnits = ['type/list-2', 'type/list-3', 'hyperloglog'];
const units = [
  ...[
    'type/string',
    'type/incr',
    'type/hash',
    'type/set',
    'type/zset',
    'type/list',
    'type/stream',
    'type/stream-cgroups',
    'sort',
  ],
  ...['keyspace', 'dump', 'expire', 'scan', 'multi', 'latency-monitor'],
  ...[
    'bitops',
    'bitfield',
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
/** On two cores, the units of each node take up to five minutes. */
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

/** Runs units on a node of their own, and prints the result. Returns whether all tests have passed. */
async function passes(names, title) {
  // The suite empties its temporary folder, and uses the 32 ports below `--baseport`.
  const cwd = mkdtempSync(join(folder, 'suite-'));
  cpSync(source, cwd, { recursive: true });
  const basePort = (await freePort({ count: 32 })) + 32;
  const args = [
    ...['tests/test_helper.tcl', '--host', '127.0.0.1', '--port', `${await startNode()}`, '--baseport', `${basePort}`],
    ...[
      '--durable',
      '--ignore-encoding',
      '--ignore-digest',
      '--skipfile',
      join(folder, 'excluded'),
      '--tags',
      withoutTags,
    ],
    ...names.flatMap((unit) => ['--single', `unit/${unit}`]),
  ];
  const suite = spawn('tclsh', args, { cwd, stdio: ['ignore', 'pipe', 'inherit'], timeout: limitMs });
  process.on('exit', () => suite.kill());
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
  console.log(`${title}: ${passed} of Redis's own tests passed, ${failed.length} failed; the suite ended with ${code}`);
  return code === 0 && failed.length === 0 && passed > 0;
}

const chosen = process.argv.slice(2);
const groups = chosen.length > 0 ? [chosen] : [units, longUnits];
const results = await Promise.all(
  groups.map((names) => passes(names, names === units ? 'most units' : names.join(', '))),
);
process.exit(results.every(Boolean) ? 0 : 1);
