import type { createCache, NamespaceOptions } from '#bcache';
import { type NodeOptions, Pool, type PoolNode, rootMaxKeys } from './bcache-pool.ts';
import type { StoreKind } from './bcache-store.ts';

/** Each seed has one of these faults. `mixed` combines four, and `upgrade` is a rolling deployment from a release. */
const faultNames = [
  'none',
  'slow',
  'errors',
  'outage',
  'partition',
  'restarts',
  'kills',
  'clocks',
  'mixed',
  'no-store',
  // Large values with a short TTL pass through a store that has room for little more than the live ones.
  'pages',
  // Another program makes the store evict keys.
  'eviction',
  // One write takes longer than the store's timeout.
  'narrow-link',
  // Every other node writes without a condition.
  'plain-peers',
] as const;
type Fault = (typeof faultNames)[number] | 'upgrade' | 'burst';
type Method = 'set' | 'short set' | 'delete' | 'refresh' | 'update' | 'tag' | 'prefix';

export interface Finding {
  /**
   * A value is `missing` on a running node, or `lost` if the store does not have it. `other` is a wrong count, a call that
   * hangs, or an exceeded limit.
   */
  readonly kind: 'older' | 'missing' | 'lost' | 'other';
  readonly text: string;
}

export interface RowsOptions {
  readonly create: typeof createCache;
  /** If given, the pool starts with this release, and upgrades to `create` node by node. */
  readonly released?: typeof createCache;
  /** By default, the seed chooses one of the conditional stores. */
  readonly store?: StoreKind;
  /** If given, there is no store, and a node deletes this many other keys in one call. */
  readonly burstSize?: number;
  /**
   * How often two slow writes may move their value, in either direction. The default is 16. With a store's own `swap`, they
   * need 6 to 14 transfers, depending on when the first attempt ends. A writer that repeats them forever needs at least 17.
   */
  readonly maxSlowTransfers?: number;
}

interface Row {
  readonly version: number;
  readonly method?: Method;
  readonly writer?: PoolNode;
  /** When the last change was made that the peers receive as a deletion, which withdraws their fills. */
  readonly deletedAtMs?: number | undefined;
  /** The nodes whose fillers have read this version. */
  readonly fillers: Set<PoolNode>;
  /** Whether a fill has replaced the value of a `set`, and may then have been withdrawn or lost. */
  mayBeMissing?: boolean;
  /** Where the manual promises nothing, because a stopped node may not have passed the change on. */
  exemption?: 'store' | 'everywhere';
}

const keys = Array.from({ length: 60 }, (_, i) => `g${i >> 1}:k${i}`);
const tagOf = (key: string): string => key.split(':')[0]!;
const changes: readonly Method[] = [
  ...(['set', 'set', 'set', 'set', 'set', 'set', 'set', 'short set', 'delete', 'delete', 'delete'] as const),
  ...(['refresh', 'refresh', 'update', 'update', 'tag', 'prefix'] as const),
];
const maxFlushMs = 10_000;
const maxFillMs = 35_000;
/** A fill is withdrawn if it began up to 500 ms after a deletion that it did not know of. Its query reads a little later. */
const withdrawalWindowMs = 550;
const storeKeyOf = (key: string): string => `bcache:rows:${key}`;
const page = 'x'.repeat(10_000);
const pageCount = 60;
/** Base64 adds a third to a value. */
const storedPageBytes = (page.length * 4) / 3;
/** 0.13.0 keeps its promises only for the calls on a key that are this far apart. */
const releasedGapMs = 150;

/**
 * A database changes while two to four nodes cache it. Afterwards, no node and no store may have an older row, the value
 * of each `set` must be there, counters must add up, all calls must have ended, and the limits must hold.
 */
export class Rows {
  readonly #pool: Pool;
  readonly #options: RowsOptions;
  readonly #faults: readonly Fault[];
  readonly #store: NodeOptions['store'];
  readonly #namespace: NamespaceOptions;
  /** Writes that are closer together than the nodes' cluster times are concurrent, so either could win. */
  readonly #timeErrorMs: number;
  readonly #activeMs: number;
  /** Makes the rows larger than the records that stay in the store after their TTL. */
  readonly #padding: string;
  readonly #rows = new Map<string, Row>(keys.map((key) => [key, { version: 0, fillers: new Set() }]));
  /** When the rows with a tag may change again. */
  readonly #busyUntilMs = new Map<string, number>();
  readonly #nodes: PoolNode[] = [];
  readonly #findings: Finding[] = [];
  #increments = 0;
  #isCountExact: boolean;

  constructor(seed: number, options: RowsOptions) {
    const pool = new Pool(seed);
    this.#pool = pool;
    this.#options = options;
    let fault: Fault = options.released === undefined ? faultNames[seed % faultNames.length]! : 'upgrade';
    if (options.burstSize !== undefined) fault = 'burst';
    this.#faults =
      fault === 'mixed'
        ? ['slow', 'clocks', pool.pick(['restarts', 'kills']), pool.pick(['errors', 'outage', 'partition'])]
        : [fault];
    this.#store = this.#has('no-store', 'burst') ? 'none' : (options.store ?? pool.pick(['conditional', 'redis']));
    this.#isCountExact = !this.#has('no-store', 'eviction', 'plain-peers');
    const limits = pool.pick([{ maxKeys: 6 }, { maxBytes: 800 }, { maxKeys: 1_000 }, { maxKeys: 1_000 }]);
    const mode = pool.pick(['replicate', 'replicate', 'invalidate']);
    this.#namespace = { mode, ...(this.#has('no-store', 'burst') ? { maxKeys: 1_000 } : limits) };
    this.#padding = 'maxBytes' in limits || this.#has('pages') ? '' : pool.pick(['', 'x'.repeat(400)]);
    this.#timeErrorMs = 3 + (this.#has('clocks') ? pool.busDelayMs : 0);
    this.#activeMs = fault === 'upgrade' ? 4_000 : pool.pick([1_500, 4_000]);
  }

  run(): Promise<Finding[]> {
    return this.#pool.time.run(this.#story());
  }

  async #story(): Promise<Finding[]> {
    const pool = this.#pool;
    const { time } = pool;
    for (let count = 2 + pool.below(3); count > 0; count--) await this.#join(this.#options.released);
    // A new node keeps all tombstones anyway.
    await time.sleep(this.#has('burst') ? 120_000 : 100);
    if (this.#has('pages')) pool.store.maxBytes = 30 * storedPageBytes;
    const calls: Promise<unknown>[] = [this.#disturb(), this.#deploy()];
    const gapMs = pool.pick([6, 15, 40]);
    for (const startMs = time.nowMs; time.nowMs < startMs + this.#activeMs; await time.sleep(pool.below(gapMs)))
      calls.push(this.#act(pool.pick(this.#nodes), (time.nowMs - startMs) / this.#activeMs));
    await Promise.all(calls);
    for (const { machine } of this.#nodes) Object.assign(machine, { worstDelayMs: 3, hasErrors: false });
    if (this.#has('burst')) await this.#burst();
    if (this.#has('pages')) await this.#writePages();
    if (this.#has('eviction')) await this.#evict();
    await time.sleep(this.#has('kills', 'outage', 'narrow-link') ? 35_000 : 12_000);
    const { maxSlowTransfers = 16 } = this.#options;
    if (this.#has('narrow-link') && pool.storeTrafficBytes > maxSlowTransfers * pageCount * storedPageBytes)
      this.#report('other', `two slow writes have moved ${pool.storeTrafficBytes} bytes`);
    for (const node of this.#nodes)
      if (!(await this.#within(maxFlushMs, node, node.cache.flush())) || node.cache.stats().storePending > 0)
        this.#report('other', `${node.machine.id} has not finished its writes`);
    for (const node of this.#nodes) await this.#check(node);
    for (const node of this.#nodes.splice(0)) await node.cache.close();
    if (this.#store === 'none') return this.#findings;
    const restarted = await this.#start(this.#options.create, /* isAlone */ true);
    await this.#check(restarted);
    await restarted.cache.close();
    return this.#findings;
  }

  #start(create: typeof createCache, isAlone: boolean): Promise<PoolNode> {
    const aheadMs = this.#has('clocks') ? this.#pool.pick([0, 7, 150, 3_600_000, -3_600_000]) : 0;
    const store = this.#has('plain-peers') && this.#nodes.length % 2 === 1 ? 'plain' : this.#store;
    return this.#pool.start({ create, store, rows: this.#namespace, aheadMs, isAlone });
  }

  async #join(create = this.#options.create): Promise<void> {
    const node = await this.#start(create, /* isAlone */ false);
    // The peers adopt a clock that is slightly ahead only with the next exchange of positions.
    if (this.#has('clocks')) await node.cache.flush({ peers: true }).then(() => this.#pool.time.sleep(1_500));
    if (!this.#has('none', 'upgrade', 'burst'))
      node.machine.worstDelayMs = this.#has('slow') ? this.#pool.pick([20, 300, 1_500]) : 40;
    node.machine.hasErrors = this.#has('errors');
    this.#nodes.push(node);
  }

  /** Makes one call. The busy keys move on with `progress`, so that later writes do not hide the result of a race. */
  async #act(node: PoolNode, progress: number): Promise<unknown> {
    const pool = this.#pool;
    const dice = pool.below(100);
    const isSpread = dice < 15 || this.#has('upgrade');
    const key = isSpread ? pool.pick(keys) : keys[Math.floor(progress * (keys.length - 2)) + pool.below(2)]!;
    if (dice >= 54) return this.#exclusively(key, () => this.#change(node, key, pool.pick(changes)));
    if (dice >= 50) {
      this.#increments++;
      return node.cache.increment('count');
    }
    if (dice >= 48) return this.#within(maxFlushMs, node, node.cache.flush());
    const read = (): Promise<boolean> => {
      if (dice < 35) return this.#fill(node, key, /* forceRefresh */ false);
      return this.#within(maxFlushMs, node, dice < 44 ? node.rows.async.get(key) : node.rows.async.touch(key, '1d'));
    };
    return this.#has('upgrade') ? this.#exclusively(key, read) : read();
  }

  /** Runs `call`, unless a concurrent one concerns the key's tag. */
  async #exclusively(key: string, call: () => Promise<unknown>): Promise<void> {
    const { time } = this.#pool;
    if (time.nowMs < (this.#busyUntilMs.get(tagOf(key)) ?? 0)) return;
    this.#busyUntilMs.set(tagOf(key), Infinity);
    await call();
    this.#busyUntilMs.set(tagOf(key), time.nowMs + (this.#has('upgrade') ? releasedGapMs : this.#timeErrorMs));
  }

  async #change(node: PoolNode, key: string, method: Method): Promise<void> {
    if (method === 'update' && this.#namespace.mode === 'invalidate') return;
    const { rows } = node;
    const tags = [tagOf(key)];
    const isDeletion = this.#namespace.mode === 'invalidate' || ['delete', 'tag', 'prefix'].includes(method);
    for (const other of method === 'tag' || method === 'prefix' ? keys : [key])
      if (tagOf(other) === tags[0])
        this.#rows.set(other, {
          version: this.#rows.get(other)!.version + 1,
          method,
          writer: node,
          deletedAtMs: isDeletion ? this.#pool.time.nowMs : this.#rows.get(other)!.deletedAtMs,
          fillers: new Set(),
        });
    // An earlier lack of room does not excuse the loss of this version.
    this.#pool.store.evictedKeys.delete(storeKeyOf(key));
    const { version } = this.#rows.get(key)!;
    const value = { version, padding: this.#padding };
    if (method === 'set') rows.set(key, value, { tags });
    else if (method === 'short set') rows.set(key, value, { tags, ttl: '200ms' });
    else if (method === 'delete') rows.delete(key);
    else if (method === 'tag') rows.invalidateTags(tags);
    else if (method === 'prefix') rows.deletePrefix(`${tags[0]}:`);
    else {
      const update = (): Promise<unknown> => rows.update(key, () => value, { tags, ttl: '1d' });
      const call = method === 'update' ? this.#within(maxFillMs, node, update()) : this.#fill(node, key, true);
      if ((await call) && this.#nodes.includes(node)) return;
      // The application deletes a row that it could not refresh.
      await this.#pool.time.sleep(this.#timeErrorMs);
      await this.#change(this.#pool.pick(this.#nodes), key, 'delete');
    }
  }

  #fill(node: PoolNode, key: string, forceRefresh: boolean): Promise<boolean> {
    const pool = this.#pool;
    const query = async (): Promise<{ version: number }> => {
      await pool.time.sleep(this.#timeErrorMs + pool.below(10));
      const row = this.#rows.get(key)!;
      const { version, writer, deletedAtMs = -Infinity } = row;
      row.fillers.add(node);
      row.mayBeMissing ||= node !== writer && pool.time.nowMs - deletedAtMs < withdrawalWindowMs;
      await pool.time.sleep(pool.pick([0, 2, 10, 80]));
      if (pool.below(15) === 0) throw new Error('the database is down');
      return { version };
    };
    const call = node.rows.getOrSet(key, query, { ttl: '1d', tags: [tagOf(key)], forceRefresh });
    return this.#within(maxFillMs, node, call);
  }

  /** Returns whether a call has succeeded, and reports it if it does not end in time. */
  #within(limitMs: number, { machine }: PoolNode, call: Promise<unknown>): Promise<boolean> {
    return new Promise((resolve) => {
      const cancel = this.#pool.time.after(limitMs, () => {
        if (!machine.isKilled) this.#report('other', `a call on ${machine.id} has taken over ${limitMs} ms`);
        resolve(false);
      });
      void Promise.allSettled([call]).then(([{ status }]) => {
        cancel();
        resolve(status === 'fulfilled');
      });
    });
  }

  async #disturb(): Promise<void> {
    const pool = this.#pool;
    await pool.time.sleep(pool.below(this.#activeMs));
    if (this.#has('partition')) {
      pool.hub.cut(pool.pick(this.#nodes).machine.id);
      await pool.time.sleep(pool.pick([500, 4_000, 12_000]));
      pool.hub.heal();
    } else if (this.#has('outage')) {
      const victims = pool.pick([[...this.#nodes], [pool.pick(this.#nodes)]]);
      const kind = pool.pick(['hang', 'refuse', 'full', 'shard']);
      const outage = { kind, end: pool.time.sleep(pool.pick([300, 3_000, 20_000])) };
      for (const { machine } of victims) machine.outage = outage;
      await outage.end;
      for (const { machine } of victims) machine.outage = undefined;
    } else if (this.#has('narrow-link')) {
      const { machine, cache } = pool.pick(this.#nodes);
      machine.bytesPerMs = (pageCount * storedPageBytes) / pool.pick([1_200, 2_500]);
      for (const text of ['first', 'second']) {
        cache.set('catalog', text + page.repeat(pageCount));
        await pool.time.sleep(5_000);
      }
    }
  }

  /** Deletes many other keys while a peer's writes are on their way. */
  async #burst(): Promise<void> {
    const { time } = this.#pool;
    const [writer, deleter] = this.#nodes as [PoolNode, PoolNode];
    await time.sleep(1_000);
    for (const key of keys) if (this.#pool.below(2) === 0) await this.#change(writer, key, 'set');
    await time.sleep(1);
    deleter.cache.deleteMany(Array.from({ length: this.#options.burstSize! }, (_, i) => `other:${i}`));
  }

  /** Writes pages that expire soon, overwrites them and deletes them. Redis must receive each value only once. */
  async #writePages(): Promise<void> {
    const pool = this.#pool;
    await pool.time.sleep(2_000);
    const trafficBefore = pool.storeTrafficBytes;
    for (let i = 0; i < pageCount; i++) {
      const { cache } = pool.pick(this.#nodes);
      for (let round = 0; round < 2; round++) await cache.set(`page:${i}`, page, '200ms').flush();
      if (i % 2 === 0) cache.delete(`page:${i}`);
      await pool.time.sleep(20);
    }
    const ratio = (pool.storeTrafficBytes - trafficBefore) / (2 * pageCount * storedPageBytes);
    if (this.#store === 'redis' && ratio > 1.2) this.#report('other', `the pages were sent ${ratio} times`);
    if (pool.store.evictedKeys.size > 0) this.#report('other', 'expired pages have made the store evict keys');
  }

  /** Replaces the store's content several times over, except for the keys that the nodes keep reading. */
  async #evict(): Promise<void> {
    const pool = this.#pool;
    pool.store.maxBytes = 20 * page.length;
    for (let i = 0; i < 60; i++) {
      pool.store.write(`neighbor:${i}`, page);
      if (i % 5 === 0) await pool.pick(this.#nodes).rows.async.getMany(keys);
      await pool.time.sleep(200);
    }
  }

  /** Replaces the nodes one by one. */
  async #deploy(): Promise<void> {
    if (!this.#has('restarts', 'kills', 'no-store', 'upgrade')) return;
    for (const node of [...this.#nodes]) {
      await this.#pool.time.sleep(this.#pool.below(this.#activeMs / 2));
      await this.#join();
      this.#nodes.shift();
      await this.#stop(node);
    }
  }

  async #stop(node: PoolNode): Promise<void> {
    if (this.#has('kills')) {
      await this.#pool.time.sleep(1);
      node.machine.isKilled = true;
      this.#pool.hub.kill(node.machine.id);
    } else await this.#within(maxFlushMs, node, node.cache.close());
    if (node.cache.stats().storePending === 0 && !this.#has('partition')) return;
    this.#isCountExact = false;
    // A fill that the store is missing hides the stored value, on the peers that have evicted it or never held it.
    if (this.#namespace.mode === 'invalidate' || this.#namespace.maxKeys !== 1_000)
      for (const row of this.#rows.values()) row.mayBeMissing ||= row.fillers.has(node);
    // Any node may have coordinated an update.
    for (const row of this.#rows.values())
      if (row.writer === node || row.method === 'update')
        row.exemption = this.#has('partition') ? 'everywhere' : 'store';
  }

  async #check(node: PoolNode): Promise<void> {
    const { machine, cache, rows } = node;
    const isKept = this.#store === 'none' ? this.#namespace.mode === 'replicate' : !this.#has('plain-peers');
    for (const [key, { version, method, writer, exemption, mayBeMissing }] of this.#rows) {
      if (exemption === 'everywhere' || (exemption === 'store' && !this.#nodes.includes(node))) continue;
      const found = (await rows.async.get(key))?.version;
      const text = `${machine.id} has version ${found} of ${key}, not ${version} (${method} on ${writer?.machine.id})`;
      if (found !== undefined && found < version) this.#report('older', text);
      const isEvicted = this.#pool.store.evictedKeys.has(storeKeyOf(key));
      if (found === undefined && method === 'set' && exemption === undefined && !mayBeMissing && isKept && !isEvicted)
        this.#report(this.#nodes.includes(node) ? 'missing' : 'lost', text);
    }
    const count = Number((await cache.async.get('count')) ?? 0);
    if (count > this.#increments || (this.#isCountExact && count < this.#increments))
      this.#report('other', `${machine.id} has counted ${count}, not ${this.#increments}`);
    const { maxKeys = Infinity, maxBytes = Infinity } = this.#namespace;
    const { namespaces, fillsInFlight } = cache.stats();
    const { keys: keyCount, bytes } = rows.stats();
    if (keyCount > maxKeys || bytes > Number(maxBytes) || namespaces['']!.keys > rootMaxKeys || fillsInFlight > 0)
      this.#report('other', `${machine.id} exceeds a limit`);
  }

  #has(...faults: readonly Fault[]): boolean {
    return faults.some((fault) => this.#faults.includes(fault));
  }

  #report(kind: Finding['kind'], text: string): void {
    this.#findings.push({ kind, text: `${text}; ${this.#faults}, ${this.#store}, ${JSON.stringify(this.#namespace)}` });
  }
}
