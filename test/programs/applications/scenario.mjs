// What the checks of scripts/interop/interop-applications.mjs share. A request to the web process adds a job, which calls `gate` in the worker.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

export const bin = fileURLToPath(new URL('../../../lib/dcache-bin.js', import.meta.url));
export const secret = 'the0secret0of0the0application';
export const gate = 'http://127.0.0.1:4000';
export const scratch = mkdtempSync(join(tmpdir(), 'dcache-application-'));
let log = '';
process.on('exit', (code) => {
  if (code !== 0) console.error(log.slice(-6_000));
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
});

/** The jobs that were added and have not got their answer, and those among them that wait for it. */
const open = new Set();
const held = new Map();
let isHolding = false;
let lastId = 0;
createServer((request, response) => {
  const id = Number(request.url.slice(1));
  const answer = () => response.end('{}') && open.delete(id);
  if (!isHolding) return answer();
  held.set(id, answer);
  response.once('close', () => held.delete(id));
}).listen(4000, '127.0.0.1');

export async function until(what, check) {
  for (const endMs = Date.now() + 300_000; !(await check()); await sleep(200)) assert.ok(Date.now() < endMs, what);
}

/** Starts a process. The check fails if it ends without `signal`, unless it is a `task`. */
export function start([file, ...args], env = {}, { isTask = false } = {}) {
  const child = spawn(file, args, { env: { ...process.env, HOME: scratch, ...env } });
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (log += text));
  const ended = once(child, 'exit').then(([code]) =>
    assert.ok(isTask ? code === 0 : child.killed, `${args.join(' ')} has ended with ${code}`),
  );
  return { ended, signal: (name) => child.kill(name) && ended };
}

export const answers = (url) =>
  fetch(url).then(
    ({ ok }) => ok,
    () => false,
  );

/** Adds ten jobs, and resolves when one of them runs. That one waits for `release`. */
export async function addJobs(url) {
  isHolding = true;
  for (let count = 0; count < 10; count++) {
    open.add(++lastId);
    await until('a job is added', () => answers(`${url}?id=${lastId}`));
  }
  await until('a job runs', () => held.size > 0);
}

function release() {
  for (const answer of held.values()) answer();
}

export async function finishJobs(after) {
  isHolding = false;
  release();
  await until(`all jobs are done after ${after}`, () => open.size === 0);
  assert.ok(!log.includes(secret), 'the log has the secret');
  console.log(`  the jobs are done after ${after}`);
}

export function startPostgres() {
  const programs = `/usr/lib/postgresql/${readdirSync('/usr/lib/postgresql').at(-1)}/bin`;
  const run = (name, ...args) =>
    execFileSync('runuser', ['-u', 'postgres', '--', `${programs}/${name}`, '-D', `${scratch}/pg`, ...args], {
      cwd: scratch,
      stdio: 'ignore',
    });
  chmodSync(scratch, 0o1777);
  run('initdb', '--auth=trust', '--no-sync');
  run('pg_ctl', 'start', '-o', `-F -k ${scratch}`);
}

/**
 * Runs web and worker on one folder, and ends the process. Without `repeatsJobs`, the application gives up a job whose worker has died.
 * `setup` are commands that end by themselves.
 */
export async function checkApplication({ flags = [], env, setup = [], web, worker, readyUrl, addUrl, repeatsJobs }) {
  let folder = 'first';
  const run = (command, options) => {
    const data = ['--data-dir', join(scratch, folder), '--backup', `file://${scratch}/backup`];
    return start(
      [process.execPath, bin, 'run', ...data, ...flags, '--', ...command],
      { ...env, DCACHE_SECRET: secret },
      options,
    );
  };
  const startWeb = async () => {
    const started = run(web);
    await until('the web process serves', () => answers(readyUrl));
    return started;
  };
  for (const command of setup) await run(command, { isTask: true }).ended;
  let [webProcess, workerProcess] = [await startWeb(), run(worker)];

  await addJobs(addUrl);
  if (!repeatsJobs) for (const id of held.keys()) open.delete(id);
  await workerProcess.signal('SIGKILL');
  held.clear();
  workerProcess = run(worker);
  await finishJobs('a kill of the worker');

  await addJobs(addUrl);
  await webProcess.signal('SIGKILL');
  await finishJobs('a kill of the holder');
  webProcess = await startWeb();

  await addJobs(addUrl);
  const stopped = Promise.all([webProcess, workerProcess].map((one) => one.signal('SIGTERM')));
  // The worker finishes its job after the signal.
  const releasing = setInterval(release, 3_000);
  await stopped;
  clearInterval(releasing);
  assert.ok(open.size > 0, 'some jobs are left for the next deployment');
  folder = 'second';
  await startWeb();
  run(worker);
  await finishJobs('a deployment with an empty folder');
  for (const line of log.match(/^dcache: (?!detected a slow request|Redis at).*/gm) ?? []) console.log(`  ${line}`);
  process.exit();
}
