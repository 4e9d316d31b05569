// The CPU time of Redis commands on values of real size, as a multiple of that of redis-server, with the same load on both in turn.
// Prints medians: Redis in microseconds, then the ratio of one node, or of the leader and its slower follower. Each size has keys
// of 64 MB in all, and the lengths of the values differ. Needs Linux.
// Options: --rows SET,GET   --sizes 10000,100000,1000000   --nodes 1,3   --rounds 5   --seconds 0.5   --connections 8
//          --warm-ups 6 (rounds that do not count)   --other BIN (another version in the same run)   --profile FOLDER
import { once } from 'node:events';
import { connect } from 'node:net';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Bench, byRole, median, numbers, optionsOf, processorUs } from './cluster.mjs';
import { ask, encoded, startRedis } from './redis.mjs';

const values = optionsOf({
  ...{ rows: '', sizes: '100,10000,100000,1000000', nodes: '1,3', rounds: '5', seconds: '0.5', connections: '8' },
  ...{ 'warm-ups': '6', other: '', profile: '' },
});
const [rounds, seconds, connections] = [values.rounds, values.seconds, values.connections].map(Number);
const sizes = numbers(values.sizes);
/** V8 needs some seconds to compile a path, and more on a busy machine. */
const warmUps = Number(values['warm-ups']);
const filler = Buffer.alloc(Math.max(...sizes) * 1.1, 'value');

const set = (key, bytes) => [
  `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${bytes}\r\n`,
  filler.subarray(0, bytes),
  '\r\n',
];
const random = (below) => Math.floor(Math.random() * below);

/** The parts of a request. `key` is any of the keys, and `own` is the one of this connection. `turn` counts its requests. */
const rows = {
  SET: ({ key, size }) => set(key, Math.floor(0.95 * size) + random(0.1 * size)),
  GET: ({ key }) => [encoded(['GET', key])],
  EXPIRE: ({ key }) => [encoded(['EXPIRE', key, '1000'])],
  GETEX: ({ key }) => [encoded(['GETEX', key, 'EX', '1000'])],
  STRLEN: ({ key }) => [encoded(['STRLEN', key])],
  APPEND: ({ own }) => [encoded(['APPEND', own, 'x'])],
  SETRANGE: ({ own, size }) => [encoded(['SETRANGE', own, String(random(size / 2)), 'changed'])],
  SETBIT: ({ own, size }) => [encoded(['SETBIT', own, String(random(size)), String(random(2))])],
  RENAME: ({ own, turn }) => [encoded(turn % 2 === 0 ? ['RENAME', own, `${own}:new`] : ['RENAME', `${own}:new`, own])],
};

/** Connects, and returns a function that sends one request and waits for its reply. */
async function caller(port) {
  let [missing, answer, fail] = [0, undefined, undefined];
  const callback = (length, bytes) => {
    if (missing === 0) {
      const line = bytes.latin1Slice(0, bytes.indexOf(10) + 1);
      if (line.includes('-')) return void fail(new Error(`port ${port} answers ${line}`));
      missing = line.length + (line[0] === '$' ? Number(line.slice(1)) + 2 : 0);
    }
    missing -= length;
    if (missing === 0) answer();
  };
  const socket = connect({
    port,
    host: '127.0.0.1',
    noDelay: true,
    onread: { buffer: Buffer.alloc(1 << 20), callback },
  });
  await once(socket, 'connect');
  socket.on('error', (error) => fail(error));
  const call = (parts) =>
    new Promise((...ends) => {
      [answer, fail] = ends;
      socket.cork();
      for (const part of parts) socket.write(part);
      socket.uncork();
    });
  return { call, socket };
}

const keysOf = (size) => Math.max(connections, Math.min(10_000, Math.floor(64e6 / size)));

async function fill(port, size) {
  await ask(port, ['FLUSHALL']);
  const { call, socket } = await caller(port);
  for (let at = 0; at < keysOf(size); at++) await call(set(`key:${at}`, size));
  socket.destroy();
}

/** Microseconds of each process for one request. The first process gets the requests. */
async function window(nodes, name, size) {
  const callers = await Promise.all(Array.from({ length: connections }, () => caller(nodes[0].rpc)));
  const before = nodes.map(({ child }) => processorUs(child));
  const endMs = performance.now() + seconds * 1_000;
  let count = 0;
  const run = async ({ call }, at) => {
    for (let turn = 0; turn % 2 === 1 || performance.now() < endMs; turn++, count++)
      await call(rows[name]({ key: `key:${random(keysOf(size))}`, own: `key:${at}`, size, turn }));
  };
  await Promise.all(callers.map(run));
  // Followers apply the last entries a moment later.
  await sleep(20);
  // A status contains the state hash, so no value is left unhashed.
  if (nodes[0].name) await byRole(nodes);
  const times = nodes.map(({ child }, at) => (processorUs(child) - before[at]) / count);
  for (const { socket } of callers) socket.destroy();
  return times;
}

/** The median ratios of the leader and of the slower follower. */
function cellOf(windows, references) {
  const ratio = (of) => median(windows.map((times, round) => of(times) / references[round][0])).toFixed(1);
  const leader = ratio(([time]) => time);
  return windows[0].length === 1 ? leader : `${leader} / ${ratio(([, ...times]) => Math.max(...times))}`;
}

const bench = new Bench();
try {
  const redis = await startRedis(bench);
  const flags = values.profile ? ['--cpu-prof', '--cpu-prof-dir', resolve(values.profile)] : [];
  const bins = values.other ? [undefined, resolve(values.other)] : [undefined];
  for (const count of numbers(values.nodes)) {
    const clusters = [];
    for (const bin of bins) clusters.push(await bench.cluster(() => ['--resp', '--drain', '0'], flags, { count, bin }));
    const servers = [async () => [redis], ...clusters.map((nodes) => () => byRole(nodes))];
    console.log(`\n${count} node(s)\n| command | bytes | Redis, µs | ratio |${values.other ? ' the other |' : ''}`);
    for (const size of sizes) {
      for (const nodesOf of servers) await fill((await nodesOf())[0].rpc, size);
      for (const name of values.rows?.split(',') ?? Object.keys(rows)) {
        const [references, ...results] = servers.map(() => []);
        for (let round = -warmUps; round < rounds; round++)
          for (const [at, nodesOf] of servers.entries()) {
            const times = await window(await nodesOf(), name, size);
            if (round >= 0) (results[at - 1] ?? references).push(times);
          }
        const cells = results.map((windows) => cellOf(windows, references));
        console.log(`| ${name} | ${size} | ${median(references.flat()).toFixed(1)} | ${cells.join(' | ')} |`);
      }
    }
    // A node writes its profile when it ends.
    for (const { child } of clusters.flat().toReversed()) {
      child.kill(values.profile ? 'SIGTERM' : 'SIGKILL');
      await once(child, 'exit');
    }
  }
} finally {
  bench.end();
}
