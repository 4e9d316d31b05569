import { HandClock } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { type Cache, createCache } from '../cache.ts';
import type { CacheOptions } from '../options.ts';

/** A cache without other nodes, and its clock. */
export async function local<V>(options: CacheOptions = {}): Promise<{ cache: Cache<V>; clock: HandClock }> {
  const clock = new HandClock();
  return { cache: await createCache<V>({ ...options, clock }), clock };
}

/** A cluster in this process: one cache for each id. */
export function connected<V>(
  ids: readonly string[],
  options: CacheOptions = {},
  hub: MemoryHub = new MemoryHub(),
): Promise<Cache<V>[]> {
  return Promise.all(ids.map((id) => createCache<V>({ ...options, bus: hub.bus(id) })));
}

/** The same with two nodes, `a` and `b`. */
export function pair<V>(options?: CacheOptions): Promise<[Cache<V>, Cache<V>]> {
  return connected<V>(['a', 'b'], options) as Promise<[Cache<V>, Cache<V>]>;
}

export async function closeAll(caches: readonly Pick<Cache<unknown>, 'close'>[]): Promise<void> {
  await Promise.all(caches.map((cache) => cache.close()));
}
