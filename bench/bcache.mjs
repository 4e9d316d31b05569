// Measures the speed of bcache and compares each number with a reference from the same run:
// `npm run bench -- bcache [part ...]`, parts: get fill store memory spread newcomer.
// Needs `npm run build`; the part `store` also needs redis-server. Compare only numbers of the same run, because the
// speed of the machine varies. Each line ends with the target of the project, and whether this run reached it.
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import KeyvRedis from '@keyv/redis';
import { BentoCache, bentostore } from 'bentocache';
import { memoryDriver } from 'bentocache/drivers/memory';
import { redisDriver } from 'bentocache/drivers/redis';
import { Cacheable, KeyvCacheableMemory } from 'cacheable';
import { Keyv } from 'keyv';
import { LRUCache } from 'lru-cache';
import { freePort } from '#testing';
import { createCache } from '../src/bcache/index.ts';
import { redisProgram } from './redis.mjs';

const here = fileURLToPath(import.meta.url);
const parts = process.argv.slice(2).filter((arg) => !arg.startsWith('-'));
const wants = (part) => parts.length === 0 || parts.includes(part);
const ttl = 3_600_000;

function verdict(isReached, asked) {
  return `${isReached ? 'reached' : 'MISSED'}: ${asked}`;
}

function median(numbers) {
  return [...numbers].sort((a, b) => a - b)[Math.floor(numbers.length / 2)];
}

function quantile(numbers, share) {
  const sorted = [...numbers].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))];
}

/**
 * Nanoseconds of processor time per call. The rounds of the candidates alternate, so that changes in the speed of the
 * machine affect all of them. The result is the median.
 */
function race(candidates, keys, rounds = 12) {
  const times = candidates.map(() => []);
  let sum = 0;
  for (let round = 0; round < rounds + 2; round++) {
    // Each round starts with another candidate, because a candidate affects the processor cache for the next one.
    const order = candidates.map((_, index) => (index + round) % candidates.length);
    if (round % 2 === 1) order.reverse();
    for (const index of order) {
      const get = candidates[index];
      const started = process.cpuUsage();
      for (let i = 0; i < keys.length; i++) sum += get(keys[i]) === undefined ? 0 : 1;
      const { user, system } = process.cpuUsage(started);
      if (round >= 2) times[index].push(((user + system) * 1000) / keys.length);
    }
  }
  if (sum !== candidates.length * keys.length * (rounds + 2)) throw new Error('not every get was a hit');
  return times.map(median);
}

async function benchGet() {
  const count = 100_000;
  const names = Array.from({ length: count }, (_, i) => `user:${i}`);
  const keys = Array.from({ length: 300_000 }, (_, i) => names[(Math.imul(i, 2654435761) >>> 0) % count]);
  const value = (i) => ({ id: i, name: `name ${i}` });
  const lru = new LRUCache({ max: count, ttl });
  const map = new Map();
  // The other caches share their objects too.
  const cache = await createCache({ maxKeys: count, ttl, copy: 'freeze' });
  const policies = await Promise.all(
    ['s3fifo', 'w-tinylfu'].map((eviction) => createCache({ maxKeys: count, ttl, eviction, copy: 'freeze' })),
  );
  names.forEach((key, i) => {
    lru.set(key, value(i));
    map.set(key, value(i));
    cache.set(key, value(i));
    for (const other of policies) other.set(key, value(i));
  });
  const reads = (stores) => stores.map((store) => (key) => store.get(key));
  const [ours, theirs, bare] = race(reads([cache, lru, map]), keys);
  const others = race(reads(policies), keys);
  const ratio = theirs / ours;
  console.log(
    `get, ${count} keys with a ttl in random order: bcache ${ours.toFixed(0)} ns, lru-cache ${theirs.toFixed(0)} ns, ` +
      `Map ${bare.toFixed(0)} ns; ${ratio.toFixed(2)} x lru-cache; ${verdict(ratio >= 1.3, 'at least 1.3 x')}`,
  );
  console.log(`  with s3fifo, w-tinylfu: ${others.map((ns) => `${ns.toFixed(0)} ns`).join(', ')}`);
}

async function benchFill() {
  const cache = await createCache({ maxKeys: 1000, ttl, copy: 'freeze' });
  const bento = new BentoCache({
    default: 'memory',
    stores: { memory: bentostore().useL1Layer(memoryDriver({ maxItems: 1000 })) },
  });
  const cacheable = new Cacheable({ ttl });
  const load = async () => ({ id: 1, name: 'name' });
  const calls = {
    bcache: () => cache.getOrSet('key', load),
    bentocache: () => bento.getOrSet({ key: 'key', factory: load, ttl }),
    cacheable: () => cacheable.getOrSet('key', load),
  };
  const times = {};
  for (const [name, call] of Object.entries(calls)) {
    const rounds = [];
    for (let round = 0; round < 6; round++) {
      const count = name === 'bcache' ? 50_000 : 2_000;
      const startedAt = performance.now();
      for (let i = 0; i < count; i++) await call();
      if (round >= 2) rounds.push(((performance.now() - startedAt) * 1e6) / count);
    }
    times[name] = median(rounds);
  }
  const ratios = [times.bentocache / times.bcache, times.cacheable / times.bcache];
  console.log(
    `getOrSet hit: bcache ${times.bcache.toFixed(0)} ns, bentocache ${times.bentocache.toFixed(0)} ns (${ratios[0].toFixed(0)} x), ` +
      `cacheable ${times.cacheable.toFixed(0)} ns (${ratios[1].toFixed(0)} x); ${verdict(Math.min(...ratios) >= 20, 'at least 20 x')}`,
  );
  await bento.disconnectAll();
}

const tierKeys = 4_000;
const tierLibraries = ['bcache', 'bentocache', 'cacheable', 'client'];
/** Reads in one turn. Turns are short, so that changes in the speed of the machine affect all candidates. */
const tierReads = 400;
const tierRounds = 45;

/**
 * Reads keys that are in Redis but not in memory. Each library runs in a process of its own, with its usual Redis
 * client.
 */
async function benchStore() {
  const port = await freePort();
  const redis = spawn(redisProgram, ['--port', `${port}`, '--bind', '127.0.0.1', '--save', ''], { stdio: 'ignore' });
  await new Promise((resolve) => setTimeout(resolve, 500));
  const readers = tierLibraries.map((name) => new RemoteNode(name, { port }, `--tier=${name}`));
  await Promise.all(readers.map((reader) => reader.started));
  for (const width of [1, 50]) {
    const times = readers.map(() => []);
    const work = readers.map(() => []);
    for (let round = 0; round < tierRounds; round++)
      for (const [index, reader] of readers.entries()) {
        const { micros, cpuMicros } = await reader.ask({ do: 'read', width });
        if (round < 5) continue;
        times[index].push(micros);
        work[index].push(cpuMicros);
      }
    const [ours, ...others] = times.map(median);
    const client = others.pop();
    const ratios = others.map((other) => other / ours);
    console.log(
      `second-tier hit, ${width} at once: bcache ${ours.toFixed(0)} µs, bentocache ${others[0].toFixed(0)} µs (${ratios[0].toFixed(1)} x), ` +
        `cacheable ${others[1].toFixed(0)} µs (${ratios[1].toFixed(1)} x), the client of Redis alone ${client.toFixed(0)} µs; ` +
        verdict(Math.min(...ratios) >= 1.5, 'at least 1.5 x'),
    );
    // Processor time is comparable on a busy machine, too.
    const each = tierLibraries.map((name, index) => `${name} ${median(work[index]).toFixed(0)} µs`);
    console.log(`  its processor time: ${each.join(', ')}`);
  }
  for (const { child } of readers) child.kill();
  redis.kill('SIGKILL');
}

async function tierChild(name) {
  const held = 100;
  const load = async () => ({ id: 1, name: 'name', text: 'x'.repeat(200) });
  const makers = {
    async bcache(port) {
      const cache = await createCache({ maxKeys: held, ttl, store: new KeyvRedis(`redis://127.0.0.1:${port}`) });
      return (key, factory) => cache.getOrSet(key, factory);
    },
    async bentocache(port) {
      const connection = { host: '127.0.0.1', port };
      const layers = bentostore()
        .useL1Layer(memoryDriver({ maxItems: held }))
        .useL2Layer(redisDriver({ connection }));
      const bento = new BentoCache({ default: 'redis', stores: { redis: layers } });
      return (key, factory) => bento.getOrSet({ key, factory, ttl });
    },
    async cacheable(port) {
      const primary = new Keyv({ store: new KeyvCacheableMemory({ lruSize: held }) });
      const cacheable = new Cacheable({ primary, secondary: new KeyvRedis(`redis://127.0.0.1:${port}`), ttl });
      return (key, factory) => cacheable.getOrSet(key, factory);
    },
    /** The Redis client that bcache and cacheable use. No cache can be faster than it. */
    async client(port) {
      const store = new KeyvRedis(`redis://127.0.0.1:${port}`);
      const text = JSON.stringify(await load());
      return async (key, factory) => {
        const found = await store.get(`client:${key}`);
        if (found === undefined) await store.set(`client:${key}`, text);
        return found ?? factory();
      };
    },
  };
  let get;
  let at = 0;
  const actions = {
    async start({ options }) {
      get = await makers[name](options.port);
      for (let i = 0; i < tierKeys; i++) await get(`k${i}`, load);
      await new Promise((resolve) => setTimeout(resolve, 500));
      return {};
    },
    async read({ width }) {
      const fail = () => {
        throw new Error('a filler ran');
      };
      const startedAt = performance.now();
      const before = process.cpuUsage();
      // Reads other keys each time, because the last ones are in memory now.
      for (const end = at + tierReads; at < end; at += width)
        await Promise.all(Array.from({ length: width }, (_, j) => get(`k${(at + j) % tierKeys}`, fail)));
      const { user, system } = process.cpuUsage(before);
      return { micros: ((performance.now() - startedAt) * 1000) / tierReads, cpuMicros: (user + system) / tierReads };
    },
  };
  process.on('message', async (message) => process.send(await actions[message.do](message)));
}

/** Runs one candidate in a process of its own, and returns the memory that its entries take. */
function memoryOf(candidate) {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, ['--expose-gc', '--max-old-space-size=3000', here, `--memory=${candidate}`], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    let text = '';
    child.stdout.on('data', (chunk) => (text += chunk));
    child.on('exit', (code) => (code === 0 ? resolve(Number(text)) : reject(new Error(`${candidate} exited ${code}`))));
  });
}

async function memoryChild(candidate) {
  const [library, kind, isFilled] = candidate.split('/');
  const count = 1_000_000;
  const value = (i) => {
    const text = `${i}`.padStart(100, 'v');
    // Text is created from bytes, as if received from a socket; an object as a program creates it.
    return kind === 'text'
      ? Buffer.from(text).toString('latin1')
      : { id: i, text: Buffer.from(text.slice(20)).toString('latin1') };
  };
  const used = () => {
    for (let i = 0; i < 4; i++) globalThis.gc();
    const { heapUsed, external } = process.memoryUsage();
    return heapUsed + external;
  };
  // Measured before the store is created, so that memory which it allocates in advance counts.
  const before = used();
  const store =
    library === 'lru'
      ? new LRUCache({ max: count, ttl })
      : library === 'lru-nottl'
        ? new LRUCache({ max: count })
        : await createCache({ maxKeys: count, ttl });
  for (let i = 0; i < count; i++) {
    const key = Buffer.from(`key:${i}`).toString('latin1');
    if (isFilled) await store.getOrSet(key, () => value(i));
    else store.set(key, value(i));
  }
  const after = used();
  if (store.get('key:5') === undefined) throw new Error('it is not there');
  process.stdout.write(String(after - before));
  process.exit(0);
}

async function benchMemory() {
  for (const kind of ['text', 'object']) {
    const ours = await memoryOf(`bcache/${kind}`);
    const filled = await memoryOf(`bcache/${kind}/filled`);
    const theirs = await memoryOf(`lru/${kind}`);
    const bare = await memoryOf(`lru-nottl/${kind}`);
    const mb = (bytes) => `${(bytes / 1e6).toFixed(0)} MB`;
    console.log(
      `memory of a million 100-byte values (${kind}): bcache ${mb(ours)}, from getOrSet ${mb(filled)}, lru-cache with a ttl ${mb(theirs)}, ` +
        `without ${mb(bare)}; ${verdict(ours < theirs, "below lru-cache's")}`,
    );
  }
}

// One of three nodes on the loopback interface, each in a process of its own.

class RemoteNode {
  constructor(name, options, role = `--node=${name}`) {
    this.child = spawn(process.execPath, [here, role], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
    this.waiting = [];
    this.child.on('message', (message) => this.waiting.shift()?.(message));
    this.started = this.ask({ do: 'start', options });
  }
  ask(message) {
    return new Promise((resolve) => {
      this.waiting.push(resolve);
      this.child.send(message);
    });
  }
  async stop() {
    await this.ask({ do: 'stop' });
    this.child.kill();
  }
}

async function nodeChild() {
  let cache;
  const now = () => performance.timeOrigin + performance.now();
  const actions = {
    async start({ options }) {
      cache = await createCache({ listen: '127.0.0.1:0', maxKeys: 400_000, ...options });
      await cache.ready();
      return { address: cache.members()[0].address };
    },
    stats: () => ({ ...cache.stats(), memory: process.memoryUsage().rss }),
    /** Sets keys as fast as possible, but regularly lets the event loop run. */
    async burst({ from, count }) {
      const startedAt = now();
      for (let i = 0; i < count; i++) {
        cache.set(`key:${(from + i) % 200_000}`, `value ${i} ${'x'.repeat(80)}`);
        if (i % 200 === 199) await new Promise(setImmediate);
      }
      cache.set('last', from + count);
      return { startedAt };
    },
    async untilLast({ value }) {
      while (cache.get('last') !== value) await new Promise((resolve) => setTimeout(resolve, 1));
      return { at: now() };
    },
    /** Sets keys at a steady rate. Each value is the time of its write. */
    async steady({ perSecond, seconds }) {
      const startedAt = now();
      let sent = 0;
      while (sent < perSecond * seconds) {
        const due = Math.min(perSecond * seconds, Math.floor(((now() - startedAt) / 1000) * perSecond));
        for (; sent < due; sent++) cache.set(`steady:${sent % 10_000}`, now());
        // Pauses between the writes, because the three nodes and the measuring process share few processors.
        await new Promise((resolve) => setTimeout(resolve, 1));
      }
      return {};
    },
    listen() {
      actions.seen = [];
      cache.on('set', ({ key, isLocal }) => {
        if (!isLocal && key.startsWith('steady:')) actions.seen.push(now() - cache.peek(key));
      });
      return {};
    },
    delays: () => ({ delays: actions.seen }),
    fillUp({ count, bytes }) {
      for (let i = 0; i < count; i++) cache.set(`big:${i}`, `${i} `.padEnd(bytes, 'x'));
      return {};
    },
    /** Measures single reads until it is stopped. The event loop runs between them. */
    probe() {
      actions.isProbing = true;
      actions.gets = [];
      const turn = () => {
        for (let i = 0; i < 20; i++) {
          const startedAt = performance.now();
          cache.get(`big:${(Math.random() * 100_000) | 0}`);
          actions.gets.push(performance.now() - startedAt);
        }
        if (actions.isProbing) setTimeout(turn, 1);
      };
      turn();
      return {};
    },
    probed() {
      actions.isProbing = false;
      return { p99: quantile(actions.gets, 0.99), max: Math.max(...actions.gets), count: actions.gets.length };
    },
    async stop() {
      await cache.close({ timeout: 200 });
      return {};
    },
  };
  process.on('message', async (message) => process.send(await actions[message.do](message)));
}

async function threeNodes() {
  const first = new RemoteNode('a', {});
  const { address } = await first.started;
  const nodes = [first, new RemoteNode('b', { peers: [address] }), new RemoteNode('c', { peers: [address] })];
  await Promise.all(nodes.map((node) => node.started));
  for (;;) {
    const stats = await Promise.all(nodes.map((node) => node.ask({ do: 'stats' })));
    if (stats.every(({ members }) => members === 3)) return nodes;
  }
}

async function benchSpread() {
  const nodes = await threeNodes();
  const count = 300_000;
  for (let round = 0; round < 2; round++) {
    const from = round * count;
    const { startedAt } = await nodes[0].ask({ do: 'burst', from, count });
    const ends = await Promise.all(nodes.map((node) => node.ask({ do: 'untilLast', value: from + count })));
    const rate = (count / (Math.max(...ends.map(({ at }) => at)) - startedAt)) * 1000;
    if (round === 1)
      console.log(
        `sets on one of three nodes until all hold them: ${Math.round(rate)} a second; ${verdict(rate >= 100_000, 'at least 100000')}`,
      );
  }
  await nodes[1].ask({ do: 'listen' });
  await nodes[0].ask({ do: 'steady', perSecond: 10_000, seconds: 5 });
  await new Promise((resolve) => setTimeout(resolve, 300));
  const { delays } = await nodes[1].ask({ do: 'delays' });
  const [p50, p99] = [quantile(delays, 0.5), quantile(delays, 0.99)];
  console.log(
    `from set to visible elsewhere at 10000 a second: p50 ${p50.toFixed(2)} ms, p99 ${p99.toFixed(2)} ms (${delays.length} seen); ` +
      verdict(p50 < 1 && p99 < 10, 'p50 below 1 ms, p99 below 10 ms'),
  );
  for (const node of nodes) await node.stop();
}

async function benchNewcomer() {
  const nodes = await threeNodes();
  await nodes[0].ask({ do: 'fillUp', count: 100_000, bytes: 1024 });
  for (;;) if ((await nodes[2].ask({ do: 'stats' })).keys >= 100_000) break;
  const { address } = await nodes[0].started;
  await Promise.all(nodes.map((node) => node.ask({ do: 'probe' })));
  const startedAt = performance.now();
  const newcomer = new RemoteNode('d', { peers: [address] });
  await newcomer.started;
  const { keys } = await newcomer.ask({ do: 'stats' });
  const seconds = (performance.now() - startedAt) / 1000;
  const probes = await Promise.all(nodes.map((node) => node.ask({ do: 'probed' })));
  const p99 = Math.max(...probes.map((probe) => probe.p99));
  console.log(
    `a newcomer pulls ${keys} entries of 1 KiB in ${seconds.toFixed(2)} s with its own start, the others' get p99 ` +
      `${p99.toFixed(3)} ms meanwhile; ${verdict(keys === 100_000 && seconds < 3 && p99 < 1, 'less than 3 s, below 1 ms')}`,
  );
  for (const node of [...nodes, newcomer]) await node.stop();
}

const child = process.argv.find((arg) => /^--(memory|node|tier)=/.test(arg));
if (child?.startsWith('--memory=')) await memoryChild(child.slice(9));
else if (child?.startsWith('--tier=')) await tierChild(child.slice(7));
else if (child !== undefined) await nodeChild();
else {
  if (wants('get')) await benchGet();
  if (wants('fill')) await benchFill();
  if (wants('store')) await benchStore();
  if (wants('memory')) await benchMemory();
  if (wants('spread')) await benchSpread();
  if (wants('newcomer')) await benchNewcomer();
  process.exit(0);
}
