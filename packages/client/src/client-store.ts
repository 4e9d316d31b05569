import type { Client } from './client.js';
import { ClientError } from './errors/errors.js';

/**
 * Uses a cluster as the `store` of bcache, or of another library that accepts a Keyv store without `clear`. Does not
 * close the client.
 *
 * ```ts
 * const cache = await createCache<string>({ maxKeys: 10_000, store: new ClientStore(client) });
 * ```
 */
export class ClientStore {
  readonly #client: Client;

  constructor(client: Client) {
    this.#client = client;
  }

  async get(key: string): Promise<string | undefined> {
    return toText(await this.#client.get(key));
  }

  /** At most 1,024 keys. */
  async getMany(keys: string[]): Promise<(string | undefined)[]> {
    try {
      return (await this.#client.getMany(keys)).map((entry) => toText(entry?.value));
    } catch (error) {
      if (!isTooLarge(error)) throw error;
      // Together, the values are too large for one response.
      return Promise.all(keys.map((key) => this.get(key)));
    }
  }

  /** `ttl` is in milliseconds. Without it, the value stays until it is deleted or evicted. */
  async set(key: string, value: string, ttl?: number): Promise<void> {
    const ttlMs = ttl === undefined ? Number.POSITIVE_INFINITY : Math.max(1, Math.ceil(ttl));
    try {
      await this.#client.set(key, value, { ttlMs });
    } catch (error) {
      if (!isTooLarge(error)) throw error;
      // The value is too large. Delete the old one, because a cache may have no value, but not an outdated one.
      await this.delete(key);
    }
  }

  async delete(key: string): Promise<boolean> {
    try {
      return await this.#client.delete(key);
    } catch (error) {
      // If the key itself is too large, it cannot exist.
      if (isTooLarge(error)) return false;
      throw error;
    }
  }
}

function toText(value: Uint8Array | undefined): string | undefined {
  return value && Buffer.from(value.buffer, value.byteOffset, value.length).toString();
}

function isTooLarge(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'too-large';
}
