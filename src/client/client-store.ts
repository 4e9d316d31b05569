import { ArgumentError, type Known, tryFromUtf8 } from '#base';
import { maxManyKeys } from '#protocol';
import type { Client } from './client.ts';
import { ClientError } from './errors/errors.ts';
import { checkKnown, checkText } from './options/argument.ts';

export interface ClientStoreOptions {
  /**
   * A prefix to add to every key, such as `'cache:'`. `clear` requires either a prefix or a Keyv namespace. Default
   * none.
   */
  readonly prefix?: string | undefined;
}

const optionNames: Known<ClientStoreOptions> = { prefix: true };
/** Number of values that `iterator` reads in one call. */
const keysPerPage = 100;
/**
 * Follows a JSON object whose key arrived without its namespace, as with Keyv 5's `useKeyPrefix: false`. The store cannot
 * read that option, and `iterator` must return each key as it arrived. JSON parsers ignore this white space.
 */
const addedNamespaceMark = '\t\r\t';
const markableValue = /^\{".*\}$/s;

/**
 * Lets you use a dcache cluster as the `store` for bcache or Keyv 5 and 6, and therefore for cache-manager and NestJS.
 * You remain responsible for closing the client.
 *
 * ```ts
 * const cache = await createCache<string>({ maxKeys: 10_000, store: new ClientStore(client) });
 * const keyv = new Keyv({ store: new ClientStore(client), namespace: 'users' });
 * ```
 *
 * Keyv 5 sets `namespace` on the store. Keyv 6 prefixes keys itself and clears a namespace through `iterator`, provided
 * that the store does not implement all of the optional methods.
 */
export class ClientStore {
  /** Keyv 5 enables iteration only for stores whose URL mentions a database it recognizes. */
  readonly opts: { readonly dialect: string; readonly url: string } = { dialect: 'dcache', url: 'dcache:like-redis' };
  readonly #client: Client;
  readonly #prefix: string;
  #namespace: string | undefined;
  /** Every namespace that was ever assigned, which reveals whether several Keyv instances share this store. */
  readonly #namespaces = new Set<string | undefined>();
  #keyvInstanceCount = 0;
  /** Whether a key has arrived without its namespace. `iterator` needs this for the values that have no mark. */
  #addsNamespace = false;

  constructor(client: Client, options: ClientStoreOptions = {}) {
    checkKnown('new ClientStore', options, optionNames);
    const { prefix = '' } = options;
    checkText('prefix', prefix, 'a string');
    this.#client = client;
    this.#prefix = prefix;
  }

  get namespace(): string | undefined {
    return this.#namespace;
  }

  set namespace(namespace: string | undefined) {
    this.#namespace = namespace;
    this.#namespaces.add(namespace);
  }

  /** Called once by each Keyv instance. The store emits no events; failures reject the affected call instead. */
  on(_event: string, _listener: (...args: never[]) => void): this {
    this.#keyvInstanceCount++;
    return this;
  }

  get<Value = string>(key: string): Promise<Value | undefined>;
  get(key: string): Promise<string | undefined>;
  async get(key: string): Promise<string | undefined> {
    return this.#withoutMark(toText(await this.#client.get(this.#toStoredKey(key))));
  }

  getMany<Value = string>(keys: string[]): Promise<(Value | undefined)[]>;
  getMany(keys: string[]): Promise<(string | undefined)[]>;
  async getMany(keys: string[]): Promise<(string | undefined)[]> {
    const pages = [];
    for (let at = 0; at < keys.length; at += maxManyKeys)
      pages.push(this.#read(keys.slice(at, at + maxManyKeys).map((key) => this.#toStoredKey(key))));
    return (await Promise.all(pages)).flat().map((value) => this.#withoutMark(value));
  }

  /**
   * Stores a value. `ttl` is in milliseconds; if you omit it, the value is kept until it is deleted or evicted. If the
   * key or value is too large for the cluster, this deletes any old value and resolves without an error.
   */
  async set(key: string, value: string, ttl?: number): Promise<void> {
    try {
      await this.#client.set(this.#toStoredKey(key), this.#withMark(key, value), { ttlMs: toTtlMs(ttl) });
    } catch (error) {
      if (!isTooLarge(error)) throw error;
      // The value is too large. Delete the old one, because a miss is better than a stale value.
      await this.delete(key);
    }
  }

  /**
   * Stores a value only if the key holds `expected`, where undefined means no value. Resolves with true, or otherwise
   * with what the key holds instead. bcache uses it so that a late write cannot replace a newer one.
   */
  async swap(
    key: string,
    expected: string | undefined,
    value: string,
    ttl?: number,
  ): Promise<true | string | undefined> {
    const storedKey = this.#toStoredKey(key);
    for (;;) {
      // Read first, because a write whose condition fails would still add its value to the cluster's log.
      const entry = await this.#client.getEntry(storedKey, { level: 'linearizable' });
      const text = this.#withoutMark(toText(entry?.value));
      if (text !== expected) return text;
      const condition = entry === undefined ? { ifAbsent: true } : { ifRevision: entry.revision };
      try {
        await this.#client.set(storedKey, value, { ttlMs: toTtlMs(ttl), ...condition });
        return true;
      } catch (error) {
        if (!(error instanceof ClientError && error.code === 'precondition-failed')) throw error;
      }
    }
  }

  async delete(key: string): Promise<boolean> {
    try {
      return await this.#client.delete(this.#toStoredKey(key));
    } catch (error) {
      // If the key itself is too large, it cannot exist.
      if (isTooLarge(error)) return false;
      throw error;
    }
  }

  /** Deletes this store's keys. Rejects if no prefix or namespace distinguishes them from other keys in the cluster. */
  async clear(): Promise<void> {
    if (this.#isShared)
      throw new ArgumentError('clear cannot determine which namespace to clear; give each Keyv its own ClientStore');
    await this.#client.deletePrefix(this.#requireScanPrefix('clear', this.#namespace));
  }

  /** Iterates over the key-value pairs in a namespace. */
  async *iterator(namespace: string | undefined = this.#namespace): AsyncGenerator<[key: string, value: string], void> {
    const scanPrefix = this.#requireScanPrefix('iterator', namespace);
    for await (const keys of this.#pages(scanPrefix))
      for (const [at, value] of (await this.#read(keys)).entries()) {
        if (value === undefined) continue;
        const unmarked = this.#withoutMark(value)!;
        const addedPrefix = this.#addsNamespace || unmarked !== value ? scanPrefix : this.#prefix;
        yield [keys[at]!.slice(addedPrefix.length), unmarked];
      }
  }

  /** Whether several instances of Keyv 5 have overwritten each other's namespace. */
  get #isShared(): boolean {
    return this.#keyvInstanceCount > 1 && this.#namespaces.size > 1;
  }

  /** Returns the prefix of a namespace's keys. Throws if it would be empty. `methodName` appears in the error. */
  #requireScanPrefix(methodName: string, namespace: string | undefined): string {
    if (namespace) return `${this.#prefix}${namespace}:`;
    if (this.#prefix !== '') return this.#prefix;
    throw new ArgumentError(
      `${methodName} would include all keys in the cluster; give Keyv a namespace, or use new ClientStore(client, { prefix: 'cache:' })`,
    );
  }

  #lacksNamespace(key: string): boolean {
    return Boolean(this.#namespace) && !this.#isShared && !key.startsWith(`${this.#namespace}:`);
  }

  /** Adds the prefix to a key, and the namespace if the key does not have it. */
  #toStoredKey(key: string): string {
    if (!this.#lacksNamespace(key)) return this.#prefix + key;
    this.#addsNamespace = true;
    return `${this.#prefix}${this.#namespace}:${key}`;
  }

  /** Marks only JSON objects, because other readers would treat the mark as part of any other value. */
  #withMark(key: string, value: string): string {
    return this.#lacksNamespace(key) && markableValue.test(value) ? value + addedNamespaceMark : value;
  }

  #withoutMark(value: string | undefined): string | undefined {
    const isMarked = this.#namespace && value?.startsWith('{"') && value.endsWith(addedNamespaceMark);
    return isMarked ? value!.slice(0, -addedNamespaceMark.length) : value;
  }

  /** Yields the stored keys in pages. Skips keys that are not UTF-8, which this store cannot have written. */
  async *#pages(scanPrefix: string): AsyncGenerator<string[]> {
    const keys: string[] = [];
    for await (const { key } of this.#client.scan(scanPrefix)) {
      const text = tryFromUtf8(key);
      if (text === undefined) continue;
      keys.push(text);
      if (keys.length === keysPerPage) yield keys.splice(0);
    }
    yield keys;
  }

  async #read(keys: readonly string[]): Promise<(string | undefined)[]> {
    try {
      return (await this.#client.getMany(keys)).map((entry) => toText(entry?.value));
    } catch (error) {
      if (!isTooLarge(error)) throw error;
      // Together, the values are too large for one response.
      return Promise.all(keys.map(async (key) => toText(await this.#client.get(key))));
    }
  }
}

function toTtlMs(ttl: number | undefined): number {
  return ttl === undefined ? Number.POSITIVE_INFINITY : Math.max(1, Math.ceil(ttl));
}

function toText(value: Uint8Array | undefined): string | undefined {
  return value && Buffer.from(value.buffer, value.byteOffset, value.length).toString();
}

function isTooLarge(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'too-large';
}
