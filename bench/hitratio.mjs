// Compares the hit ratios of eviction policies with exact LRU, on generated workloads and on recorded traces.
//
//   --policies LIST   s3fifo, volatile and fifo of the store; bcache:lru, bcache:s3fifo and bcache:w-tinylfu
//                     (default: s3fifo,volatile)
//   --seed N          the first generated workload (default: 1)
//   --count N         the number of generated workloads (default: 300)
//   --traces DIR      optional gzip files with one key per line (default: CONFORMANCE_DIR/traces)
//
// The second half of each workload is measured. For a trace, the cache holds 1%, 5% and 20% of its distinct keys.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { exactLru, GeneratedWorkload, generatedCacheBytes, hitPercent } from '#testing';
import { createCache } from '../src/bcache/index.ts';
import { Store } from '../src/store/index.ts';
import { measuredStore } from '../src/store/test/measured-store.ts';
import { optionsOf } from './cluster.mjs';

const { CONFORMANCE_DIR } = process.env;
const traces = CONFORMANCE_DIR && join(CONFORMANCE_DIR, 'traces');
const options = optionsOf({ policies: 's3fifo,volatile', seed: '1', count: '300', traces });
const policies = options.policies.split(',');
const traceEntryBytes = 100;

await report('generated workloads', generatedWorkloads());
if (options.traces) await report('runs of traces', recordedWorkloads(options.traces));
else
  console.log(
    'Recorded traces are optional. Get them from the simulator at https://github.com/ben-manes/caffeine, convert them\n' +
      'to gzip files with one key per line, and pass their directory with --traces.',
  );

function* generatedWorkloads() {
  for (let at = 0; at < options.count; at++) {
    const seed = Number(options.seed) + at;
    const { name, requests } = new GeneratedWorkload(seed);
    yield { name: `--seed ${seed} --count 1: ${name}`, requests, maxBytes: generatedCacheBytes };
  }
}

function* recordedWorkloads(directory) {
  for (const file of readdirSync(directory).filter((name) => name.endsWith('.gz'))) {
    const keys =
      gunzipSync(readFileSync(join(directory, file)))
        .toString('latin1')
        .match(/.+/g) ?? [];
    const numbers = new Map([...new Set(keys)].map((key, number) => [key, number]));
    const requests = keys.map((key) => ['fetch', numbers.get(key), traceEntryBytes]);
    for (const percent of [1, 5, 20]) {
      const maxBytes = traceEntryBytes * Math.ceil((numbers.size * percent) / 100);
      yield { name: `${file} at ${percent}%`, requests, maxBytes };
    }
  }
}

async function report(title, workloads) {
  const results = policies.map(() => []);
  for (const workload of workloads) {
    const lru = hitPercent(exactLru(workload.maxBytes), workload.requests);
    for (const [at, policy] of policies.entries())
      results[at].push({ name: workload.name, lru, gain: (await measure(policy, workload)) - lru });
  }
  if (results[0].length === 0) return;
  const mean = (rows, field) => (rows.reduce((sum, row) => sum + row[field], 0) / rows.length).toFixed(1);
  console.log(`${results[0].length} ${title}, in points compared with LRU, whose mean is ${mean(results[0], 'lru')}%`);
  for (const [at, rows] of results.entries()) {
    console.log(
      `  ${policies[at]}: mean ${mean(rows, 'gain')}, ${rows.filter(({ gain }) => gain < -3).length} below -3`,
    );
    for (const { gain, name } of rows.sort((a, b) => a.gain - b.gain).slice(0, 5))
      console.log(`    ${gain.toFixed(1).padStart(6)}  ${name}`);
  }
}

async function measure(policy, { requests, maxBytes }) {
  const [, eviction] = policy.split('bcache:');
  if (!eviction) return hitPercent(measuredStore(new Store({ eviction: policy, maxBytes, seed: 1 })), requests);
  // bcache has a larger overhead per entry than the smallest entry of a workload, so all sizes are scaled up.
  const scale = 8;
  const cache = await createCache({ maxBytes: scale * maxBytes, eviction });
  const keyOf = (key) => String(1e9 + key);
  cache.set(keyOf(0), '');
  const overheadBytes = cache.stats().bytes;
  cache.clear();
  const values = [];
  const measured = {
    get: (key) => cache.get(keyOf(key)) !== undefined,
    has: (key) => cache.has(keyOf(key)),
    delete: (key) => cache.delete(keyOf(key)),
    set(key, bytes) {
      values[bytes] ??= 'x'.repeat(scale * bytes - overheadBytes);
      cache.set(keyOf(key), values[bytes]);
    },
  };
  const percent = hitPercent(measured, requests);
  await cache.close();
  return percent;
}
