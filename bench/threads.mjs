// The processor time of the threads of a node for each operation, without and with --io-threads. The load comes from
// this process, with 64 connections and values of 100 bytes. For gRPC, 8 connections have 8 concurrent calls each. Needs
// Linux. Options: --threads N (2), --rounds N (3), --seconds S (2), --only gRPC
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { parseArgs } from 'node:util';
import { Client } from '#client';
import { Bench, median } from './cluster.mjs';

const { values } = parseArgs({
  options: {
    threads: { type: 'string', default: '2' },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '2' },
    only: { type: 'string', default: '' },
  },
});
const [threads, rounds, seconds] = [values.threads, values.rounds, values.seconds].map(Number);
const connections = 64;
const callsOfConnection = 8;
const value = 'x'.repeat(100);

const resp = (...args) => `*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`;

/** Operations, each with the node that serves it. `of` makes the request of a connection, and `call` makes a gRPC call. */
const operations = [
  { name: 'RESP GET, local', node: 'local', of: (key) => resp('GET', key) },
  { name: 'HTTP GET, local', node: 'local', of: (key) => http(`GET /${key}`) },
  { name: 'gRPC Get, local', node: 'local', call: (client, key) => client.get(key) },
  { name: 'RESP MGET, local', node: 'local', of: (key) => resp('MGET', key, 'key1', 'missing') },
  { name: 'RESP GET, linearizable', node: 'linearizable', of: (key) => resp('GET', key) },
  { name: 'HTTP GET, linearizable', node: 'linearizable', of: (key) => http(`GET /${key}`) },
  { name: 'RESP SET', node: 'linearizable', of: (key) => resp('SET', key, value) },
  { name: 'HTTP POST', node: 'linearizable', of: (key) => http(`POST /${key}`, value) },
  { name: 'gRPC Get, linearizable', node: 'linearizable', call: (client, key) => client.get(key) },
  { name: 'gRPC Set', node: 'linearizable', call: (client, key) => client.set(key, value) },
  { name: 'gRPC Set, one busy key', node: 'linearizable', call: (client) => client.set('busy', value) },
];

const bench = new Bench();
try {
  const kinds = [0, threads].flatMap((count) => ['local', 'linearizable'].map((level) => ({ count, level })));
  const nodes = [];
  for (const { count, level } of kinds) {
    const flags = ['--resp', '--read-consistency', level, '--io-threads', String(count), '--io-threads-mode', 'always'];
    const [node] = await bench.cluster(() => flags, [], { count: 1 });
    nodes.push({ ...node, count, level });
  }
  console.log(`µs of processor time for each operation, medians of ${rounds} rounds\n`);
  row('', 'one thread', 'main thread', 'I/O threads', 'ops/s before', 'ops/s after');
  for (const operation of operations.filter(({ name }) => name.includes(values.only))) {
    const results = [];
    for (let round = 0; round < rounds; round++) {
      const measured = [];
      for (const node of nodes) if (node.level === operation.node) measured.push(await measure(node, operation));
      results.push(measured);
    }
    const of = (index, field) => median(results.map((measured) => measured[index][field]));
    const cells = [of(0, 'main'), of(1, 'main'), of(1, 'threads')];
    row(operation.name, ...cells.map((us) => us.toFixed(1)), Math.round(of(0, 'rate')), Math.round(of(1, 'rate')));
  }
  console.log(`
If each thread has a core, a node with N I/O threads does at most 1,000,000 / (main thread) operations a second, and at most
N x 1,000,000 / (I/O threads).`);
} finally {
  bench.end();
}

/** Processor time in µs for each operation: of the main thread, and of all I/O threads. */
async function measure({ rpc, child }, { of, call }) {
  let done = 0;
  const onDone = () => done++;
  const keys = Array.from({ length: connections }, (_, index) => `key${index}`);
  for (const key of keys) await answerOf(rpc, http(`POST /${key}`, value));
  const stops = call
    ? Array.from({ length: connections / callsOfConnection }, () =>
        callAgain(rpc, keys.splice(0, callsOfConnection), call, onDone),
      )
    : await Promise.all(keys.map((key) => sendAgain(rpc, of(key), onDone)));
  await new Promise((resolve) => setTimeout(resolve, 500));
  const [before, cpu, startMs] = [done, cpuOf(child), performance.now()];
  await new Promise((resolve) => setTimeout(resolve, seconds * 1_000));
  const [count, cpuAfter, ms] = [done - before, cpuOf(child), performance.now() - startMs];
  await Promise.all(stops.map((stop) => stop()));
  return {
    main: (cpuAfter.main - cpu.main) / count,
    threads: (cpuAfter.threads - cpu.threads) / count,
    rate: (count / ms) * 1_000,
  };
}

/** As `sendAgain`, for one concurrent gRPC call per key, on a connection of their own. */
function callAgain(port, keys, call, onDone) {
  const client = new Client({ address: `127.0.0.1:${port}` });
  let isStopped = false;
  const run = async (key) => {
    while (!isStopped) {
      await call(client, key);
      onDone();
    }
  };
  const runs = keys.map(run);
  return async () => {
    isStopped = true;
    await Promise.all(runs);
    await client.close();
  };
}

function row(...cells) {
  console.log(cells.map((cell, i) => (i === 0 ? String(cell).padEnd(24) : String(cell).padStart(14))).join(''));
}

/** Processor time of the main thread, of all I/O threads, and of all threads of a process, in µs. */
function cpuOf({ pid }) {
  const cpu = { main: 0, threads: 0, all: 0 };
  for (const id of readdirSync(`/proc/${pid}/task`)) {
    const task = `/proc/${pid}/task/${id}`;
    const us = Number(readFileSync(`${task}/schedstat`, 'latin1').split(' ')[0]) / 1_000;
    cpu.all += us;
    if (Number(id) === pid) cpu.main += us;
    else if (readFileSync(`${task}/comm`, 'latin1').startsWith('io-')) cpu.threads += us;
  }
  return cpu;
}

/** Requests are plain bytes, because a client library would take more processor time than a node. */
function http(line, body = '') {
  return `${line} HTTP/1.1\r\nhost: localhost\r\n${body && `content-length: ${body.length}\r\n`}\r\n${body}`;
}

/** Sends a request again whenever it is answered, also after the server has ended the connection. Returns a function that ends this. */
async function sendAgain(port, request, onDone) {
  let socket;
  const open = () => {
    const own = connect({ port, host: '127.0.0.1', noDelay: true });
    own.on('data', () => {
      onDone();
      own.write(request);
    });
    own.on('end', () => {
      own.destroy();
      open();
    });
    own.write(request);
    socket = own;
  };
  open();
  await once(socket, 'connect');
  return () => socket.destroy();
}

async function answerOf(port, request) {
  const socket = connect(port, '127.0.0.1');
  socket.write(request);
  await once(socket, 'data');
  socket.destroy();
}
