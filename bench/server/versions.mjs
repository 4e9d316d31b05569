// Compares releases of Node.js: the processor time of one node for each request, relative to Node.js 20. All nodes run
// at the same time, and the releases take turns. With `--releases DIR`, the releases are installed there and stay.
import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import { eventually, freePort } from '@dcache/testing';
import { installNode, needPackagedNode } from '../../scripts/test/node-releases.mjs';
import { median, processorMs } from '../cluster.mjs';
import { command } from '../fill.mjs';
import { h2loadCase, keyValue, need, wrkCase } from './load.mjs';

const releases = ['20', '22', '24', '26'];
const bin = join(import.meta.dirname, '../../packages/server/bin/dcache.js');
const value = Buffer.alloc(100, 'v');

export async function versions(bench, { rounds, seconds, releases: folder = bench.folder }) {
  need('wrk', 'h2load');
  needPackagedNode();
  const nodes = [];
  for (const release of releases) nodes.push(await startNode(bench, release, folder));
  console.log(`processor time for each request of 100 bytes, one node, local reads; ratio to Node.js ${releases[0]}`);
  console.log(`  ${''.padEnd(10)}${nodes.map(({ version }) => version.padStart(18)).join('')}`);
  const all = nodes.map((node) => casesOf(bench, node));
  for (const name of Object.keys(all[0])) {
    for (const cases of all) await cases[name](1);
    const times = nodes.map(() => []);
    for (let round = 0; round < rounds; round++)
      for (const [i, { child }] of nodes.entries()) {
        const before = processorMs(child);
        const count = await all[i][name](seconds);
        times[i].push(((processorMs(child) - before) * 1_000) / count);
      }
    const cells = times.map((own) => {
      const ratio = median(own.map((time, round) => time / times[0][round]));
      return `${median(own).toFixed(1)} µs ${ratio.toFixed(2)}`.padStart(18);
    });
    console.log(`  ${name.padEnd(10)}${cells.join('')}`);
  }
}

async function startNode(bench, release, folder) {
  const program = join(installNode(release, folder), 'node');
  const port = await freePort();
  const args = ['--id', `node${release}`, '--bootstrap', '--addr', `127.0.0.1:${await freePort()}`];
  args.push('--rpc-port', String(port), '--http', '--grpc', '--resp', '--read-consistency', 'local');
  const child = bench.start(program, [bin, ...args, '--log-level', 'error']);
  await eventually(`Node.js ${release} serves`, async () => {
    const { ok } = await fetch(`http://127.0.0.1:${port}/key-1`, { method: 'PUT', body: value });
    return ok;
  });
  return { version: `Node.js ${release}`, release, port, child };
}

/** Each case runs for a number of seconds, and resolves with the number of requests. */
function casesOf(bench, { release, port }) {
  const url = `http://127.0.0.1:${port}`;
  const http = (method) => wrkCase(bench, { name: `${method} ${release}`, url, method });
  const grpc = (method, message) =>
    h2loadCase(bench, { name: method, url: `${url}/pb.Cache/${method}`, message, connections: 16, streams: 32 });
  const counted = (one) => async (seconds) => (await one.run(seconds)).count;
  return {
    'HTTP GET': counted(http('GET')),
    'HTTP SET': counted(http('POST')),
    'RESP GET': (seconds) => redis(port, command('GET', 'key-1'), seconds),
    'RESP SET': (seconds) => redis(port, command('SET', 'key-1', value), seconds),
    'gRPC GET': counted(grpc('Get', keyValue('key-1', 0))),
    'gRPC SET': counted(grpc('Set', keyValue('key-1', 100))),
  };
}

/** Sends a command on 64 connections, one at a time on each. */
async function redis(port, request, seconds) {
  const endMs = performance.now() + seconds * 1_000;
  const counts = await Promise.all(
    Array.from({ length: 64 }, async () => {
      const socket = connect(port, '127.0.0.1').setNoDelay(true);
      await once(socket, 'connect');
      let count = 0;
      const ended = new Promise((resolve) => {
        socket.on('data', () => {
          count++;
          if (performance.now() < endMs) socket.write(request);
          else resolve();
        });
      });
      socket.write(request);
      await ended;
      socket.destroy();
      return count;
    }),
  );
  return counts.reduce((sum, count) => sum + count, 0);
}
