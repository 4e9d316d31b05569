import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { SeededRandom } from '#base';
import type { Cache, createCache, Namespace, NamespaceOptions } from '#bcache';
import { EventTime } from './bcache-event-time.ts';
import { FaultyHub } from './bcache-faulty-hub.ts';
import { SharedStore, type StoreKind } from './bcache-store.ts';

/** A process, and the faults of its connection to the store. */
export class Machine {
  readonly id: string;
  isKilled = false;
  /** A tenth of the requests and replies take up to this time. */
  worstDelayMs = 3;
  /** Whether a tenth of the calls fail, before or after they take effect. */
  hasErrors = false;
  /**
   * A hung connection runs the waiting calls when the outage ends, as a Redis client does. A `full` store still reads
   * and deletes. If a `shard` is down, half of the keys fail.
   */
  outage: { readonly kind: 'hang' | 'refuse' | 'full' | 'shard'; readonly end: Promise<void> } | undefined;
  /** The speed of the connection, which carries one request or reply at a time. */
  bytesPerMs: number = Infinity;
  busyUntilMs = 0;

  constructor(id: string) {
    this.id = id;
  }
}

export interface PoolNode {
  readonly machine: Machine;
  readonly cache: Cache<unknown>;
  /** Each value has the version of its database row. */
  readonly rows: Namespace<{ readonly version: number; readonly padding?: string }>;
}

export interface NodeOptions {
  readonly create: typeof createCache;
  readonly store: StoreKind | 'none';
  readonly rows: NamespaceOptions;
  /** The error of the wall clock. */
  readonly aheadMs: number;
  readonly isAlone?: boolean;
}

/** The limit of the root namespace. `rows` gets its limits only after the start, so a new node must fetch it again. */
export const rootMaxKeys = 8;

const never = new Promise<never>(() => {});
const logger = { debug() {}, info() {}, warn() {}, error() {} };

/** The surroundings of some caches in virtual time: their network, and the store that they share. */
export class Pool {
  readonly time: EventTime = new EventTime();
  readonly hub: FaultyHub;
  readonly store: SharedStore = new SharedStore(this.time);
  /** The bytes of all requests to the store, and of its replies. */
  storeTrafficBytes = 0;
  /** The longest delay of a message, which is also how far the cluster times of two nodes can differ. */
  readonly busDelayMs: number;
  readonly #random: SeededRandom;
  #startCount = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.busDelayMs = this.pick([2, 2, 20]);
    this.hub = new FaultyHub(this.time, () => 1 + this.below(this.busDelayMs));
  }

  below(bound: number): number {
    return this.#random.below(bound);
  }

  pick<const T>(items: readonly T[]): T {
    return items[this.below(items.length)]!;
  }

  async start({ create, store, rows, aheadMs, isAlone = false }: NodeOptions): Promise<PoolNode> {
    const machine = new Machine(`n${this.#startCount++}`);
    const connection = {
      call: <T>(key: string, bytes: number, apply: () => T) => this.#call(machine, key, bytes, apply),
      isFull: () => machine.outage?.kind === 'full',
    };
    const options = {
      clock: this.time.clock(aheadMs, () => !machine.isKilled),
      random: new SeededRandom(this.below(2 ** 31)),
      maxKeys: rootMaxKeys,
      logger,
      ...(!isAlone && { bus: this.hub.bus(machine.id) }),
      ...(store !== 'none' && { store: this.store.connect(store, connection) }),
    };
    const cache = await this.#withSeededCrypto(() => create(options));
    const node = { machine, cache, rows: cache.namespace<{ version: number }>('rows', rows) };
    await cache.ready();
    return node;
  }

  /** A node draws its incarnation, which breaks ties between writes, from `node:crypto`. A seed must replay that too. */
  #withSeededCrypto<T>(start: () => T): T {
    const { randomInt } = crypto;
    const install = (replacement: unknown): void => {
      Object.assign(crypto, { randomInt: replacement });
      syncBuiltinESMExports();
    };
    install(() => this.below(256));
    try {
      return start();
    } finally {
      install(randomInt);
    }
  }

  async #call<T>(machine: Machine, key: string, requestBytes: number, apply: () => T): Promise<T> {
    if (machine.isKilled) return never;
    const travel = (bytes: number): Promise<void> => {
      const { nowMs } = this.time;
      this.storeTrafficBytes += bytes;
      machine.busyUntilMs = Math.max(machine.busyUntilMs, nowMs) + Math.floor(bytes / machine.bytesPerMs);
      return this.time.sleep(machine.busyUntilMs - nowMs + this.below(this.below(10) === 0 ? machine.worstDelayMs : 3));
    };
    const loss = machine.hasErrors && this.below(10) === 0 ? this.pick(['request', 'reply']) : undefined;
    await travel(requestBytes);
    if (machine.outage?.kind === 'hang') await machine.outage.end;
    const isShardDown = machine.outage?.kind === 'shard' && key.charCodeAt(key.length - 1) % 2 === 0;
    if (machine.outage?.kind === 'refuse' || isShardDown || loss === 'request') throw new Error('the store has failed');
    const result = apply();
    await travel(String(result).length);
    if (loss === 'reply') throw new Error('the reply was lost');
    return machine.isKilled ? never : result;
  }
}
