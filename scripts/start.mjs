// `npm start`: starts three nodes on this machine, to try dcache. Ctrl-C stops them. It leaves no files behind, except
// the logs of a node that failed. Other ports: `npm start -- --rpc-port 9300 --serf-port 9100` uses 9300 to 9302 and
// 9100 to 9102.
import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { createWriteStream, mkdtempSync, rmSync } from 'node:fs';
import { get } from 'node:http';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

const bin = join(dirname(fileURLToPath(import.meta.url)), '../lib/dcache-bin.js');
const isWindows = process.platform === 'win32';
const host = '127.0.0.1';
const [rpcPort, serfPort] = firstPorts();
const nodes = [0, 1, 2].map((i) => ({
  name: `node${i + 1}`,
  rpcPort: rpcPort + i,
  serfPort: serfPort + i,
  child: undefined,
}));
const logs = mkdtempSync(join(tmpdir(), 'dcache-start-'));
/**
 * If the cluster has not formed after this time, a message says so. If a node has ended by then, the script gives up.
 */
const formTimeoutMs = 30_000;
const stopTimeoutMs = 20_000;
let isStopping = false;
/** A node failed, so its log must remain after Ctrl-C. */
let keepsLogs = false;

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stop(0));
stopWithParent();

const taken = (
  await Promise.all(nodes.flatMap((node) => [probeTcp(node.rpcPort), probeTcp(node.serfPort), probeUdp(node.serfPort)]))
).filter(Boolean);
if (taken.length > 0) {
  console.error(
    `Cannot start: ${taken.join(', ')} on ${host} ${taken.length === 1 ? 'is' : 'are'} in use by another process.`,
  );
  console.error(
    `The three nodes need TCP ports ${rpcPort}-${rpcPort + 2} for clients, and TCP and UDP ports ${serfPort}-${serfPort + 2} for Serf. Stop the program that uses them, or choose other ports: npm start -- --rpc-port 9300 --serf-port 9100`,
  );
  rmSync(logs, { recursive: true, force: true });
  process.exit(1);
}

console.log('Starting three nodes …');
for (const node of nodes) startNode(node);
const servers = await formed();
if (!servers) {
  if (!isStopping) console.error('Failed to form a cluster, because a node exited.');
  keepsLogs ||= !isStopping;
  await stop(1);
} else {
  announce(servers);
}

/** Reads the first RPC port and the first Serf port from the command line. Each is the first of three. */
function firstPorts() {
  try {
    const { values } = parseArgs({
      options: { 'rpc-port': { type: 'string', default: '9200' }, 'serf-port': { type: 'string', default: '9000' } },
    });
    return ['rpc-port', 'serf-port'].map((name) => {
      const port = Number(values[name]);
      if (!Number.isInteger(port) || port < 1 || port > 65_533)
        throw new TypeError(`--${name} must be a port from 1 to 65533 (the first of three), got ${values[name]}`);
      return port;
    });
  } catch (error) {
    console.error(`Cannot start: ${error.message}`);
    process.exit(2);
  }
}

/**
 * npm forwards SIGINT and SIGTERM to this process, because package.json starts it with `exec`; otherwise only the shell
 * would get them. On Windows, `exec` is the file exec.cmd. A killed npm forwards nothing, but then this process gets another
 * parent, except on Windows. This is checked only if npm has started the script, because in the background a script may
 * outlive its shell.
 */
function stopWithParent() {
  if (process.env.npm_lifecycle_event !== 'start') return;
  const parent = process.ppid;
  setInterval(() => {
    if (process.ppid !== parent) stop(0);
  }, 500).unref();
}

function startNode(node) {
  const args = [
    '--id',
    node.name,
    '--serf-addr',
    `${host}:${node.serfPort}`,
    '--rpc-port',
    String(node.rpcPort),
    '--http',
    '--grpc',
    '--resp',
  ];
  args.push(...(node === nodes[0] ? ['--bootstrap'] : ['--join', `${host}:${nodes[0].serfPort}`]));
  const log = createWriteStream(join(logs, `${node.name}.log`));
  // The node runs in its own process group. The terminal sends Ctrl-C only to this process, which then stops the nodes
  // one after the other. On Windows, the nodes end with this process unless they are detached.
  node.child = spawn(process.execPath, [bin, ...args], { stdio: ['ignore', 'pipe', 'pipe'], detached: !isWindows });
  node.child.stdout.pipe(log, { end: false });
  node.child.stderr.pipe(log, { end: false });
  node.exited = new Promise((resolve) => node.child.once('exit', resolve));
  node.exited.then(() => {
    if (!isStopping) return reportExit(node);
  });
}

/** Reports the remaining nodes after a node has ended, and whether they can still write. */
async function reportExit(node) {
  // A node that ended by a signal was killed by the user, as suggested below. A node that ended with an error has a log
  // worth keeping.
  const isFailed = node.child.exitCode !== null && node.child.exitCode !== 0;
  keepsLogs ||= isFailed;
  const log = `Log${keepsLogs ? '' : ' (deleted on exit)'}: ${join(logs, `${node.name}.log`)}`;
  const left = nodes.filter(({ child }) => child && child.exitCode === null && child.signalCode === null);
  if (left.length === 0) {
    console.log(`${node.name} exited, and no nodes are running. Log: ${join(logs, `${node.name}.log`)}`);
    process.exit(1);
  }
  const names = left.map(({ name }) => name).join(' and ');
  const status = `${node.name} exited; ${names} ${left.length === 1 ? 'is' : 'are'} still running`;
  // A node that left is no longer a member. A killed node is a member until the others remove it.
  const view = await ask(left[0].rpcPort, '/-/status');
  const voters = view?.servers.filter((server) => server.voteStatus === 'Voter') ?? [];
  const alive = voters.filter((voter) => left.some(({ name }) => name === voter.id));
  if (voters.length === 0) console.log(`${status}. ${log}`);
  else if (alive.length * 2 > voters.length)
    console.log(`${status} (${alive.length} of ${voters.length} members). ${log}`);
  else
    console.log(
      `${status} (${alive.length} of ${voters.length} members). The cluster has lost its quorum: writes fail, and reads require ?consistency=local. To start over, press Ctrl-C and run npm start. ${log}`,
    );
}

/**
 * Resolves with the servers when every node sees three voters and the same leader. Undefined if that will not happen.
 * On a busy machine, it can take long.
 */
async function formed() {
  let tellAtMs = performance.now() + formTimeoutMs;
  while (!isStopping) {
    const views = await Promise.all(nodes.map((node) => ask(node.rpcPort, '/-/status')));
    const isFormed = views.every(
      (view) =>
        view?.isReady && view.servers.length === 3 && view.servers.every((server) => server.voteStatus === 'Voter'),
    );
    if (isFormed && new Set(views.map((view) => view.leader)).size === 1) return views[0].servers;
    const ended = nodes.filter(({ child }) => child.exitCode !== null || child.signalCode !== null);
    if (ended.length === nodes.length) return undefined;
    if (performance.now() > tellAtMs) {
      if (ended.length > 0) return undefined;
      console.log(`Still waiting for the nodes to form a cluster. Logs: ${logs}`);
      tellAtMs += formTimeoutMs;
    }
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  return undefined;
}

function announce(servers) {
  console.log('\nStarted a three-node cluster. Every node holds all data and accepts any request:\n');
  for (const server of servers) {
    const node = nodes.find((one) => one.name === server.id);
    const role = server.isLeader ? 'leader' : 'follower';
    console.log(`  ${server.id}  http://${server.rpcAddr}  ${role.padEnd(8)}  pid ${node.child.pid}`);
  }
  const leader = nodes.find((node) => servers.find((server) => server.isLeader)?.id === node.name);
  const [first, second] = nodes;
  // In PowerShell, `curl` is another program. The command prompt knows no single quotes.
  const [curl, kill, quote] = isWindows ? ['curl.exe', 'taskkill /f /pid', '"'] : ['curl', 'kill -9', "'"];
  console.log(`
Write to one node and read from another:

  ${curl} -X POST -d ${quote}this is the value${quote} http://localhost:${first.rpcPort}/hello
  ${curl} http://localhost:${second.rpcPort}/hello

Kill the leader and read again to see that no data is lost:

  ${kill} ${leader.child.pid}
  ${curl} http://localhost:${nodes.find((node) => node !== leader).rpcPort}/hello

Any Redis client works, too: redis-cli -p ${first.rpcPort}

List the members:

  node lib/dcache-client-bin.js --addr localhost:${second.rpcPort} --get-servers

Logs (deleted on exit): ${logs}
Press Ctrl-C to stop the cluster.`);
}

/** Stops all nodes. Each one leaves the cluster before it ends, except the last. */
async function stop(code) {
  if (isStopping) return;
  isStopping = true;
  console.log('\nStopping …');
  const hard = setTimeout(() => {
    for (const node of nodes) node.child?.kill('SIGKILL');
  }, stopTimeoutMs);
  for (const node of nodes) node.child?.kill('SIGINT');
  await Promise.all(nodes.map((node) => node.exited));
  clearTimeout(hard);
  if (keepsLogs) console.log(`Logs were saved in ${logs}`);
  else rmSync(logs, { recursive: true, force: true });
  process.exit(code);
}

function ask(port, path) {
  return new Promise((resolve) => {
    const request = get({ host, port, path, timeout: 1000, agent: false }, (response) => {
      let body = '';
      response.setEncoding('utf8').on('data', (part) => {
        body += part;
      });
      response.on('end', () => {
        try {
          resolve(JSON.parse(body));
        } catch {
          resolve(undefined);
        }
      });
    });
    request.on('error', () => resolve(undefined)).on('timeout', () => request.destroy());
  });
}

function probeTcp(port) {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error) =>
      resolve(error.code === 'EADDRINUSE' ? `TCP port ${port}` : `TCP port ${port} (${error.code})`),
    );
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(undefined)));
  });
}

function probeUdp(port) {
  return new Promise((resolve) => {
    const socket = createSocket('udp4');
    socket.once('error', () => resolve(`UDP port ${port}`));
    socket.bind({ address: host, port, exclusive: true }, () => socket.close(() => resolve(undefined)));
  });
}
