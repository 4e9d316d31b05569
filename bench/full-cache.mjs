// Hit ratios of full servers, beside those of Redis:
//
//   npm run bench -- full-cache [--keys 4000] [--turnovers 8] [--rate 15000] [--trace FILE.gz] [--only WORKLOAD,…]
//
// Each server has room for about `keys` keys, and gets at most `rate` requests a second. The second half of a workload is measured.
// The servers count memory differently, so each result also shows its distance from an exact LRU with the same amount of values.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { Redis } from 'ioredis';
import { adaptationWorkloads, cacheWorkloads, exactLru, hitPercent, lateReadWorkloads } from '#testing';
import { Bench, optionsOf } from './cluster.mjs';
import { startRedis } from './redis.mjs';

const options = optionsOf({ keys: '4000', turnovers: '8', rate: '15000', trace: '', only: '' });
const capacity = Number(options.keys);
const batchRequests = 200;
const meanBytes = 500;
const mixedBytes = [20, 40, 80, 160, 300, 700, 2_200];

const workloads = cacheWorkloads(capacity, Number(options.turnovers));
workloads['sessions, mixed sizes'] = workloads.sessions;
workloads['prefixes, mixed sizes'] = workloads['new key prefixes'];
Object.assign(workloads, lateReadWorkloads(capacity, Number(options.turnovers)));
Object.assign(workloads, adaptationWorkloads(capacity, Number(options.turnovers)));
if (options.trace)
  workloads.trace = String(gunzipSync(readFileSync(options.trace)))
    .trim()
    .split('\n')
    .map((key) => ['fetch', key]);

const bench = new Bench();
const connect = ({ rpc }) => new Redis({ port: rpc, enableAutoPipelining: true });

async function dcache(count, eviction) {
  const flags = () => ['--resp', '--max-bytes', String(capacity * (meanBytes + 45)), '--eviction', eviction];
  return (await bench.cluster(flags, [], { count })).slice(count > 1 ? 1 : 0).map(connect);
}

/** Its limit is the memory that it uses with `capacity` keys. */
async function redis(policy) {
  const client = connect(await startRedis(bench, ['--maxmemory-policy', policy, '--latency-tracking', 'no']));
  for (let key = 0; key < capacity; key++) await client.set(key, 'x'.repeat(meanBytes), 'EX', 86_400);
  await client.config('SET', 'maxmemory', /used_memory:(\d+)/.exec(await client.info('memory'))[1]);
  return [client];
}

async function measure(clients, requests, isMixed) {
  await clients[0].flushall();
  const bytesOf = (key) => (isMixed ? mixedBytes[key % mixedBytes.length] : meanBytes);
  const startMs = performance.now();
  let reads = 0;
  let hits = 0;
  for (let at = 0; at < requests.length; at += batchRequests) {
    const client = clients[(at / batchRequests) % clients.length];
    const batch = requests.slice(at, at + batchRequests);
    const asked = batch.filter(([kind]) => kind !== 'set').map(([, key]) => key);
    const values = asked.length > 0 ? await client.mgetBuffer(asked) : [];
    const found = batch.map(([kind]) => (kind === 'set' ? null : values.shift()));
    const written = new Set();
    const readAfterWrite = [];
    for (const [i, [kind, key]] of batch.entries()) {
      // A client that sends one request at a time would have written this key already.
      const isHit = found[i] !== null || written.has(key);
      if (kind !== 'set' && written.has(key)) readAfterWrite.push(key);
      if (!isHit && kind !== 'get') written.add(key);
      if (kind === 'set' || at + i < requests.length / 2) continue;
      reads++;
      if (isHit) hits++;
    }
    await Promise.all([...written].map((key) => client.set(key, 'x'.repeat(bytesOf(key)), 'EX', 86_400)));
    if (readAfterWrite.length > 0) await client.mgetBuffer(readAfterWrite);
    const aheadMs = startMs + (1_000 * at) / options.rate - performance.now();
    if (aheadMs > 1) await sleep(aheadMs);
  }
  const rate = (1_000 * requests.length) / (performance.now() - startMs);
  const storedBytes = (await clients[0].keys('*')).reduce((sum, key) => sum + bytesOf(key), 0);
  const percent = (100 * hits) / reads;
  return { percent, rate, gain: percent - hitPercent(exactLru(Math.round(storedBytes / meanBytes)), requests) };
}

const line = (label, cells) => console.log(label.padEnd(24), ...cells.map((cell) => cell.padStart(14)));
const mean = (results, field) => results.reduce((sum, one) => sum + one[field], 0) / results.length;
const show = ({ percent, gain }) => `${percent.toFixed(1)} (${gain > 0 ? '+' : ''}${gain.toFixed(1)})`;
try {
  const servers = {
    default: await dcache(1, 's3fifo'),
    'at followers': await dcache(3, 's3fifo'),
    volatile: await dcache(1, 'volatile'),
    'Redis LRU': await redis('allkeys-lru'),
    'Redis LFU': await redis('allkeys-lfu'),
  };
  line('hits, % (against LRU)', Object.keys(servers));
  const rows = [];
  for (const name of options.only?.split(',') ?? Object.keys(workloads)) {
    rows.push(
      await Promise.all(
        Object.values(servers).map((clients) => measure(clients, workloads[name], name.endsWith('mixed sizes'))),
      ),
    );
    line(name, rows.at(-1).map(show));
  }
  const columns = rows[0].map((_, i) => rows.map((row) => row[i]));
  line(
    'mean',
    columns.map((results) => show({ percent: mean(results, 'percent'), gain: mean(results, 'gain') })),
  );
  line(
    'worst against LRU',
    columns.map((results) => Math.min(...results.map(({ gain }) => gain)).toFixed(1)),
  );
  line(
    'requests a second',
    columns.map((results) => mean(results, 'rate').toFixed(0)),
  );
  for (const client of Object.values(servers).flat()) client.disconnect();
} finally {
  bench.end();
}
