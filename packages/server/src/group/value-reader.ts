import { collectionTypeOf } from '@dcache/base';
import type { Found, ReadOptions } from '@dcache/protocol/commands';
import type { StoreReadOptions } from '@dcache/redis';
import { asValue, type Find, limited, maxJsonBytes, maxReadBytes, tooManyBytes } from '@dcache/state';
import type { Store } from '@dcache/store';

/** Calls `read` on one state of a store, when it may be read at the level of `options`. */
type Read = <Result>(options: StoreReadOptions, read: (find: Find) => Result) => Promise<Result>;

/** The reads of HTTP and gRPC on every node that has a store. They reserve the memory for a response first. Collections become JSON. */
export class ValueReader {
  readonly #readStore: Read;
  readonly #state: { readonly store: Pick<Store, 'peekMeta' | 'sizeOf'> };

  /** `state.store` can be another object at each read. */
  constructor(read: Read, state: { readonly store: Pick<Store, 'peekMeta' | 'sizeOf'> }) {
    this.#readStore = read;
    this.#state = state;
  }

  read(key: Uint8Array, options: ReadOptions = {}): Promise<Found | undefined> {
    return this.#readStore({ ...options, keys: () => [key] }, (find) => {
      options.admit?.(this.sizeOf(key));
      return asValue(find(key));
    });
  }

  readMany(keys: readonly Uint8Array[], options: ReadOptions = {}): Promise<readonly (Found | undefined)[]> {
    return this.#readStore({ ...options, keys: () => keys }, (find) => this.findMany(keys, find, options.admit));
  }

  /** Reads the current state. The caller must ensure that this state is recent enough. */
  findMany(keys: readonly Uint8Array[], find: Find, admit: ReadOptions['admit']): readonly (Found | undefined)[] {
    const bytes = keys.reduce((sum, key) => sum + this.sizeOf(key), 0);
    // Otherwise the request would wait for memory that it may not use.
    if (bytes > maxReadBytes) throw tooManyBytes();
    admit?.(bytes);
    return keys.map(limited((key) => asValue(find(key))));
  }

  /** The size of a value or collection, or 0 for a missing key. */
  sizeOf(key: Uint8Array): number {
    const { store } = this.#state;
    const meta = store.peekMeta(key);
    if (!meta) return 0;
    return collectionTypeOf(meta.flags) === undefined ? meta.valueBytes : 2 * Math.min(maxJsonBytes, store.sizeOf(key));
  }
}
