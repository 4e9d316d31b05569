import { SeededRandom } from '#base';
import type { Cache, CacheOptions, createCache, FillOptions, KeyvStore, Namespace, SpaceMode } from '#bcache';
import { DelayedHub } from '../bcache/delayed-hub.ts';
import { VirtualTime } from './virtual-time.ts';

interface Row {
  readonly version: number;
  readonly exists: boolean;
}

const groupCount = 10;
const callsPerGroup = 8;
/** A read that takes longer has waited for a lease that nobody holds. */
const maxReadMs = 4_000;
const fillOptions: readonly FillOptions[] = [
  { ttl: '1h' },
  { ttl: '1h' },
  { ttl: '15ms', grace: '1h' },
  { ttl: '15ms', grace: '1h', timeout: '10ms' },
  { ttl: '60ms', grace: '1h', refreshAhead: 3 },
  { ttl: '1h', hardTimeout: '30ms' },
  { ttl: '1h', negativeTtl: '1h' },
];

/**
 * A database changes while three caches read, refresh and invalidate its rows, and write them to a slow second tier.
 * Afterwards, neither a cache nor the second tier may have an older row.
 */
export class Refreshes {
  readonly #random: SeededRandom;
  readonly #time = new VirtualTime(2);
  readonly #clock = this.#time.clock;
  readonly #create: typeof createCache;
  readonly #mode: SpaceMode;
  readonly #rows = new Map<string, Row>();
  readonly #stored = new Map<string, string>();
  readonly #faults: string[] = [];

  constructor(seed: number, create: typeof createCache) {
    this.#random = new SeededRandom(seed);
    this.#create = create;
    this.#mode = this.#pick(['replicate', 'replicate', 'invalidate']);
  }

  /** Returns the faults that it has found. */
  async run(): Promise<string[]> {
    const hub = new DelayedHub(this.#clock, this.#random, this.#pick([4, 40]));
    const maxKeys = this.#pick([5, 1_000]);
    const caches: Cache<number>[] = [];
    for (const id of ['a', 'b', 'c']) caches.push(await this.#start({ bus: hub.bus(id), peerId: id, maxKeys }));
    await this.#time.pass(200);
    const groups = Array.from({ length: groupCount }, (_, group) => [`${group}:x`, `${group}:y`]);
    const calls = caches.flatMap((cache) =>
      groups.flatMap((keys) => Array.from({ length: callsPerGroup }, () => this.#call(this.#rowsOf(cache), keys))),
    );
    await this.#time.finish(Promise.all(calls));
    // One more invalidation on each node, whose flushes race.
    await this.#time.finish(
      Promise.all(caches.map((cache, index) => this.#invalidateAndFlush(cache, groups[index]![0]!))),
    );
    await this.#time.pass(200);
    await this.#time.finish(Promise.all(caches.map((cache) => cache.flush())));
    for (const cache of caches) await this.#check(cache.peerId, cache, groups.flat());
    await this.#time.finish(Promise.all(caches.map((cache) => cache.close())));
    const restarted = await this.#start({});
    await this.#check('the second tier', restarted, groups.flat());
    await this.#time.finish(restarted.close());
    return this.#faults;
  }

  #start(options: CacheOptions): Promise<Cache<number>> {
    const random = new SeededRandom(this.#random.below(2 ** 31));
    const logger = { debug() {}, info() {}, warn() {}, error() {} };
    const store: KeyvStore = {
      get: (key) => this.#slowly(() => this.#stored.get(key)),
      set: (key, text) => this.#slowly(() => this.#stored.set(key, text)),
      delete: (key) => this.#slowly(() => this.#stored.delete(key)),
    };
    return this.#time.finish(this.#create<number>({ ...options, clock: this.#clock, random, logger, store }));
  }

  #rowsOf(cache: Cache<number>): Namespace<number> {
    return cache.namespace('rows', { mode: this.#mode });
  }

  /** Reads one or all keys of a group, or changes their rows. */
  async #call(rows: Namespace<number>, group: readonly string[]): Promise<void> {
    await this.#sleep(this.#random.below(120));
    const keys = this.#random.below(4) === 0 ? group : [this.#pick(group)];
    if (this.#random.below(4) === 0) return this.#change(rows, keys);
    const beganMs = this.#clock.monotonicMs();
    await Promise.allSettled([this.#fill(rows, keys, false)]);
    if (this.#clock.monotonicMs() - beganMs > maxReadMs) this.#faults.push(`a read of ${keys} has waited for too long`);
  }

  async #change(rows: Namespace<number>, keys: readonly string[]): Promise<void> {
    for (const key of keys) this.#changeRow(key);
    // Writes within the same millisecond are concurrent, so either could win.
    await this.#sleep(2);
    const method = this.#pick(['refresh', 'refresh', 'refresh', 'delete', 'tag']);
    if (method === 'tag') rows.invalidateTags(keys);
    else if (method === 'delete') rows.deleteMany(keys);
    else await this.#fill(rows, keys, true).catch(() => rows.deleteMany(keys));
  }

  async #invalidateAndFlush(cache: Cache<number>, key: string): Promise<void> {
    await this.#sleep(this.#random.below(30));
    this.#changeRow(key);
    await this.#sleep(2);
    this.#rowsOf(cache).invalidateTags(key);
    await cache.flush();
  }

  #changeRow(key: string): void {
    this.#rows.set(key, { version: this.#rowOf(key).version + 1, exists: this.#random.below(7) > 0 });
  }

  #fill(rows: Namespace<number>, keys: readonly string[], forceRefresh: boolean): Promise<unknown> {
    const options = { ...this.#pick(fillOptions), tags: keys, forceRefresh };
    if (keys.length === 1) return rows.getOrSet(keys[0]!, (key) => this.#query(key), options);
    const queryMany = async (missingKeys: readonly string[]): Promise<[string, number][]> => {
      const versions = await Promise.all(missingKeys.map((key) => this.#query(key)));
      return missingKeys.flatMap((key, i) => (versions[i] === undefined ? [] : [[key, versions[i]]]));
    };
    return rows.getOrSetMany(keys, queryMany, options);
  }

  async #query(key: string): Promise<number | undefined> {
    const { version, exists } = await this.#slowly(() => this.#rowOf(key));
    if (this.#random.below(12) === 0) throw new Error('the database is down');
    return exists ? version : undefined;
  }

  async #check(holder: string, cache: Cache<number>, keys: readonly string[]): Promise<void> {
    const rows = this.#rowsOf(cache);
    const look = async (key: string): Promise<void> => {
      let expiredVersion: number | undefined;
      const version = await rows.getOrSet(key, (_, { stale, skip }) => {
        expiredVersion = stale;
        return skip();
      });
      const heldVersion = version ?? expiredVersion ?? Infinity;
      if (heldVersion < this.#rowOf(key).version) this.#faults.push(`${holder} keeps version ${heldVersion} of ${key}`);
    };
    const beganMs = this.#clock.monotonicMs();
    await this.#time.finish(Promise.all(keys.map(look)));
    if (this.#clock.monotonicMs() - beganMs > maxReadMs)
      this.#faults.push(`a read on ${holder} has waited for too long`);
  }

  #rowOf(key: string): Row {
    return this.#rows.get(key) ?? { version: 0, exists: true };
  }

  /** Runs `action` as a remote server would: the request and the reply each take some time. */
  async #slowly<T>(action: () => T): Promise<T> {
    const delaysMs = [0, 0, 1, 3, 8, 20, 45];
    await this.#sleep(this.#pick(delaysMs));
    const result = action();
    await this.#sleep(this.#pick(delaysMs));
    return result;
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.after(ms, resolve));
  }

  #pick<const T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!;
  }
}
