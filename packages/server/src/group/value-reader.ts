import { collectionTypeOf } from '@dcache/base';
import type { Found, ReadOptions } from '@dcache/protocol/commands';
import type { LookOptions } from '@dcache/redis';
import { asValue, type Find, limited, maxJsonBytes, maxReadBytes, tooManyBytes } from '@dcache/state';
import type { Store } from '@dcache/store';

/** Calls `look` on one state of a store, when it may be read at the level of `options`. */
type Look = <Result>(options: LookOptions, look: (find: Find) => Result) => Promise<Result>;

/** The reads of HTTP and gRPC on every node that has a store. They reserve the memory for a response first. Collections become JSON. */
export class ValueReader {
  readonly #look: Look;
  readonly #state: { readonly store: Pick<Store, 'peekMeta' | 'sizeOf'> };

  /** `state.store` can be another object at each read. */
  constructor(look: Look, state: { readonly store: Pick<Store, 'peekMeta' | 'sizeOf'> }) {
    this.#look = look;
    this.#state = state;
  }

  read(key: Uint8Array, options: ReadOptions = {}): Promise<Found | undefined> {
    return this.#look({ ...options, keys: () => [key] }, (find) => {
      options.admit?.(this.#valueBytes(key));
      return asValue(find(key));
    });
  }

  readMany(keys: readonly Uint8Array[], options: ReadOptions = {}): Promise<readonly (Found | undefined)[]> {
    return this.#look({ ...options, keys: () => keys }, (find) => {
      const bytes = keys.reduce((sum, key) => sum + this.#valueBytes(key), 0);
      // Otherwise the request would wait for memory that it may not use.
      if (bytes > maxReadBytes) throw tooManyBytes();
      options.admit?.(bytes);
      return keys.map(limited((key) => asValue(find(key))));
    });
  }

  /** The size of a value or collection, or 0 for a missing key. */
  #valueBytes(key: Uint8Array): number {
    const { store } = this.#state;
    const meta = store.peekMeta(key);
    if (!meta) return 0;
    return collectionTypeOf(meta.flags) === undefined ? meta.valueBytes : 2 * Math.min(maxJsonBytes, store.sizeOf(key));
  }
}
