import type { KeyvStore } from '#bcache';
import type { EventTime } from './bcache-event-time.ts';

/** `conditional` has its own `swap`, as `ClientStore` does. `redis` looks like `@keyv/redis`. */
export type StoreKind = 'plain' | 'conditional' | 'redis';

/** One node's connection. It runs `apply` in the store, after a request of `requestBytes` has arrived. */
export interface Connection {
  call<T>(key: string, requestBytes: number, apply: () => T): Promise<T>;
  isFull(): boolean;
}

/** The second tier of a simulation. Above `maxBytes`, it evicts the least recently used keys, as `allkeys-lru` does. */
export class SharedStore {
  maxBytes: number = Infinity;
  /** The keys that a lack of room has removed. */
  readonly evictedKeys: Set<string> = new Set();
  readonly #time: EventTime;
  /** In the order of their last use. */
  readonly #entries = new Map<string, { readonly text: string; readonly untilMs: number }>();

  constructor(time: EventTime) {
    this.#time = time;
  }

  read(key: string): string | undefined {
    const entry = this.#entries.get(key);
    this.#entries.delete(key);
    if (entry === undefined || entry.untilMs <= this.#time.nowMs) return undefined;
    this.#entries.set(key, entry);
    return entry.text;
  }

  write(key: string, text: string, ttlMs: number = Infinity): void {
    this.#entries.delete(key);
    this.#entries.set(key, { text, untilMs: this.#time.nowMs + ttlMs });
    if (this.maxBytes === Infinity) return;
    let bytes = 0;
    for (const [name, entry] of [...this.#entries].reverse()) {
      const isExpired = entry.untilMs <= this.#time.nowMs;
      if (!isExpired) bytes += name.length + entry.text.length;
      if (!isExpired && bytes > this.maxBytes) this.evictedKeys.add(name);
      if (isExpired || bytes > this.maxBytes) this.#entries.delete(name);
    }
  }

  connect(kind: StoreKind, { call, isFull }: Connection): KeyvStore {
    const write = (key: string, text: string, ttlMs?: number): true => {
      if (isFull()) throw new Error('OOM the store is full');
      this.write(key, text, ttlMs);
      return true;
    };
    const remove = (key: string): boolean => {
      // A store that is too full for a deletion's record keeps what arrives last, which can leave a miss.
      if (isFull()) this.evictedKeys.add(key);
      return this.#entries.delete(key);
    };
    const swap = (key: string, expected: string | undefined, text: string, ttlMs?: number) =>
      call(key, text.length, () => (this.read(key) === expected ? write(key, text, ttlMs) : this.read(key)));
    // The script of `tier/swap.ts`, which `tier/redis.long.test.ts` runs in Redis.
    const runScript = (_script: string, { keys, arguments: args }: { keys: string[]; arguments: string[] }) =>
      call(keys[0]!, [...keys, ...args].join().length, () =>
        keys.map((key, i) => {
          const [expected, text, ttlMs, headLength] = args.slice(4 * i);
          const head = (this.read(key) ?? '').slice(0, Number(headLength) || undefined);
          return head !== expected || !text ? head : Number(write(key, text, Number(ttlMs) || undefined));
        }),
      );
    return {
      get: (key) => call(key, key.length, () => this.read(key)),
      set: (key, text, ttlMs) => call(key, text.length, () => write(key, text, ttlMs)),
      delete: (key) => call(key, key.length, () => remove(key)),
      ...(kind === 'conditional' && { swap }),
      ...(kind === 'redis' && {
        getClient: async () => ({ eval: runScript }),
        createKeyPrefix: (key: string) => key,
        isCluster: () => false,
      }),
    };
  }
}
