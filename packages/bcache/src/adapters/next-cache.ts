import type { Known } from '@dcache/base';
import { Namespace } from '../api/namespace.js';
import { createCache } from '../cache.js';
import { type NetworkOptions, networkNames } from '../net/options.js';
import type { CacheOptions } from '../options.js';

/** An existing cache, or the options for a new one. */
export type NextCacheSource = Namespace<unknown> | CacheOptions;

/** The caches by their options. An application has two handlers, which share one cache. */
const opened = new WeakMap<CacheOptions, Promise<Namespace<unknown>>>();

const network: Known<NetworkOptions> = networkNames;

/**
 * Returns the cache for a handler. `next build` and `next dev` load the handler in several workers, which cannot all
 * listen on the same address and end soon. So there, each process has its own cache without a network.
 */
export function openNextCache(source: NextCacheSource): Promise<Namespace<unknown>> {
  if (source instanceof Namespace) return Promise.resolve(source);
  const known = opened.get(source);
  if (known !== undefined) return known;
  const isWorker = process.env['NEXT_PHASE'] === 'phase-production-build' || process.env['IS_NEXT_WORKER'] === 'true';
  const options = isWorker ? Object.entries(source).filter(([name]) => !(name in network)) : Object.entries(source);
  const opening = createCache(Object.fromEntries(options)).then((cache) => cache.namespace('next'));
  // The callers of the handler receive this error.
  opening.catch(() => {});
  opened.set(source, opening);
  return opening;
}
