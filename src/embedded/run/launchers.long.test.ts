/**
 * Crosses what starts `dcache run`, what it starts, and how it is stopped. By default, each value appears at least
 * once. FULL_TESTS=1 runs all combinations, and includes pnpm and yarn if they are in the PATH.
 */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { silentLogger } from '#base';
import { dcacheBin, eventually, isFullRun } from '#testing';
import { embedRedis } from '../test/embedded.ts';
import { listWithPs } from './process-table.ts';

/** Its last write comes after a launcher has had time to end, and on a new connection, for which no node waits. */
const application = `import { Redis } from ${JSON.stringify(import.meta.resolve('ioredis'))};
const signals = [];
for (const name of ['SIGTERM', 'SIGINT']) process.on(name, () => signals.push(name) === 1 && setTimeout(finish, 1500));
async function finish() {
  await new Redis(process.env.REDIS_URL, { retryStrategy: null }).set('signals', signals.join());
  process.exit(7);
}
setInterval(() => {}, 1000);
console.log('application is up');`;

const works = (line: string): boolean => spawnSync('sh', ['-c', line], { cwd: tmpdir() }).status === 0;
const container = 'unshare --pid --kill-child --mount-proc';

const launchers = {
  supervisor: (line: string) => line,
  container: (line: string) => `${container} ${line}`,
  terminal: (line: string) => `script -qec 'exec ${line}' /dev/null`,
  npm: () => 'npm run wrapped',
};
const scripts = {
  'plain.sh': 'node app.mjs\necho the script continues',
  'trap.sh': "trap 'kill $pid; wait $pid; exit $?' TERM\nnode app.mjs & pid=$!\nwait",
  'cleanup.sh': 'trap "echo cleanup" EXIT\nnode app.mjs',
};
type Stop = 'SIGTERM' | 'SIGINT' | 'SIGKILL' | 'SIGTERM to all' | 'Ctrl-C';
type Case = readonly [launcher: keyof typeof launchers, command: string, stop: Stop];

const usualCases: readonly Case[] = [
  ['supervisor', 'npm start', 'SIGTERM to all'],
  ['supervisor', 'npm start', 'SIGKILL'],
  ['container', 'npm start', 'SIGTERM'],
  ['terminal', 'npm start', 'Ctrl-C'],
  ['npm', 'node app.mjs', 'SIGTERM'],
];

const scriptCases: readonly Case[] = [
  ['supervisor', 'sh plain.sh', 'SIGINT'],
  ['supervisor', 'sh trap.sh', 'SIGTERM'],
  ['supervisor', 'bash cleanup.sh', 'SIGTERM'],
  ['supervisor', 'npm run steps', 'SIGTERM'],
];

function allCases(): Case[] {
  const managers = ['npm', 'pnpm', 'yarn'].filter((name) => works(`${name} --version`));
  return ['node app.mjs', 'sh plain.sh', ...managers.map((name) => `${name} start`)].flatMap((command): Case[] => [
    ['supervisor', command, 'SIGTERM'],
    ['supervisor', command, 'SIGINT'],
    ['supervisor', command, 'SIGKILL'],
    ['supervisor', command, 'SIGTERM to all'],
    ['container', command, 'SIGTERM'],
    ['terminal', command, 'Ctrl-C'],
    ['npm', command, 'SIGTERM'],
  ]);
}

/** The exit code of the application, unless the signal has also ended a launcher. */
function expectedEndings([launcher, command, stop]: Case): unknown[] {
  if (stop === 'SIGKILL') return [stop];
  if (command === 'npm run steps') return [143, 'SIGTERM'];
  const reachesLauncher = (stop === 'SIGTERM to all' || stop === 'Ctrl-C') && !command.startsWith('node');
  if (!reachesLauncher && launcher !== 'npm' && !/cleanup|plain/.test(command)) return [7];
  // Process 1 cannot end itself with a signal.
  if (launcher === 'container') return [143];
  // pnpm and yarn may turn a signal into exit code 1.
  return [stop === 'Ctrl-C' ? 130 : stop.split(' ')[0], ...(/pnpm|yarn/.test(command) ? [1] : [])];
}

async function check(t: TestContext, one: Case): Promise<void> {
  const [launcher, command, stop] = one;
  const cwd = mkdtempSync(join(tmpdir(), 'dcache-launchers-'));
  const backup = `file://${cwd}/backup`;
  const line = `node ${dcacheBin} run --backup ${backup} --backup-interval 1h ${command}`;
  // With `exit`, every shell stays between the package manager and its script, as dash always does.
  const manifest = {
    scripts: { start: 'node app.mjs && exit', steps: '! node app.mjs && sleep 600', wrapped: `${line} && exit` },
  };
  const files = { ...scripts, 'app.mjs': application, 'package.json': JSON.stringify(manifest) };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
  const env = {
    PATH: `${dirname(process.execPath)}:${process.env['PATH']}`,
    HOME: cwd,
    npm_config_update_notifier: 'false',
  };
  const child = spawn('sh', ['-c', `exec ${launchers[launcher](line)}`], { cwd, env, detached: true });
  const remaining = () => listWithPs(`HOME=${cwd}`).filter(({ isMarked }) => isMarked);
  t.after(() => {
    for (const { pid } of remaining()) spawnSync('kill', ['-KILL', String(pid)]);
    rmSync(cwd, { recursive: true, force: true });
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  const ended = new Promise((resolve) => child.once('close', (code, signal) => resolve(signal ?? code)));
  await eventually('the application runs', () => output.includes('application is up'));
  assert.ok(remaining().length >= 2);

  const pid = launcher === 'container' ? remaining().find(({ parent }) => parent === child.pid)!.pid : child.pid!;
  if (stop === 'Ctrl-C') child.stdin.write('\x03');
  else if (stop === 'SIGTERM to all') process.kill(-pid, 'SIGTERM');
  else process.kill(pid, stop);
  const ending = await ended;
  assert.ok(expectedEndings(one).includes(ending), `ended with ${ending}: ${output}`);
  await eventually('no process remains', () => remaining().length === 0);
  assert.equal(output.includes('does not forward SIGTERM'), launcher === 'npm', output);
  assert.doesNotMatch(output, /the script continues/);
  if (stop === 'SIGKILL') return;

  await using redis = await embedRedis({ backup, logger: silentLogger });
  const client = new Redis(redis.url);
  const signals = await client.get('signals').finally(() => client.disconnect());
  assert.equal(signals, stop.startsWith('SIGTERM') ? 'SIGTERM' : 'SIGINT', output);
}

describe('the signal arrives once, and the last write is saved', {
  concurrency: 3,
  skip: process.platform !== 'linux',
}, () => {
  const hasContainers = works(`${container} true`);
  const cases = new Map(
    [...usualCases, ...(isFullRun ? [...scriptCases, ...allCases()] : [])].map((one) => [one.join(', '), one]),
  );
  for (const [name, one] of cases)
    if (one[0] !== 'container' || hasContainers) test(name, { timeout: 120_000 }, (t) => check(t, one));
});
