// Measures the hit ratios of the store's eviction policies on recorded traces, and compares them with LRU and the
// offline optimum:
//
//   npm run bench -- hitratio [DIR]        (default CONFORMANCE_DIR/traces)
//
// A trace is a gzip file with one key per line. The policies are those of @dcache/store, used as the server does: a
// read of an existing key is a touch, and a miss is followed by a set. Misses change the size of the small queue every
// 100 requests. All entries have the same size. The cache holds
// 1, 5 and 20 % of the distinct keys of the trace.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gunzipSync } from 'node:zlib';
import { exactLru } from '@dcache/testing';
import { ENTRY_OVERHEAD_BYTES, Store } from '../packages/store/dist/index.js';

const shares = [0.01, 0.05, 0.2];
const policies = ['s3fifo', 'volatile', 'fifo'];

/** The keys of a trace as numbers from 0, in the order of their first appearance. */
function load(file) {
  const numbers = new Map();
  const trace = [];
  for (const line of gunzipSync(readFileSync(file)).toString('latin1').split('\n')) {
    if (line === '') continue;
    if (!numbers.has(line)) numbers.set(line, numbers.size);
    trace.push(numbers.get(line));
  }
  return { trace, distinct: numbers.size };
}

function hitsOfStore(eviction, trace, places) {
  const key = new Uint8Array(4);
  const value = new Uint8Array(0);
  const store = new Store({ eviction, maxBytes: places * (key.length + ENTRY_OVERHEAD_BYTES), seed: 1 });
  let hits = 0;
  let revision = 0;
  for (const [at, number] of trace.entries()) {
    new DataView(key.buffer).setUint32(0, number);
    if (store.getInto(key, value) < 0) {
      store.noteMiss(key);
      store.set(key, value, { revision: ++revision, expiresAtMs: 1 });
    } else {
      hits++;
      store.touch(key);
    }
    if (at % 100 === 0) store.resizeSmallQueue(store.takeMissedBytes());
  }
  return hits;
}

function hitsOfLru(trace, places) {
  const cache = exactLru(places);
  return trace.filter((number) => cache.get(number) || cache.set(number)).length;
}

/**
 * Belady's MIN: evicts the key whose next use is the latest, which can also be the new key. The heap contains pairs of
 * next use and key.
 */
function hitsOfOptimum(trace, places) {
  const nextUse = new Float64Array(trace.length);
  const last = new Map();
  for (let at = trace.length - 1; at >= 0; at--) {
    nextUse[at] = last.get(trace[at]) ?? Number.POSITIVE_INFINITY;
    last.set(trace[at], at);
  }
  const kept = new Map();
  const heap = [];
  let hits = 0;
  const swap = (i, j) => {
    [heap[i], heap[j]] = [heap[j], heap[i]];
  };
  const push = (at) => {
    let i = heap.push(at) - 1;
    for (; i > 0 && nextUse[heap[i]] > nextUse[heap[(i - 1) >> 1]]; i = (i - 1) >> 1) swap(i, (i - 1) >> 1);
  };
  const pop = () => {
    const top = heap[0];
    const end = heap.pop();
    if (heap.length > 0) heap[0] = end;
    for (let i = 0; ; ) {
      let latest = i;
      for (const child of [2 * i + 1, 2 * i + 2])
        if (child < heap.length && nextUse[heap[child]] > nextUse[heap[latest]]) latest = child;
      if (latest === i) return top;
      swap(i, latest);
      i = latest;
    }
  };
  for (let at = 0; at < trace.length; at++) {
    if (kept.has(trace[at])) hits++;
    kept.set(trace[at], at);
    push(at);
    while (kept.size > places) {
      const out = pop();
      if (kept.get(trace[out]) === out) kept.delete(trace[out]);
    }
  }
  return hits;
}

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const folder = process.argv[2] ?? join(process.env.CONFORMANCE_DIR ?? join(root, 'conformance'), 'traces');
if (!existsSync(folder)) {
  console.error(`there is no folder ${folder}; name one that holds traces: npm run bench -- hitratio DIR`);
  process.exit(2);
}
const columns = [...policies, 'lru', 'optimum'];
const line = (cells) => console.log(cells.map((cell, i) => (i === 0 ? cell.padEnd(18) : cell.padStart(9))).join(''));
line(['hit ratio, %', 'places', ...columns]);
const sums = columns.map(() => 0);
const worst = columns.map(() => 1);
let rows = 0;
for (const file of readdirSync(folder)
  .filter((name) => name.endsWith('.gz'))
  .sort()) {
  const { trace, distinct } = load(join(folder, file));
  for (const share of shares) {
    const places = Math.max(1, Math.round(distinct * share));
    const hits = policies.map((policy) => hitsOfStore(policy, trace, places));
    hits.push(hitsOfLru(trace, places), hitsOfOptimum(trace, places));
    hits.forEach((count, i) => {
      worst[i] = Math.min(worst[i], (count - hits[policies.length]) / trace.length);
      sums[i] += count / trace.length;
    });
    rows++;
    const ratios = hits.map((count) => ((count / trace.length) * 100).toFixed(2));
    line([`${basename(file, '.gz')} ${share * 100}%`, String(places), ...ratios]);
  }
}
line(['mean', '', ...sums.map((sum) => ((sum / rows) * 100).toFixed(2))]);
line(['worst against LRU', '', ...worst.map((difference) => (difference * 100).toFixed(2))]);
