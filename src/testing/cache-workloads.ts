/** Workloads for a full cache. Most of them abandon their keys, which recorded traces rarely do. */
import { SeededRandom } from '#base';

/**
 * `fetch` writes the key after a miss. `get` does not, as with a session. `update` is a write that depends on the old
 * value, such as INCR. `bytes` is the size of the whole entry; without it, all entries have the same size.
 */
export type CacheRequest = readonly [kind: 'set' | 'get' | 'fetch' | 'update' | 'delete', key: number, bytes?: number];

export interface MeasuredCache {
  set(key: number, bytes?: number): void;
  /** Only generated workloads need this method and `has`. */
  delete?(key: number): void;
  /** Returns whether the key exists, without counting as an access. */
  has?(key: number): boolean;
  /** Reads the key, and returns whether it was found. */
  get(key: number): boolean;
}

const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));

/** The requests of each workload for a cache of `capacity` keys, which they fill at least `turnovers` times. */
export function cacheWorkloads(capacity: number, turnovers: number = 20): Record<string, CacheRequest[]> {
  const random = new SeededRandom(1);
  const length = turnovers * capacity;
  const zipf = (count: number): number => Math.floor(count ** random.next()) - 1;
  const steps = (step: (i: number) => CacheRequest[]): CacheRequest[] => times(length, step).flat();
  /** A login, and reads of earlier sessions. `ages` are shares of the capacity. Every third visitor never returns. */
  const login = (i: number, ages: number[]): CacheRequest[] => {
    const visitors = ages.map((age) => i - Math.ceil(age * capacity)).filter((key) => key > 0 && key % 3 !== 0);
    return [['set', i], ...visitors.map((key) => ['get', key] as const)];
  };
  const fetch = (key: number): CacheRequest => ['fetch', key];
  const age = (): number => 0.01 - 0.1 * Math.log(1 - random.next());
  return {
    sessions: steps((i) => login(i, times(3, age))),
    'sessions beside pages': steps((i) => [...login(i, [0.01, 0.15]), fetch(length + zipf(length))]),
    'reads at 1 and 70%': steps((i) => login(i, [0.01, 0.7])),
    'reads at 15 and 20%': steps((i) => login(i, [0.15, 0.2])),
    'latest keys': steps((i) => [['set', i], ...times(5, () => fetch(i - zipf(i + 1)))]),
    'new key prefixes': steps((i) =>
      times(5, () => fetch(5 * capacity * Math.floor(i / (2.5 * capacity)) + zipf(5 * capacity))),
    ),
    'pages and a crawler': steps((i) => [fetch(i), fetch(length + zipf(length))]),
  };
}

/**
 * Workloads in which much is written before its first read. In the first three, nobody writes a key again after a miss. The others
 * refill their misses.
 */
export function lateReadWorkloads(capacity: number, turnovers: number = 20): Record<string, CacheRequest[]> {
  const random = new SeededRandom(1);
  const length = turnovers * capacity;
  /** Each key is read once, when a share of the capacity has been written after it. */
  const readOnce = (kind: 'get' | 'fetch', share: () => number): CacheRequest[] => {
    const steps = times(length, (key): CacheRequest[] => [['set', key]]);
    for (let key = 0; key < length; key++) steps[key + Math.ceil(share() * capacity)]?.push([kind, key]);
    // The cache is already full of keys that were read, and are now abandoned.
    const abandoned = times(capacity, (i): CacheRequest[] => [
      ['set', length + i],
      ['get', length + i],
    ]);
    return [...abandoned, ...steps].flat();
  };
  /** Each round takes new keys for a share of the capacity, and passes over all of them once for each kind. */
  const rounds = (share: number, kinds: readonly CacheRequest[0][]): CacheRequest[] => {
    const size = Math.round(share * capacity);
    // An even number, so that the measured half consists of whole rounds.
    return times(2 * Math.ceil(length / size / 2), (round) =>
      kinds.flatMap((kind) => times(size, (i): CacheRequest => [kind, round * size + i])),
    ).flat();
  };
  return {
    files: readOnce('get', () => 0.4),
    batches: rounds(0.5, ['set', 'get']),
    tokens: readOnce('get', () => -0.25 * Math.log(1 - random.next())),
    'warm-up': rounds(0.6, ['set', 'fetch', 'fetch', 'fetch']),
    loop: rounds(0.7, ['fetch', 'fetch', 'fetch']),
    'refilled files': readOnce('fetch', () => 0.4),
  };
}

/** Workloads that need different sizes of the small queue. A turnover is the time in which `capacity` new keys are written. */
export function adaptationWorkloads(capacity: number, turnovers: number = 20): Record<string, CacheRequest[]> {
  const random = new SeededRandom(1);
  const length = turnovers * capacity;
  /** Each step writes a new key. `plan` returns further requests, with their delays in turnovers. */
  const afterWrites = (plan: (key: number) => (readonly [number, CacheRequest])[]): CacheRequest[] => {
    const steps = times(length, (key): CacheRequest[] => [['set', key]]);
    for (let key = 0; key < length; key++)
      for (const [delay, request] of plan(key)) steps[key + Math.ceil(delay * capacity)]?.push(request);
    return steps.flat();
  };
  const anyOf = (share: number): number => Math.floor(random.next() * share * capacity);
  return {
    'second visits': afterWrites((key) => {
      const visit = 0.35 + 0.1 * random.next();
      return [0.01, visit, visit + 0.01, visit + 0.02].map((delay) => [delay, ['get', key]]);
    }),
    'write-through': afterWrites((key) => {
      const delays: number[] = [];
      do delays.push((delays.at(-1) ?? 0) - 0.25 * Math.log(1 - random.next()));
      while (random.next() < 0.5);
      return delays.map((delay) => [delay, ['fetch', key]]);
    }),
    deployments: times(5 * length, (i) => ['fetch', capacity * Math.floor(i / (5 * capacity)) + anyOf(0.8)]),
    'hot set and late reads': afterWrites((key) => {
      const pages = times(2, () => [0, ['fetch', length + anyOf(0.65)]] as const);
      return random.next() < 0.05 ? [...pages, [0.3 + 0.55 * random.next(), ['get', key]]] : pages;
    }),
  };
}

/** The hits among the reads of the second half, in percent. */
export function hitPercent(cache: MeasuredCache, requests: readonly CacheRequest[]): number {
  let reads = 0;
  let hits = 0;
  for (let at = 0; at < requests.length; at++) {
    const [kind, key, bytes] = requests[at]!;
    if (kind === 'set') cache.set(key, bytes);
    if (kind === 'delete') cache.delete!(key);
    if (kind === 'set' || kind === 'delete') continue;
    const isHit = kind === 'update' ? cache.has!(key) : cache.get(key);
    if (kind === 'update' || (kind === 'fetch' && !isHit)) cache.set(key, bytes);
    if (at < requests.length / 2) continue;
    reads++;
    if (isHit) hits++;
  }
  return (100 * hits) / reads;
}

/** The reference for hit ratios. `capacity` is in bytes, or in entries if the requests have no sizes. */
export function exactLru(capacity: number): MeasuredCache {
  const entries = new Map<number, { bytes: number; lastAccess: number }>();
  /** The key of every access. Eviction skips the accesses that were not the last access of their key. */
  const accesses: number[] = [];
  let oldest = 0;
  let used = 0;
  const remove = (key: number): void => {
    used -= entries.get(key)?.bytes ?? 0;
    entries.delete(key);
  };
  return {
    has: (key) => entries.has(key),
    delete: remove,
    get(key) {
      const entry = entries.get(key);
      if (entry) entry.lastAccess = accesses.push(key) - 1;
      return entry !== undefined;
    },
    set(key, bytes = 1) {
      used += bytes - (entries.get(key)?.bytes ?? 0);
      entries.set(key, { bytes, lastAccess: accesses.push(key) - 1 });
      for (; used > capacity; oldest++)
        if (entries.get(accesses[oldest]!)?.lastAccess === oldest) remove(accesses[oldest]!);
    },
  };
}
