// Shared code of the benchmarks: processes that end with the benchmark, a cluster of three nodes, medians.
import { spawn } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { get } from 'node:https';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { eventually, freePort } from '#testing';

const ownBin = join(dirname(fileURLToPath(import.meta.url)), '../lib/dcache-bin.js');

/** Everything that a benchmark has started or created. `end` removes it. */
export class Bench {
  #children = [];
  folder = mkdtempSync(join(tmpdir(), 'dcache-bench-'));

  /** Starts a process. Its error output is shown unless `quiet`. */
  start(command, args, quiet = false) {
    return this.adopt(spawn(command, args, { stdio: ['ignore', 'ignore', quiet ? 'ignore' : 'inherit'] }));
  }

  /** Lets `end` send `signal` to a process. */
  adopt(child, signal = 'SIGKILL') {
    this.#children.push({ child, signal });
    return child;
  }

  /**
   * Starts `count` dcache nodes. The first one in the result is the leader. With `ca`, the path of a certificate,
   * requests to them use TLS. `bin` is the program of another version.
   */
  async cluster(flags = () => [], nodeFlags = [], { ca, count = 3, bin } = {}) {
    const nodes = [];
    for (let i = 1; i <= count; i++) nodes.push(await this.node(`node${i}`, nodes[0], flags, nodeFlags, bin));
    const isFormed = async () => {
      const views = await Promise.all(nodes.map(({ rpc }) => (ca ? statusByTls(rpc, ca) : statusOf(rpc))));
      const isWhole = views.every((view) => view.isReady && view.servers.length === count);
      return isWhole ? nodes.find((_, i) => views[i].role === 'leader') : undefined;
    };
    const leader = await eventually('the cluster forms', isFormed, 30_000 + 3_000 * count);
    return [leader, ...nodes.filter((node) => node !== leader)];
  }

  /**
   * Creates a node that joins `other`; without `other` it founds a cluster. `run` starts its process, and can start it
   * again.
   */
  async node(name, other, flags = () => [], nodeFlags = [], bin = ownBin) {
    const node = { name, rpc: await freePort(), serf: await freePort() };
    const args = ['--id', name, '--rpc-port', String(node.rpc), '--http', '--grpc'];
    args.push(...flags(node));
    if (!args.includes('--log-level')) args.push('--log-level', 'error');
    if (!args.includes('--addr')) args.push('--addr', `127.0.0.1:${node.serf}`);
    if (!args.includes('--engine'))
      args.push(...(other === undefined ? ['--bootstrap'] : ['--join', `127.0.0.1:${other.serf}`]));
    node.run = () => {
      node.child = this.start(process.execPath, [...nodeFlags, bin, ...args]);
    };
    node.run();
    return node;
  }

  /** Starts a node with `--engine`, and waits until it is ready. The engine must already accept connections. */
  async engineNode(name, url, flags = () => [], bin = ownBin) {
    const node = await this.node(name, undefined, (node) => ['--engine', url, ...flags(node)], [], bin);
    await eventually('the node is ready', async () => (await statusOf(node.rpc)).isReady);
    return node;
  }

  end() {
    // Clients first, so that they do not report their lost servers.
    for (const { child, signal } of this.#children.toReversed()) child.kill(signal);
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }
}

async function statusOf(port) {
  return (await fetch(`http://127.0.0.1:${port}/-/status`)).json();
}

function statusByTls(port, ca) {
  return new Promise((resolve, reject) => {
    const asked = get({ host: '127.0.0.1', port, path: '/-/status', ca: readFileSync(ca) }, async (response) => {
      let text = '';
      for await (const part of response) text += part;
      resolve(JSON.parse(text));
    });
    asked.on('error', reject);
  });
}

export function median(numbers) {
  return [...numbers].sort((a, b) => a - b)[Math.floor(numbers.length / 2)];
}

/** The median time of `count` calls, one after the other, in microseconds. */
export async function medianUs(count, call) {
  const times = [];
  while (times.length < count) {
    const startMs = performance.now();
    await call();
    times.push(1_000 * (performance.now() - startMs));
  }
  return median(times);
}

/** Returns what a process prints on stdout until it ends. */
export async function output(command, args) {
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  let text = '';
  for await (const part of child.stdout) text += part;
  return text;
}

/** Processor time of a process, with all its threads, in steps of 10 ms. */
export function processorMs({ pid }) {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ');
  return (Number(fields[11]) + Number(fields[12])) * 10;
}

/** CPU time of a process with all its threads, in microseconds. `schedstat` has the sum of `stat`, in finer steps. */
export function processorUs(child) {
  try {
    const tasks = `/proc/${child.pid}/task`;
    const timeOf = (task) => Number(readFileSync(`${tasks}/${task}/schedstat`, 'utf8').split(' ')[0]) / 1_000;
    return readdirSync(tasks).reduce((sum, task) => sum + timeOf(task), 0) || processorMs(child) * 1_000;
  } catch {
    return processorMs(child) * 1_000;
  }
}

/** The nodes with their leader first. On a busy machine, another one can take over. */
export async function byRole(nodes) {
  for (let tries = 0; tries < 100; tries++) {
    const roles = await Promise.all(
      nodes.map(async ({ rpc }) => (await (await fetch(`http://127.0.0.1:${rpc}/-/status`)).json()).role),
    );
    const leaders = nodes.filter((_, at) => roles[at] === 'leader');
    if (leaders.length === 1) return [...leaders, ...nodes.filter((node) => node !== leaders[0])];
    await sleep(100);
  }
  throw new Error('there is no leader');
}

/** Reads the options of the command line as text. `defaults` names all of them. */
export function optionsOf(defaults) {
  const options = Object.entries(defaults).map(([name, text]) => [
    name,
    { type: 'string', ...(text && { default: text }) },
  ]);
  return parseArgs({ options: Object.fromEntries(options) }).values;
}

export const numbers = (list) => list.split(',').map(Number);
