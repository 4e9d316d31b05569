// Measures the processor time of writes and reads in clusters of more and more nodes. All nodes run on this machine, so
// their throughput says nothing. The leader has a process of its own, and the others share some. The time that idle nodes
// need is measured before, and subtracted.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { eventually } from '#testing';
import { Bench, processorMs } from './cluster.mjs';
import { command, load } from './fill.mjs';

const program = join(dirname(fileURLToPath(import.meta.url)), 'several-nodes.mjs');
const perProcess = 10;
const writes = 30_000;
const singles = 1_000;
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const set = (key) => command('SET', `key-${key % 5_000}`, 'x'.repeat(100));
const get = (key) => command('GET', `key-${key % 5_000}`);

/** Starts processes with `count` nodes together. Returns the processes, and the port of the last node. */
async function startOthers(leader, count) {
  const children = [];
  let port;
  for (let first = 0; first < count; first += perProcess) {
    const names = Array.from({ length: Math.min(perProcess, count - first) }, (_, at) => `other${first + at}`);
    const child = spawn(process.execPath, [program, `127.0.0.1:${leader.serf}`, ...names], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    children.push(child);
    const [ports] = await once(child.stdout, 'data');
    port = Number(String(ports).trim().split(',').at(-1));
  }
  return { children, port };
}

/** Returns the figures of a row: the processor time of the leader and of all nodes for each request, in microseconds. */
async function measure(count) {
  const bench = new Bench();
  let children = [];
  try {
    const leader = await bench.node('leader', undefined, () => ['--resp', '--max-bytes', '64mb']);
    const status = async () => (await fetch(`http://127.0.0.1:${leader.rpc}/-/status`)).json();
    await eventually('the leader is ready', async () => (await status()).isReady);
    const others = await startOthers(leader, count - 1);
    children = others.children;
    const voters = Math.min(5, count);
    await eventually('all nodes are members', async () => {
      const { servers } = await status();
      return servers.length === count && servers.filter(({ voteStatus }) => voteStatus === 'Voter').length === voters;
    });
    const used = () => [leader.child, ...children].map(processorMs);
    // What the start has left to do must not count.
    await pause(3_000);
    const before = used();
    await pause(3_000);
    const idle = used().map((ms, at) => (ms - before[at]) / 3_000);
    // On a busy machine, idle nodes get less time than before, so what is subtracted for all of them is too much.
    const isIdleSmall = idle.reduce((sum, part) => sum + part, 0) < 0.3;
    const cost = async (port, requests, perBatch, request, connections) => {
      const start = used();
      const tookMs = await load(port, perBatch, requests, request, connections);
      // The followers apply the last entries after the answer.
      await pause(300);
      const times = used().map((ms, at) => ms - start[at] - idle[at] * (tookMs + 300));
      const perRequest = (ms) => Math.round((ms * 1_000) / requests);
      return [perRequest(times[0]), isIdleSmall ? perRequest(times.reduce((sum, ms) => sum + ms, 0)) : '–'];
    };
    const figures = [
      ...(await cost(leader.rpc, writes, 64, set, 4)),
      ...(await cost(leader.rpc, singles, 1, set, 1)),
      ...(await cost(others.port, writes, 64, get, 4)),
    ];
    if ((await status()).role !== 'leader') throw new Error('the leader has changed');
    return [...figures, ((100 * idle.reduce((sum, part) => sum + part, 0)) / count).toFixed(1)];
  } finally {
    for (const child of children) child.kill('SIGKILL');
    bench.end();
  }
}

/** Prints one row for each number of nodes. */
export async function compareNodes(counts) {
  console.log('\nµs of processor time for a request');
  const groups = ['', '256 writes at a time', '1 write at a time', '256 reads at a follower'];
  console.log(groups.map((name) => name.padEnd(name === '' ? 10 : 24)).join(''));
  const columns = ['leader', 'all', 'leader', 'all', 'leader', 'all', '% of a core, idle'];
  console.log(`${'nodes'.padEnd(10)}${columns.map((name) => name.padEnd(12)).join('')}`);
  for (const count of counts) {
    const figures = await measure(count).catch((error) => [`not measured: ${error.message}`]);
    console.log(`${String(count).padEnd(10)}${figures.map((figure) => String(figure).padEnd(12)).join('')}`);
  }
}
