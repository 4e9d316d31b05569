// Generates the requests of a scenario, and sends them on a schedule.
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '#base';
import { crawl } from './crawl.mjs';

/** A call that takes longer has failed, as far as the application's users are concerned. */
export const timeoutMs = 2_000;
const tickMs = 40;

/** The range of value sizes, the requests per second, and the number of entries that fit into a full cache. */
const scales = {
  small: { minBytes: 10, maxBytes: 20_000, rate: 350, capacity: 400 },
  medium: { minBytes: 5_000, maxBytes: 200_000, rate: 120, capacity: 150 },
  large: { minBytes: 100_000, maxBytes: 2_000_000, rate: 25, capacity: 40 },
};
/** The patterns with one key, a fixed mix, and one value size. */
const fixedPatterns = {
  'read-mostly': { gets: 70, sets: 1, bytes: 100_000 },
  'write-mostly': { gets: 1, sets: 20, bytes: 26_000 },
};
const optionalCalls = ['getOrSet', 'touch', 'increment', 'setIfAbsent', 'getMany', 'setMany', 'delete'];

export function memoryLimitOf({ values, state }) {
  const { minBytes, maxBytes, capacity } = scales[values];
  const meanBytes = (maxBytes - minBytes) / Math.log(maxBytes / minBytes);
  return state === 'full' ? Math.round(capacity * (meanBytes + 50)) : 2 ** 30;
}

export class Traffic {
  #api;
  #scale;
  #random;
  #bytes;
  #fixed;
  #mix;
  #nextKey;
  #isSharded;
  #written = new Set();
  /** The requests of the pattern `crawled`, which does not use the mix. */
  #crawl;

  constructor(scenario, api) {
    const { seed, values, keys, storage } = scenario;
    const random = new SeededRandom(seed);
    const repeated = (call, count) => Array(count).fill(call);
    this.#api = api;
    this.#isSharded = storage === 'shards';
    this.#scale = scales[values];
    this.#random = random;
    this.#fixed = fixedPatterns[keys];
    this.#bytes = Buffer.alloc(this.#fixed?.bytes ?? this.#scale.maxBytes, 'value');
    this.#mix = this.#fixed
      ? [...repeated('get', this.#fixed.gets), ...repeated('set', this.#fixed.sets)]
      : [
          ...repeated('get', 4 + random.below(8)),
          ...repeated('set', 2 + random.below(6)),
          ...optionalCalls.flatMap((call) =>
            repeated(call, api[call] && random.next() < 0.5 ? 1 + random.below(2) : 0),
          ),
        ];
    this.#nextKey = this.#keyPattern(keys);
    if (keys === 'crawled') this.#crawl = crawl(api, this.#scale, memoryLimitOf(scenario));
  }

  /** Fills the cache twice with keys that are never used again. Half of them are read first. */
  async age() {
    const use = async (n) => {
      await this.#api.set(`old:${n}`, this.#value());
      if (n % 2 === 0) await this.#api.get(`old:${n}`);
    };
    for (let first = 0; first < 2 * this.#scale.capacity; first += 8)
      await Promise.allSettled(Array.from({ length: 8 }, (_, at) => use(first + at)));
  }

  /** Starts each request when it is due, even if earlier requests are pending. Latency counts from the due time. */
  async run(seconds) {
    const startMs = performance.now();
    const latencies = [];
    const requests = [];
    const reads = [];
    let firstError;
    const send = async (dueMs) => {
      const hits = await this.#request();
      const latencyMs = performance.now() - dueMs;
      if (latencyMs > timeoutMs) return;
      latencies.push(latencyMs);
      reads.push(...hits);
    };
    for (let elapsedMs = tickMs; elapsedMs <= 1_000 * seconds; elapsedMs += tickMs) {
      await sleep(Math.max(0, startMs + elapsedMs - performance.now()));
      while (requests.length < (this.#scale.rate * elapsedMs) / 1_000)
        requests.push(send(startMs + elapsedMs).catch((error) => (firstError ??= error.message)));
    }
    await Promise.race([Promise.all(requests), sleep(timeoutMs)]);
    return {
      calls: requests.length,
      failed: requests.length - latencies.length,
      firstError,
      reads: reads.length,
      hits: (100 * reads.filter(Boolean).length) / Math.max(1, reads.length),
      p99: latencies.sort((a, b) => a - b)[Math.floor(0.99 * requests.length)] ?? timeoutMs,
    };
  }

  /** Resolves with a boolean for each key that the request has read. The first use of a key is always a `set`. */
  async #request() {
    if (this.#crawl) return this.#crawl.next().value;
    // With shards, the keys of one call must share a hash tag.
    const key = this.#isSharded ? `key:{${this.#nextKey()}}` : `key:${this.#nextKey()}`;
    const call = this.#written.has(key) ? this.#mix[this.#random.below(this.#mix.length)] : 'set';
    this.#written.add(key);
    const target = call.endsWith('Many') ? [key, `${key}:detail`] : call === 'increment' ? `${key}:count` : key;
    const result = await this.#api[call](target, this.#value());
    return call.startsWith('get') ? [result].flat().map(Boolean) : [];
  }

  /** Returns a function that chooses the number of the next key. */
  #keyPattern(pattern) {
    const random = this.#random;
    const { capacity } = this.#scale;
    if (this.#fixed) return () => 1;
    if (pattern !== 'distinct') {
      const count = pattern === 'hot' ? 1 + random.below(3) : capacity * this.#between(2, 50);
      return () => Math.floor(this.#between(1, count + 1));
    }
    // New keys keep arriving, as sessions do. All are used again soon, and one in `stride` stays in use for long.
    const arrivals = this.#between(0.15, 0.4);
    const stride = 2 + random.below(10);
    const active = Math.ceil(capacity * this.#between(0.1, 0.6));
    let newest = 0;
    return () => {
      if (random.next() < arrivals) return ++newest;
      if (random.next() < 0.6) return newest - random.below(5);
      return stride * (Math.floor(newest / stride) - random.below(active));
    };
  }

  #value() {
    if (this.#fixed) return this.#bytes;
    return this.#bytes.subarray(0, this.#between(this.#scale.minBytes, this.#scale.maxBytes));
  }

  /** A random number whose logarithm is uniformly distributed. */
  #between(low, high) {
    return low * (high / low) ** this.#random.next();
  }
}
