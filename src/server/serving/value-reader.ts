import { collectionTypeOf } from '#base';
import { type Found, type ReadOptions, selectRange } from '#protocol/commands';
import type { StoreReadOptions } from '#redis';
import { asValue, type Find, maxJsonBytes, maxReadBytes, readLimitError, withReadLimit } from '#state';
import type { Store } from '#store';

/** Calls `read` on a consistent state of the store, once the consistency level in `options` allows it. */
type ReadStore = <Result>(options: StoreReadOptions, read: (find: Find) => Result) => Promise<Result>;

/**
 * Serves HTTP and gRPC reads from a store. Reserves memory for each response first, and returns collections as JSON.
 */
export class ValueReader {
  readonly #readStore: ReadStore;
  readonly #state: { readonly store: Pick<Store, 'peekMeta' | 'sizeOf'> };

  /** `state.store` may be replaced between reads. */
  constructor(readStore: ReadStore, state: { readonly store: Pick<Store, 'peekMeta' | 'sizeOf'> }) {
    this.#readStore = readStore;
    this.#state = state;
  }

  read(key: Uint8Array, options: ReadOptions = {}): Promise<Found | undefined> {
    return this.#readStore({ ...options, keys: () => [key] }, (find) => {
      const found = options.range && find(key);
      const part = found?.large && selectRange(options.range, found.large.length, found.revision);
      options.admit?.(part ? part.to - part.from : this.sizeOf(key));
      if (!part) return asValue(found ?? find(key));
      const { large, revision, expiresAtMs, flags } = found!;
      return { value: large!.part(part.from, part.to), wholeLength: large!.length, revision, expiresAtMs, flags };
    });
  }

  readMany(keys: readonly Uint8Array[], options: ReadOptions = {}): Promise<readonly (Found | undefined)[]> {
    return this.#readStore({ ...options, keys: () => keys }, (find) => this.findMany(keys, find, options.admit));
  }

  /**
   * Reads the current state, which the caller must know to be recent enough. `admit` reserves memory for the response,
   * or throws.
   */
  findMany(keys: readonly Uint8Array[], find: Find, admit: ReadOptions['admit']): readonly (Found | undefined)[] {
    const bytes = keys.reduce((sum, key) => sum + this.sizeOf(key), 0);
    // Check this first, so that an oversized request does not wait for memory that it may not use.
    if (bytes > maxReadBytes) throw readLimitError();
    admit?.(bytes);
    return keys.map(withReadLimit((key) => asValue(find(key))));
  }

  /** Estimates the response size for a key, or 0 if it is missing. A collection counts double, to allow for JSON. */
  sizeOf(key: Uint8Array): number {
    const { store } = this.#state;
    const meta = store.peekMeta(key);
    if (!meta) return 0;
    return collectionTypeOf(meta.flags) === undefined ? meta.valueBytes : 2 * Math.min(maxJsonBytes, store.sizeOf(key));
  }
}
