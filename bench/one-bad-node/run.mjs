// Runs one case in its own network namespace, with a further namespace for each node.
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { eventually } from '#testing';
import { Network } from '../../test/chaos/network.ts';
import { ownLib } from '../aging/stores.mjs';
import { Bench } from '../cluster.mjs';
import { serveCalls } from '../compare/calls.mjs';
import { openClients, openSentinelClients } from './clients.mjs';
import { startRedis } from './redis.mjs';

const warmUpMs = 4_000;
const faultMs = 20_000;
/** With twice this rate, the 15 kinds of clients and the nodes saturate two slow cores, and the results measure that. */
const intervalMs = 50;
const failedMs = 2_000;
const delayedMs = 500;
const slowMs = 250;
/** This process's address in the network. */
const application = { address: '10.9.0.254' };

const bench = new Bench();
process.on('exit', () => bench.end());
process.on('SIGTERM', () => process.exit(1));
serveCalls({ run });

async function run({ fault, role, storage }) {
  const network = await Network.create();
  const nodes = await createNodes(network);
  const addresses = nodes.map(({ address }) => address);
  const leader = await (storage === 'redis' ? startRedis(bench, nodes) : startCluster(nodes, storage));
  const clients = storage === 'redis' ? openSentinelClients(addresses) : await openClients(bench, addresses);
  const bad = role === 'leader' ? leader : nodes.find((node) => node !== leader);
  const others = nodes.filter((node) => node !== bad);
  const cut = (peers) => Promise.all(peers.flatMap((peer) => [network.cut(bad, peer), network.cut(peer, bad)]));
  const inject = {
    killed: () => bad.kill('SIGKILL'),
    // Not even the kernel responds.
    vanished: () => bad.kill('SIGSTOP') && Promise.all([application, ...others].map((to) => network.cut(bad, to))),
    frozen: () => bad.kill('SIGSTOP'),
    'cut-off': () => cut(others),
    'one-link': () => cut([role === 'leader' ? others[0] : leader]),
    'hung-disk': () => writeFileSync(bad.slowDiskFile, '1000000'),
    restarted: () => bad.restart(),
    'slow-disk': () => writeFileSync(bad.slowDiskFile, '500'),
  }[fault];
  const pauses = monitorEventLoopDelay();
  setTimeout(() => {
    pauses.enable();
    inject();
  }, warmUpMs);
  return { results: await measure(clients), pauseMs: Math.round(pauses.max / 1e6) };
}

const ask = ({ address }, page) => fetch(`http://${address}:9200/-/${page}`);

/** Creates three hosts. A node's `start` runs a program on its host and disk, and `kill` signals all of its programs. */
async function createNodes(network) {
  const library = join(bench.folder, 'slow-disk.so');
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, fileURLToPath(new URL('./slow-disk.c', import.meta.url))]);
  const hosts = [await network.addHost(), await network.addHost(), await network.addHost()];
  return hosts.map((host, at) => {
    const [folder, slowDiskFile] = [join(bench.folder, `node${at}`), join(bench.folder, `slow${at}`)];
    mkdirSync(folder);
    const [program, ...args] = [...host.enter, 'env', `LD_PRELOAD=${library}`, `SLOW_DISK_FILE=${slowDiskFile}`];
    const children = [];
    let lastCommand;
    const start = (...command) => {
      lastCommand = command;
      children.push(bench.start(program, [...args, ...command], /* quiet */ true));
    };
    const restart = () =>
      children
        .pop()
        .once('exit', () => start(...lastCommand))
        .kill('SIGTERM');
    return {
      ...host,
      folder,
      slowDiskFile,
      start,
      restart,
      kill: (signal) => children.every((child) => child.kill(signal)),
    };
  });
}

/** Starts dcache on each node, and returns the leader. */
async function startCluster(nodes, storage) {
  for (const [at, { address, folder, start }] of nodes.entries())
    start(
      ...[process.execPath, join(ownLib, 'dcache-bin.js'), '--id', `node${at}`, '--addr', `${address}:9000`],
      ...['--http', '--grpc', '--redis-port', '6379', '--sentinel-port', '26379', '--insecure'],
      ...(at === 0 ? ['--bootstrap'] : ['--join', `${nodes[0].address}:9000`]),
      ...(storage === 'disk' ? ['--in-memory=false', '--data-dir', folder] : []),
    );
  for (const node of nodes)
    await eventually('three voters', async () => /^raft_voters 3/m.test(await (await ask(node, 'metrics')).text()));
  return eventually('a leader', async () => {
    const statuses = await Promise.all(nodes.map(async (node) => (await ask(node, 'status')).json()));
    return nodes[statuses.findIndex((status) => status.role === 'leader')];
  });
}

/** Starts each request when it is due, even if earlier requests are pending. Latency counts from the due time. */
async function measure(clients) {
  const faultAtMs = performance.now() + warmUpMs;
  const requests = [];
  for (let count = 0, dueMs = -warmUpMs; dueMs < faultMs; count++, dueMs += intervalMs) {
    const aheadMs = faultAtMs + dueMs - performance.now();
    if (aheadMs > 0) await sleep(aheadMs);
    for (const [client, send] of Object.entries(clients)) {
      const request = { client, dueMs, latencyMs: Number.POSITIVE_INFINITY };
      requests.push(request);
      send(`${encodeURIComponent(client)}:${count % 1_000}`, count % 10 < 3).then(
        () => (request.latencyMs = performance.now() - faultAtMs - dueMs),
        () => {},
      );
    }
  }
  await sleep(failedMs);
  const percent = (name, fromMs, toMs, limitMs) => {
    const some = requests.filter(({ client, dueMs }) => client === name && dueMs >= fromMs && dueMs < toMs);
    return Math.ceil((100 * some.filter(({ latencyMs }) => latencyMs > limitMs).length) / some.length);
  };
  const resultOf = (name) => ({
    first: percent(name, 0, 8_000, failedMs),
    delayed: percent(name, 0, 8_000, delayedMs),
    last: percent(name, faultMs - 10_000, faultMs, failedMs),
    slow: percent(name, 0, faultMs, slowMs),
  });
  return Object.fromEntries(Object.keys(clients).map((name) => [name, resultOf(name)]));
}
