// Measures get, set, fills and memory for database rows, beside lru-cache and bentocache:
// `npm run bench -- bcache-rows [CHECKOUT]`. CHECKOUT is the built directory of another version to compare with.
// Times are medians of processor time. The libraries take turns, so that changes in the speed of the machine affect all.
import { resolve } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { BentoCache, bentostore } from 'bentocache';
import { memoryDriver } from 'bentocache/drivers/memory';
import { LRUCache } from 'lru-cache';
import { createCache } from '../src/bcache/index.ts';

const ttl = 3_600_000;
const roomForAll = 100_000;
/** Fills use a smaller cache, so that they evict as in a cache that is full. */
const roomForFills = 500;
const rounds = 15;
const roundMicros = 30_000;

/** Each creates a cache for `maxKeys` entries. */
const libraries = {
  bcache: (maxKeys) => createCache({ maxKeys, ttl }),
  "bcache, copy: 'freeze'": (maxKeys) => createCache({ maxKeys, ttl, copy: 'freeze' }),
  'lru-cache': (maxKeys) => {
    const cache = new LRUCache({ max: maxKeys, ttl, fetchMethod: (_key, _stale, { context }) => context() });
    return Object.assign(cache, { getOrSet: (key, context) => cache.fetch(key, { context }) });
  },
  bentocache(maxKeys) {
    const memory = bentostore().useL1Layer(memoryDriver({ maxItems: maxKeys }));
    const bento = new BentoCache({ default: 'memory', stores: { memory } });
    return {
      get: (key) => bento.get({ key }),
      set: (key, value) => bento.set({ key, value, ttl }),
      getOrSet: (key, factory) => bento.getOrSet({ key, factory, ttl }),
    };
  },
};
if (process.argv[2]) {
  const other = await import(pathToFileURL(resolve(process.argv[2], 'lib/bcache.js')).href);
  libraries["other bcache, copy: 'freeze'"] = (maxKeys) => other.createCache({ maxKeys, ttl, copy: 'freeze' });
}

/** Parsed, as by a database driver, so that its strings are flat. */
function row(id, createdAt = new Date(1.7e12 + id)) {
  const fields = { id, email: `user${id}@example.com`, name: `user ${id}`, isActive: true, createdAt: null };
  return Object.assign(JSON.parse(JSON.stringify(fields)), { createdAt });
}
const rows = (count, page, make) => Array.from({ length: count }, (_, i) => make(page * count + i));
const fifty = (page, make) => rows(50, page, make);
const textRow = (id) => row(id, new Date(1.7e12 + id).toISOString());

/** bentocache stores JSON, which has no maps, sets and buffers. */
const workloads = [
  { name: 'a short string', count: 20_000, isJson: true, make: (id) => `user ${id}` },
  { name: 'a row with a date', count: 20_000, isJson: true, make: (id) => row(id) },
  { name: 'a row without a date', count: 20_000, isJson: true, make: textRow },
  { name: '50 rows with dates', count: 1_000, isJson: true, make: (page) => fifty(page, row) },
  { name: '50 rows without dates', count: 1_000, isJson: true, make: (page) => fifty(page, textRow) },
  { name: '1,000 rows with dates', count: 50, isJson: true, make: (page) => rows(1_000, page, row) },
  { name: '1,000 rows without dates', count: 50, isJson: true, make: (page) => rows(1_000, page, textRow) },
  { name: 'a Map of 50 rows', count: 1_000, make: (page) => new Map(fifty(page, (id) => [id, textRow(id)])) },
  { name: 'a Set of 50 ids', count: 5_000, make: (page) => new Set(fifty(page, Number)) },
  { name: 'a Buffer of 4 KiB', count: 2_000, make: (id) => Buffer.alloc(4096, id) },
];

function usedBytes() {
  globalThis.gc();
  globalThis.gc();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

function microsSince(before) {
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

async function microsPerCall(count, call) {
  // Let the previous library finish its deferred work.
  await setImmediate();
  const before = process.cpuUsage();
  for (let calls = count; ; calls += count) {
    for (let i = 0; i < count; i++) {
      const result = call(i);
      if (result instanceof Promise) await result;
    }
    if (microsSince(before) < roundMicros) continue;
    // New values survive two collections before they are promoted. The next measurement must not pay for that.
    for (let i = 0; i < 2; i++) globalThis.gc({ type: 'minor' });
    return microsSince(before) / calls;
  }
}

const median = (numbers) => Number(numbers.toSorted((a, b) => a - b)[numbers.length >> 1].toPrecision(3));
/** All caches stay alive, so that none is freed while another one is measured. */
const caches = [];
/** Makes the keys of the fills unique. */
let fillCount = 0;

console.log('| value | library | get, µs | set, µs | fill, µs | bytes |\n|---|---|---|---|---|---|');
for (const { name, count, isJson, make } of workloads) {
  const results = [];
  for (const [library, create] of Object.entries(libraries)) {
    if (library === 'bentocache' && !isJson) continue;
    const cache = await create(roomForAll);
    const fillCache = await create(Math.min(roomForFills, count));
    caches.push(cache, fillCache);
    const before = usedBytes();
    for (let i = 0; i < count; i++) await cache.set(`query:${i}`, make(i));
    results.push({
      library,
      cache,
      fillCache,
      bytes: Math.round((usedBytes() - before) / count),
      gets: [],
      sets: [],
      fills: [],
    });
  }
  const keys = Array.from({ length: Math.min(200, count) }, (_, i) => `query:${i}`);
  const values = keys.map((_, i) => make(i));
  for (let round = 0; round < rounds; round++)
    for (const { library, cache, fillCache, gets, sets, fills } of results) {
      sets.push(await microsPerCall(keys.length, (i) => cache.set(keys[i], values[i])));
      gets.push(await microsPerCall(keys.length, (i) => cache.get(keys[i])));
      fills.push(
        await microsPerCall(keys.length, (i) => fillCache.getOrSet(`new:${fillCount++}`, async () => values[i])),
      );
      if ((await cache.get(keys[0])) === undefined) throw new Error(`${library} has lost a key`);
    }
  for (const { library, bytes, gets, sets, fills } of results)
    console.log(`| ${name} | ${library} | ${median(gets)} | ${median(sets)} | ${median(fills)} | ${bytes} |`);
}
process.exit(0);
