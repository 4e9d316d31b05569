// Runs generated workloads through the followers of three full nodes, and on the store alone. The difference in hits is
// the cost of reporting reads through the log.
// Options: --seed 1   --count 20   --turnover 2 (the least number of seconds in which writes replace the whole cache)
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { GeneratedWorkload, hitPercent } from '#testing';
import { ENTRY_OVERHEAD_BYTES, Store } from '../src/store/index.ts';
import { measuredStore } from '../src/store/test/measured-store.ts';
import { Bench, optionsOf } from './cluster.mjs';

const options = optionsOf({ seed: '1', count: '20', turnover: '2' });
const maxBytes = 2 ** 20;
const batchBytes = maxBytes / 25;
const keyOf = (key) => String(1e8 + key);
const entryOf = ([, key, bytes]) => [keyOf(key), 'x'.repeat(bytes - keyOf(key).length - ENTRY_OVERHEAD_BYTES)];

/** Sends the requests with few commands, and returns the result of each read and the number of written bytes. */
async function sendBatch(client, batch) {
  const keys = batch.filter(([kind]) => kind !== 'set' && kind !== 'delete').map(([, key]) => key);
  const values = keys.length > 0 ? await client.mget(keys.map(keyOf)) : [];
  const present = new Set(keys.filter((_, at) => values[at] !== null));
  const written = new Map();
  const usedAgain = [];
  const deleted = [];
  const hits = [];
  for (const request of batch) {
    const [kind, key] = request;
    if (kind === 'delete') {
      deleted.push(key);
      present.delete(key);
      written.delete(key);
      continue;
    }
    if (kind !== 'set') hits.push(present.has(key));
    if (written.has(key)) usedAgain.push(key);
    if (kind === 'get' || (kind === 'fetch' && present.has(key))) continue;
    written.set(key, request);
    present.add(key);
  }
  await Promise.all([
    deleted.length > 0 && client.del(deleted.map(keyOf)),
    written.size > 0 && client.mset([...written.values()].flatMap(entryOf)),
    usedAgain.length > 0 && client.mget(usedAgain.map(keyOf)),
  ]);
  return { hits, bytes: [...written.values()].reduce((sum, [, , bytes]) => sum + bytes, 0) };
}

async function hitPercentOfCluster(clients, requests) {
  await clients[0].flushall();
  const measured = [];
  for (let at = 0, turn = 0; at < requests.length; turn++) {
    const from = at;
    for (let bytes = 0; at < requests.length && bytes < batchBytes; at++) bytes += requests[at][2];
    const startMs = performance.now();
    const { hits, bytes } = await sendBatch(clients[turn % clients.length], requests.slice(from, at));
    if (from >= requests.length / 2) measured.push(...hits);
    await sleep(Math.max(0, startMs + (1_000 * options.turnover * bytes) / maxBytes - performance.now()));
  }
  return (100 * measured.filter(Boolean).length) / measured.length;
}

const bench = new Bench();
try {
  const nodes = await bench.cluster(() => ['--resp', '--max-bytes', String(maxBytes)]);
  const clients = nodes.slice(1).map(({ rpc }) => new Redis(rpc));
  console.log('| seed | store, % | followers, % | difference | workload |');
  for (let seed = Number(options.seed), left = Number(options.count); left > 0; seed++, left--) {
    const { name, requests } = new GeneratedWorkload(seed, maxBytes);
    const alone = hitPercent(measuredStore(new Store({ maxBytes, seed: 1 })), requests);
    const cluster = await hitPercentOfCluster(clients, requests);
    console.log(`| ${[seed, ...[alone, cluster, cluster - alone].map((one) => one.toFixed(1)), name].join(' | ')} |`);
  }
  for (const client of clients) client.disconnect();
} finally {
  bench.end();
}
