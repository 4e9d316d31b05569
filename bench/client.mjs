// Measures the near cache of the client:
// - hits, compared with lru-cache; both are called through an async function, as in an application
// - a write of a key that many near caches hold, compared with a write of a key that none holds
//
// Options: --rounds N (5), --caches N (100)
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { LRUCache } from 'lru-cache';
import { Client } from '#client';
import { eventually, freePort, turn, until } from '#testing';
import { Bench, median } from './cluster.mjs';

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '5' }, caches: { type: 'string', default: '100' } },
});
const rounds = Number(values.rounds);
const keys = Array.from({ length: 10_000 }, (_, i) => `key:${i}`);
const value = new Uint8Array(100);
const near = { maxBytes: 64_000_000, prefix: 'key:' };

// The reference for a write of a key that near caches hold: a server that sends a message to all other connections, and
// responds when each of them has confirmed it.
const bareSource = `
import { createServer } from 'node:net';
const all = new Set();
let asked;
let left = 0;
createServer((socket) => {
  socket.setNoDelay(true);
  all.add(socket);
  socket.on('error', () => {}).on('close', () => all.delete(socket));
  socket.on('data', () => {
    if (asked !== undefined) {
      if (--left > 0) return;
      asked.write('done');
      asked = undefined;
      return;
    }
    asked = socket;
    left = all.size - 1;
    for (const other of all) if (other !== socket) other.write('forget a key of this length');
  });
}).listen(Number(process.argv[2]), '127.0.0.1');
`;

const bench = new Bench();
const clients = [];
try {
  const nodes = await bench.cluster();
  const address = nodes.map(({ rpc }) => `127.0.0.1:${rpc}`);
  const connect = (options = {}) => {
    const client = new Client({ address, ...options });
    clients.push(client);
    return client;
  };
  const writer = connect();
  for (const key of keys) await writer.set(key, value);
  await bareSockets();
  for (const level of ['local', 'lease']) {
    await hits(connect({ near: { ...near, level } }), writer, level);
    await writes(connect, writer, level);
  }
} finally {
  await Promise.all(clients.map((client) => client.close()));
  bench.end();
}

async function hits(client, plain, level) {
  const lru = new LRUCache({ maxSize: near.maxBytes, sizeCalculation: (one) => one.length });
  await held(client, keys[0]);
  // Both caches hold values that were read from a server.
  for (const key of keys) {
    await client.get(key);
    lru.set(key, Uint8Array.from(await plain.get(key)));
  }
  const get = async (key) => lru.get(key);
  const results = [];
  for (let round = 0; round < rounds; round++) {
    const theirs = await rate(get);
    const ours = await rate((key) => client.get(key));
    results.push({ theirs, ours, ratio: ours / theirs });
  }
  const of = (field) => median(results.map((result) => result[field]));
  console.log(
    `${level}: near hits ${millions(of('ours'))}/s, lru-cache ${millions(of('theirs'))}/s, ratio ${of('ratio').toFixed(2)} (aim: 0.5)`,
  );
}

/** Calls per second. */
async function rate(get) {
  const count = 1_000_000;
  const startMs = performance.now();
  for (let i = 0; i < count; i++) {
    if (!(await get(keys[(i * 7_919) % keys.length]))) throw new Error('a miss');
    // Lets the event loop run, so that messages are processed as in any application.
    if (i % 10_000 === 0) await turn();
  }
  return (count / (performance.now() - startMs)) * 1_000;
}

async function writes(connect, writer, level) {
  const count = Number(values.caches);
  const caches = Array.from({ length: count }, () => connect({ near: { ...near, level } }));
  await writer.set('key:held', value);
  const results = [];
  for (let round = 0; round < rounds * 20; round++) {
    await Promise.all(caches.map((cache) => held(cache, 'key:held')));
    const free = await timeOf(() => writer.set('other', value));
    const kept = await timeOf(() => writer.set('key:held', value));
    results.push({ free, kept });
  }
  await Promise.all(caches.map((cache) => cache.close()));
  const of = (field) => median(results.map((result) => result[field]));
  console.log(
    `${level}: a write with ${count} near caches that hold its key: ${of('kept').toFixed(2)} ms, without ${of('free').toFixed(2)} ms, ratio ${(of('kept') / of('free')).toFixed(2)} (aim: at most 2)`,
  );
}

/**
 * Measures how long the reference server takes to notify as many plain sockets as there are near caches, and to get
 * their confirmations.
 */
async function bareSockets() {
  const count = Number(values.caches);
  const [file, port] = [join(bench.folder, 'bare.mjs'), await freePort()];
  writeFileSync(file, bareSource);
  bench.start(process.execPath, [file, String(port)]);
  const open = async () => {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true });
    await once(socket, 'connect');
    return socket;
  };
  const asking = await eventually('the bare server listens', open);
  const sockets = await Promise.all(Array.from({ length: count }, open));
  for (const socket of sockets) socket.on('data', () => socket.write('forgotten'));
  const results = [];
  for (let round = 0; round < rounds * 20; round++)
    results.push(
      await timeOf(async () => {
        asking.write('ask');
        await once(asking, 'data');
      }),
    );
  for (const socket of [asking, ...sockets]) socket.destroy();
  console.log(`${count} bare sockets are told something and answer: ${median(results).toFixed(2)} ms`);
}

async function timeOf(run) {
  const startMs = performance.now();
  await run();
  return performance.now() - startMs;
}

/** Reads until the client responds from memory. It then returns the same Buffer again. */
async function held(client, key) {
  await until(`${key} is held`, async () => {
    const one = await client.get(key);
    return one !== undefined && one === (await client.get(key));
  });
}

function millions(rate) {
  return `${(rate / 1e6).toFixed(2)} million`;
}
