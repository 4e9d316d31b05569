import type { createCache } from '#bcache';
import { type NodeOptions, Pool, type PoolNode } from './bcache-pool.ts';

interface Row {
  version: number;
  /** The highest version whose invalidation a flush has confirmed. */
  confirmed: number;
}

interface Variant {
  /** The code of the third node. That node only reads, because 0.13.0 withdraws no fills. */
  readonly released?: typeof createCache;
  /** Whether readers call `get`, the query and a marked `set`, instead of `getOrSet`. */
  readonly usesMarks?: boolean;
}

const activeMs = 400;
/** The busy rows are replaced at this interval, so that later writes do not hide the result of a race. */
const rowLifeMs = 40;
const busyRowCount = 4;

/**
 * Three nodes with different clocks fill a few rows all the time, while they change and invalidate them. No read may
 * return an old row after a flush has confirmed its invalidation, and no old row may remain in the end.
 */
export class Invalidations {
  /** The number of confirmed invalidations. */
  writes = 0;
  readonly #pool: Pool;
  readonly #options: NodeOptions;
  readonly #released: typeof createCache | undefined;
  readonly #rows = new Map<string, Row>();
  readonly #faults: string[] = [];
  readonly #usesMarks: boolean;
  #endMs = 0;

  constructor(seed: number, create: typeof createCache, { released, usesMarks = false }: Variant = {}) {
    const pool = new Pool(seed);
    this.#pool = pool;
    this.#released = released;
    this.#usesMarks = usesMarks;
    const mode = pool.pick(['replicate', 'invalidate']);
    this.#options = { create, store: pool.pick(['none', 'conditional']), rows: { mode }, aheadMs: 0 };
  }

  /** Returns the faults that it has found. */
  run(): Promise<string[]> {
    return this.#pool.time.run(this.#story());
  }

  async #story(): Promise<string[]> {
    const pool = this.#pool;
    const maxAheadMs = pool.pick([1, 20, 200]);
    const start = (create = this.#options.create): Promise<PoolNode> =>
      pool.start({ ...this.#options, create, aheadMs: pool.below(maxAheadMs) });
    const nodes = [await start(), await start(), await start(this.#released)];
    const current = this.#released === undefined ? nodes : nodes.slice(0, 2);
    await pool.time.sleep(100);
    this.#endMs = pool.time.nowMs + activeMs;
    const readers = [...nodes, ...nodes].map((node) => this.#read(node, current.includes(node)));
    await Promise.all([...readers, ...[...current, ...current].map((node) => this.#write(node))]);
    await pool.time.sleep(200);
    for (const node of nodes) await this.#checkAndClose(node);
    await this.#checkAndClose(await pool.start({ ...this.#options, isAlone: true }));
    return this.#faults;
  }

  #chooseRow(): [key: string, row: Row] {
    const key = `${Math.floor(this.#pool.time.nowMs / rowLifeMs)}:${this.#pool.below(busyRowCount)}:`;
    if (!this.#rows.has(key)) this.#rows.set(key, { version: 0, confirmed: 0 });
    return [key, this.#rows.get(key)!];
  }

  async #read({ machine, rows }: PoolNode, fills: boolean): Promise<void> {
    const { time } = this.#pool;
    for (; time.nowMs < this.#endMs; await time.sleep(1)) {
      const [key, row] = this.#chooseRow();
      const { confirmed } = row;
      const query = async (): Promise<{ version: number }> => {
        const { version } = row;
        await time.sleep(this.#pool.below(2));
        return { version };
      };
      const options = { ttl: '1h', tags: [key] } as const;
      const value = fills && !this.#usesMarks ? await rows.getOrSet(key, query, options) : rows.get(key);
      if (fills && value === undefined) {
        const since = rows.mark();
        rows.set(key, await query(), { ...options, since });
      }
      if (value !== undefined && value.version < confirmed)
        this.#faults.push(`${machine.id} has read version ${value.version} of ${key} after ${confirmed} was confirmed`);
    }
  }

  async #write({ machine, cache, rows }: PoolNode): Promise<void> {
    const pool = this.#pool;
    for (; pool.time.nowMs < this.#endMs; await pool.time.sleep(pool.below(8))) {
      const [key, row] = this.#chooseRow();
      const version = ++row.version;
      rows[pool.pick(['invalidateTags', 'invalidateTags', 'delete', 'delete', 'deletePrefix'])](key);
      if (!(await cache.flush({ peers: true, timeout: '5s' }))) this.#faults.push(`${machine.id} got no confirmation`);
      row.confirmed = Math.max(row.confirmed, version);
      this.writes++;
    }
  }

  async #checkAndClose({ machine, cache, rows }: PoolNode): Promise<void> {
    for (const [key, { version }] of await rows.async.getMany(this.#rows.keys()))
      if (version < this.#rows.get(key)!.version) this.#faults.push(`${machine.id} keeps version ${version} of ${key}`);
    await cache.close();
  }
}
