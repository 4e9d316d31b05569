// Helpers of checks.mjs. They need no package, because they also run in the guest.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

/** All containers, volumes and networks of a run have this in their names. */
export const prefix = `dcache-test-${Date.now().toString(36)}`;

/** `line` is split at spaces, and `words` are not. */
export async function docker(line, ...words) {
  const args = [...line.split(' ').filter(Boolean), ...words];
  const { stdout, stderr } = await promisify(execFile)('docker', args, { maxBuffer: 2 ** 26 });
  return (args[0] === 'logs' ? stdout + stderr : stdout).trim();
}

/** The names of this run's containers, volumes or networks. */
export async function list(kind) {
  const format = kind === 'container' ? '{{.Names}} --all' : '{{.Name}}';
  return (await docker(`${kind} ls --filter name=${prefix} --format ${format}`)).split('\n').filter(Boolean);
}

export async function removeAll() {
  for (const name of await list('container')) await docker(`rm --force --volumes ${name}`);
  for (const kind of ['volume', 'network']) for (const name of await list(kind)) await docker(`${kind} rm ${name}`);
}

export async function stateOf(name) {
  return JSON.parse(await docker(`inspect ${name}`))[0].State;
}

/** Waits until `check` resolves with a true value. Fails at once if the container ends. */
export async function until(name, what, check) {
  for (const endMs = Date.now() + 300_000; !(await check().catch(() => false)); await sleep(3_000)) {
    const state = await stateOf(name);
    assert.ok(state.Running && Date.now() < endMs, `waited until ${name} ${what}: ${JSON.stringify(state)}`);
  }
}

export function untilHealthy(name) {
  return until(name, 'is healthy', async () => (await stateOf(name)).Health.Status === 'healthy');
}

/** The container must end by itself at SIGTERM, and the kernel must not have killed any of its processes. */
export async function stop(name) {
  await docker(`stop -t 60 ${name}`);
  const { ExitCode, OOMKilled } = await stateOf(name);
  assert.deepEqual({ name, ExitCode, OOMKilled }, { name, ExitCode: 0, OOMKilled: false });
}

export async function hostPort(name, port) {
  return Number(/:(\d+)$/m.exec(await docker(`port ${name} ${port}`))[1]);
}

/** Sends inline Redis commands in one pipeline, and returns the lines of their replies. */
export async function send(port, commands) {
  const socket = connect(port, '127.0.0.1').setTimeout(120_000, () => socket.destroy(new Error('no reply')));
  socket.write(`${commands.join('\r\n')}\r\nECHO end\r\n`);
  const lines = [];
  try {
    for await (const line of createInterface({ input: socket, crlfDelay: Number.POSITIVE_INFINITY })) {
      if (line === 'end') return lines.slice(0, -1);
      lines.push(line);
    }
    throw new Error(`the connection has ended after: ${lines.at(-1)}`);
  } finally {
    socket.destroy();
  }
}
