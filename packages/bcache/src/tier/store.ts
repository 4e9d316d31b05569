import type { Clock } from '@dcache/base';
import { toError } from '../events/foreign.js';
import { atEndOfTurn } from '../time/turn.js';
import { shared } from '../time/wait.js';
import { Breaker, type BreakerOptions } from './breaker.js';
import { TimeLimit } from './time-limit.js';

/** A Keyv instance, or a storage adapter for Keyv 5 or 6 (`@keyv/redis`, `@keyv/postgres`, `@keyv/memcache`, …). */
export interface KeyvStore {
  get(key: string): unknown;
  set(key: string, value: string, ttl?: number): unknown;
  delete(key: string): unknown;
  getMany?(keys: string[]): unknown;
  /** Keyv 6 and its adapters use the field `expires`, which is an absolute Unix time. */
  setMany?(entries: { key: string; value: string; ttl?: number }[]): unknown;
  on?(event: 'error', listener: (error: Error) => void): unknown;
  readonly capabilities?: unknown;
}

export const storeMethods = ['get', 'set', 'delete'] as const;

export interface StoreEntry {
  readonly name: string;
  readonly text: string;
  /** Undefined for no limit. */
  readonly ttlMs: number | undefined;
}

export class WriteError extends Error {
  /** The store works, so the value is the cause. */
  readonly isRefused: boolean;
  /** The store reported an error by an event, which can belong to another call. */
  readonly isUncertain: boolean;
  /** Resolves when the call has ended. The value is true if it was successful. A later write must wait for this. */
  readonly ended: Promise<boolean>;

  constructor(cause: unknown, fields: Pick<WriteError, 'isRefused' | 'isUncertain' | 'ended'>) {
    super(toError(cause).message, { cause });
    this.isRefused = fields.isRefused;
    this.isUncertain = fields.isUncertain;
    this.ended = fields.ended;
  }
}

interface Asking {
  readonly resolve: (text: unknown) => void;
  readonly reject: (error: unknown) => void;
  readonly isWrite?: boolean;
  /** Number of writes in this call. Each counts as a failure, because all wait until the call has ended. */
  readonly writes?: number;
}

/** Maximum number of keys in one call. */
const maxKeys = 1_000;
/** The key that is written to test whether the store works. Its value is also valid JSON. */
const testKey = 'bcache';
const testValue = '1';
/** memcached reads a longer time to live as a time since 1970, so the value expires at once. */
const longTtlMs = 30 * 24 * 3_600_000;

/**
 * A store with a circuit breaker and time limits, because a client without a connection may wait forever. Some stores
 * report an error only by an event, which does not say what has failed. So a failure counts only if the store then
 * fails to keep a test value.
 */
export class GuardedStore {
  readonly breaker: Breaker;
  readonly #store: KeyvStore;
  readonly #clock: Clock;
  readonly #limit: TimeLimit;
  readonly #isAbsolute: boolean;
  #hasAnswered = false;
  /** The store parses its results as JSON. That of memcached does this if it is used without a Keyv. */
  #isParsing = false;
  #errors = 0;
  #lastError: Error | undefined;
  /** Tests the store once for all calls that have failed meanwhile. */
  readonly #test = shared(() => this.#works());
  /** Whether the store keeps values with a long time to live. Undefined until one was written. */
  #keepsLong: boolean | undefined;
  /** The reads of this turn, which are sent as one call. */
  #asked = new Map<string, Asking[]>();

  constructor(store: KeyvStore, timeoutMs: number, options: BreakerOptions) {
    this.#store = store;
    this.#clock = options.clock;
    this.#limit = new TimeLimit(timeoutMs, options.clock);
    this.breaker = new Breaker(options);
    // For a time to live, Keyv 6 passes the time of the expiry to its stores, and Keyv 5 the remaining time.
    this.#isAbsolute = (store.capabilities as { expires?: unknown } | undefined)?.expires === true;
    // An error event without a listener would end the process.
    store.on?.('error', (error) => {
      this.#errors++;
      this.#lastError = error;
    });
  }

  /** Returns the text for a key. Rejects if the store does not answer, or if the breaker is open. */
  get(name: string): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const asking = { resolve, reject };
      const others = this.#asked.get(name);
      if (others !== undefined) {
        others.push(asking);
        return;
      }
      // Runs at the end of this turn. A timer would wait for another turn of the event loop.
      if (this.#asked.size === 0) atEndOfTurn(() => this.#ask());
      this.#asked.set(name, [asking]);
    });
  }

  /** Rejects with a `WriteError`, or with another error if the store is down. */
  async set(entry: StoreEntry): Promise<void> {
    const isLong = isLongTtl(entry);
    // Without a time to live the value stays in the store until that needs the room. It contains its expiry time.
    await this.#set(isLong && this.#keepsLong === false ? { ...entry, ttlMs: undefined } : entry);
    if (!isLong || this.#keepsLong !== undefined) return;
    this.#keepsLong = typeof (await this.get(entry.name)) === 'string';
    if (!this.#keepsLong) await this.#set({ ...entry, ttlMs: undefined });
  }

  #set({ name, text, ttlMs }: StoreEntry): Promise<void> {
    return this.#write(() => this.#store.set(name, this.#valueOf(text), this.#untilOf(ttlMs)), isFalse);
  }

  /** Whether `setMany` writes several values by one call. */
  get takesMany(): boolean {
    return typeof this.#store.setMany === 'function';
  }

  /** Rejects like `set`, also if only some values were not written. */
  async setMany(entries: readonly StoreEntry[]): Promise<void> {
    const isUnclear = (entry: StoreEntry): boolean => isLongTtl(entry) && this.#keepsLong !== true;
    const [first] = entries.filter(isUnclear);
    if (first !== undefined) await this.set(first);
    await this.#write(
      () => {
        const written = entries.map(({ name, text, ttlMs }) => {
          const until = this.#untilOf(this.#keepsLong === false && isLongTtl({ ttlMs }) ? undefined : ttlMs);
          const end = until === undefined ? {} : this.#isAbsolute ? { expires: until } : { ttl: until };
          return { key: name, value: this.#valueOf(text), ...end };
        });
        return this.#store.setMany!(written);
      },
      hasFalse,
      entries.length,
    );
  }

  #valueOf(text: string): string {
    return this.#isParsing ? JSON.stringify(text) : text;
  }

  #untilOf(ttlMs: number | undefined): number | undefined {
    return ttlMs === undefined || !this.#isAbsolute ? ttlMs : this.#clock.wallMs() + ttlMs;
  }

  delete(name: string): Promise<void> {
    return this.#write(() => this.#store.delete(name));
  }

  /** `hasFailed` says whether a result reports a failure: a Keyv with `emitErrors: false` has no other sign of it. */
  #write(call: () => unknown, hasFailed: (result: unknown) => boolean = () => false, writes = 1): Promise<void> {
    const checked = async (): Promise<unknown> => {
      const errors = this.#errors;
      const result = await call();
      if (hasFailed(result) && this.#errors === errors) throw new Error('the store returned false');
      return result;
    };
    return new Promise((resolve, reject) =>
      this.#call(checked, { resolve: () => resolve(), reject, isWrite: true, writes }),
    );
  }

  #ask(): void {
    const asked = this.#asked;
    this.#asked = new Map();
    if (asked.size === 1 || typeof this.#store.getMany !== 'function') {
      for (const [name, waiting] of asked)
        this.#call(() => this.#store.get(name), waiting.length > 1 ? all(waiting) : waiting[0]!);
      return;
    }
    const names = [...asked.keys()];
    const waiting = [...asked.values()];
    for (let at = 0; at < names.length; at += maxKeys)
      this.#askMany(names.slice(at, at + maxKeys), waiting.slice(at, at + maxKeys));
  }

  #askMany(names: string[], waiting: readonly Asking[][]): void {
    const { reject } = all(waiting.flat());
    const resolve = (texts: unknown): void => {
      if (!Array.isArray(texts)) reject(new Error('getMany of the store gives no array'));
      else for (const [index, askings] of waiting.entries()) all(askings).resolve(texts[index]);
    };
    this.#call(() => this.#store.getMany!(names), { resolve, reject });
  }

  /** The first call reads a single key. Some clients connect during this call, and fail all others meanwhile. */
  readonly #firstCall = shared(async () => {
    const read = (): unknown => this.#store.get(testKey);
    const found = await new Promise((resolve, reject) => this.#callNow(read, { resolve, reject }));
    this.#hasAnswered = true;
    // A store that parses JSON returns a number for the test value, or an object if there is none.
    this.#isParsing = found !== undefined && found !== null && typeof found !== 'string';
  });

  #call(call: () => unknown, asking: Asking): void {
    if (this.#hasAnswered) this.#callNow(call, asking);
    else this.#firstCall().then(() => this.#callNow(call, asking), asking.reject);
  }

  /** Not async: each promise would slow down a single read. */
  #callNow(call: () => unknown, { resolve, reject, isWrite = false, writes = 1 }: Asking): void {
    const as = this.breaker.admits();
    if (!as) {
      reject(new Error('the store is not asked while it is down'));
      return;
    }
    const errors = this.#errors;
    let called: Promise<unknown>;
    const fail = (thrown: unknown, isUncertain = false): void => {
      const tested = this.#failed(toError(thrown), as, writes);
      if (!isWrite) reject(thrown);
      else {
        const ended = called.then(
          (result) => result === true || this.#errors === errors,
          () => false,
        );
        void tested.then((isRefused) => reject(new WriteError(thrown, { isRefused, isUncertain, ended })));
      }
    };
    try {
      called = Promise.resolve(call());
    } catch (thrown) {
      called = Promise.reject(thrown);
    }
    const end = this.#limit.begin(() => {
      const cause = this.#errors > errors ? { cause: this.#lastError } : {};
      fail(new Error(`no response within ${this.#limit.ms} ms`, cause));
    });
    called.then(
      (result) => {
        if (!end()) return;
        if (this.#errors > errors && !isSuccess(result, isWrite)) fail(this.#lastError, true);
        else {
          this.breaker.succeeded();
          resolve(result);
        }
      },
      (thrown) => {
        if (end()) fail(thrown);
      },
    );
  }

  /** Counts a failure, unless the store works. Returns whether it does. */
  async #failed(cause: Error, as: 'call' | 'trial', count: number): Promise<boolean> {
    const works = await this.#test();
    if (works) this.breaker.succeeded();
    else this.breaker.failed(cause, as, count);
    return works;
  }

  /** Whether the store returns what was written. */
  #works(): Promise<boolean> {
    return new Promise((resolve) => {
      const end = this.#limit.begin(() => resolve(false));
      const settle = (works: boolean): void => {
        if (end()) resolve(works);
      };
      const test = async (): Promise<boolean> => {
        await this.#store.set(testKey, testValue);
        return String(await this.#store.get(testKey)) === testValue;
      };
      test().then(settle, () => settle(false));
    });
  }
}

function isLongTtl({ ttlMs }: Pick<StoreEntry, 'ttlMs'>): boolean {
  return ttlMs !== undefined && ttlMs > longTtlMs;
}

function isFalse(result: unknown): boolean {
  return result === false;
}

function hasFalse(result: unknown): boolean {
  return isFalse(result) || (Array.isArray(result) && result.some(isFalse));
}

/** Whether a result shows that the call was successful, although there was an error meanwhile. */
function isSuccess(result: unknown, isWrite: boolean): boolean {
  if (isWrite) return result === true || (Array.isArray(result) && result.length > 0 && !result.some(isFalse));
  return Array.isArray(result) ? result.some(isText) : isText(result);
}

function isText(found: unknown): boolean {
  return typeof found === 'string';
}

/** Combines all reads that wait for one answer. */
function all(waiting: readonly Asking[]): Asking {
  return {
    resolve: (text) => {
      for (const { resolve } of waiting) resolve(text);
    },
    reject: (error) => {
      for (const { reject } of waiting) reject(error);
    },
  };
}
