import type { Cache, CacheOptions } from '#bcache';

/** Like `createCache`, but calls `prepare` before the start, so that listeners also see the first state transfer. */
export type Open = <V>(options: CacheOptions, prepare: (cache: Cache<V>) => void) => Promise<Cache<V>>;

/** `Cache.open` is internal, so the package's types omit it. */
export function openOf(bcache: { readonly Cache: unknown }): Open {
  return (bcache.Cache as { readonly open: Open }).open;
}
