// Runs Redis's own tests for all types that dcache has, keys, expiry, transactions, scripts and similar commands against a node.
// Downloads them in Debian's source package of redis to a temporary folder. `interop-redis.txt` lists the excluded
// tests with their reasons. Exits with 1 if a test fails; in CI, also if the package cannot be downloaded.
// The commands that Redis 7.0 lacks get the tests of Redis 8.0. Arguments choose some units, such as `scripting`, or `newer`.
// Some units also run through a follower of three nodes. With `--follower`, all chosen units of Redis 7.0 do. That takes too long for CI.
// `--quick` leaves out the three longest units, and the tests with long random loops.
import { spawn } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { dcacheBin, forceIoThreads, freePort } from '#testing';
import { downloadSource, run } from './debian-source.mjs';

forceIoThreads();

/** These units take half of the time, and do not depend on timing. They run on a second node, beside the others. */
const longUnits = ['type/list-2', 'type/list-3', 'hyperloglog'];
/** These run on a node of their own, so that both processors have about the same work. */
const otherUnits = ['sort', 'scan'];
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
  ],
  ...['keyspace', 'dump', 'expire', 'multi', 'latency-monitor'],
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
/** The units of Redis 8.0 for later commands. Of all but the first one, only these tests run. */
const newerUnits = ['type/hash-field-expire', 'type/hash', 'type/zset', 'type/stream', 'scan'];
const newerTests = /^ *test .*(HGETDEL|ZRANK\/ZREVRANK basics|XREAD last element|XREAD: read last|NOVALUES)/;
/**
 * These units always run through a follower of three nodes, too. The others send up to hundreds of thousands of single commands, or
 * depend on timing.
 */
const followerUnits = [
  ...['multi', 'pubsub', 'type/stream-cgroups', 'scripting', 'functions'],
  ...['type/incr', 'keyspace', 'dump', 'introspection-2', 'info-command', 'protocol'],
];
/** Scripts run on the leader. So a follower cannot show their commands to monitors, and tracks all keys that they are given. */
const excludedOnFollower = ['/^MONITOR can log commands issued by', '/^Tracking only occurs for scripts when'];
/** Excludes tests that need another setup or test-only commands. */
const withoutTags = '-needs:debug -needs:repl -needs:reset -needs:config-maxmemory -external:skip';
/** On two cores, the units of each node take up to five minutes, and several times as long through a follower. */
const limitMs = process.argv.includes('--follower') ? 7_200_000 : 1_200_000;

// Each node and each suite is ended at the exit.
process.setMaxListeners(20);
const folder = mkdtempSync(join(tmpdir(), 'dcache-redis-suite-'));
process.on('exit', () => rmSync(folder, { recursive: true, force: true }));

/** Downloads the sources of a release of Debian, and returns their folder. */
function download(version, release) {
  const place = mkdtempSync(join(folder, 'source-'));
  const archive = downloadSource('redis', place, release);
  if (!basename(archive).startsWith(`redis_${version}.`))
    throw new Error(`the source package of this Debian release is not Redis ${version}`);
  run('tar', ['-xzf', archive], place);
  run('tclsh', ['/dev/null'], place);
  return join(
    place,
    readdirSync(place).find((name) => name.startsWith(`redis-${version}.`)),
  );
}

/** Changes a unit in the temporary folder. */
function edit(sources, unit, change) {
  const file = join(sources, `tests/unit/${unit}.tcl`);
  writeFileSync(file, change(readFileSync(file, 'latin1')), 'latin1');
}

/** Starts a node, which bootstraps a cluster or joins another node. Returns its ports. */
async function startNode(other) {
  const [rpc, serf] = [await freePort(), await freePort()];
  const args = ['--resp', '--http', '--id', `suite-${rpc}`, '--serf-addr', `127.0.0.1:${serf}`, '--rpc-port', `${rpc}`];
  const joining = other ? ['--join', `127.0.0.1:${other.serf}`] : ['--bootstrap'];
  const node = spawn(process.execPath, [dcacheBin, ...args, ...joining], { stdio: 'ignore' });
  process.on('exit', () => node.kill('SIGKILL'));
  for (let tries = 0; tries < 600; tries++) {
    const isReady = await fetch(`http://127.0.0.1:${rpc}/-/ready`).then(
      ({ ok }) => ok,
      () => false,
    );
    if (isReady) return { rpc, serf };
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  throw new Error('the node did not start');
}

/** Returns the port of a single node, or of a follower of three. */
async function startServer(isFollower) {
  const first = await startNode();
  return (isFollower ? (await Promise.all([startNode(first), startNode(first)]))[1] : first).rpc;
}

let source;
let newerSource;
try {
  source = download('7.0');
  newerSource = download('8.0', 'trixie');
} catch (error) {
  console.log(`Redis's tests did not run, because their source package could not be downloaded.\n${error.message}`);
  process.exit(process.env.DCACHE_CI ? 1 : 0);
}

const excluded = readFileSync(new URL('./interop-redis.txt', import.meta.url), 'utf8')
  .split('\n')
  .filter((line) => line !== '' && !line.startsWith('#'));
if (process.argv.includes('--quick')) excluded.push('/[Ff]uzz|[Ss]tress');

// The tests of the debugger are marked as needing DEBUG and their own server, but they use neither.
edit(source, 'scripting', (text) =>
  text.replace(/ needs:debug external:skip(?="\}\} \{\s+test \{Test scripting debug)/, ''),
);
// Two tests publish on a second connection without waiting for the three replies to UNSUBSCRIBE, which is a race.
edit(source, 'pubsub', (text) =>
  text.replace(/^ *p?unsubscribe \$rd1\n(?= *assert_equal 0 \[r publish)/gm, (line) => line + '$rd1 read\n'.repeat(3)),
);
// The tests of expiring fields use DEBUG only to delay their removal, and count removed fields in INFO. Their last part needs AOF and replicas.
edit(newerSource, newerUnits[0], (text) =>
  text
    .slice(0, text.lastIndexOf('\nstart_server {'))
    .replaceAll('external:skip needs:debug', 'hash')
    .replace(
      /^ *(r debug set-active-expire|r config set sanitize-dump-payload|assert_equal \[s expired_subkeys\]).*$/gm,
      '',
    ),
);
// A test that is named `other` is excluded.
for (const unit of newerUnits.slice(1))
  edit(newerSource, unit, (text) =>
    text.replace(/^( *test ["{]).*$/gm, (line, head) =>
      newerTests.test(line) ? line : line.replace(head, `${head}other `),
    ),
  );

/** Runs units on a node of their own, and prints the result. Returns whether all tests have passed. */
async function passes(names, title, { sources = source, isFollower = false } = {}) {
  // The suite empties its temporary folder, and uses the 32 ports below `--baseport`.
  const cwd = mkdtempSync(join(folder, 'suite-'));
  cpSync(sources, cwd, { recursive: true });
  writeFileSync(join(cwd, 'excluded'), [...excluded, ...(isFollower ? excludedOnFollower : [])].join('\n'));
  const basePort = (await freePort({ count: 32 })) + 32;
  const args = [
    ...[
      'tests/test_helper.tcl',
      '--host',
      '127.0.0.1',
      '--port',
      `${await startServer(isFollower)}`,
      '--baseport',
      `${basePort}`,
    ],
    ...[
      '--durable',
      '--ignore-encoding',
      '--ignore-digest',
      '--skipfile',
      join(cwd, 'excluded'),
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
  const slow = lines.filter((line) => /^ *\d\d+ seconds - /.test(line));
  if (slow.length > 0) console.log(slow.join('\n'));
  console.log(`${title}: ${passed} of Redis's own tests passed, ${failed.length} failed; the suite ended with ${code}`);
  return code === 0 && failed.length === 0 && passed > 0;
}

const isFollower = process.argv.includes('--follower');
const chosen = process.argv.slice(2).filter((name) => !name.startsWith('--'));
const groups =
  chosen.length > 0
    ? [chosen.filter((name) => name !== 'newer')].filter(({ length }) => length > 0)
    : [units, otherUnits, ...(process.argv.includes('--quick') ? [] : [longUnits])];
const waiting = groups.map((names) => [names, names === units ? 'most units' : names.join(', '), { isFollower }]);
if (chosen.length === 0 && !isFollower) waiting.push([followerUnits, 'through a follower', { isFollower: true }]);
if (chosen.length === 0 || chosen.includes('newer')) waiting.push([newerUnits, 'Redis 8.0', { sources: newerSource }]);
const results = [];
async function work() {
  while (waiting.length > 0) results.push(await passes(...waiting.shift()));
}
// A client and its node take turns, so two runs use two processors.
await Promise.all([work(), work()]);
process.exit(results.every(Boolean) ? 0 : 1);
