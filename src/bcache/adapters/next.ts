import type { Namespace } from '../api/namespace.ts';
import { idleTtl, type NextCacheSource, openNextCache, renewIdleTtl, shortKey } from './next-cache.ts';
import { toNextMs, toWallMs } from './next-time.ts';

export type { NextCacheSource } from './next-cache.ts';
export { type NextIsrCacheHandler, type NextIsrEntry, nextIsrCacheHandler } from './next-isr.ts';

/**
 * An entry in Next.js's format (`next/dist/server/lib/cache-handlers/types`). Times are in seconds, except for
 * `timestamp`.
 */
export interface NextCacheEntry {
  value: ReadableStream<Uint8Array>;
  tags: string[];
  stale: number;
  /** Unix time in milliseconds. */
  timestamp: number;
  expire: number;
  revalidate: number;
}

/** The methods of a `cacheHandlers` entry that Next.js 16 calls. */
export interface NextCacheHandler {
  get(cacheKey: string, softTags: string[]): Promise<NextCacheEntry | undefined>;
  set(cacheKey: string, pendingEntry: Promise<NextCacheEntry>): Promise<void>;
  refreshTags(): Promise<void>;
  getExpiration(tags: string[]): Promise<number>;
  updateTags(tags: string[], durations?: { expire?: number }): Promise<void>;
}

interface StoredEntry extends Omit<NextCacheEntry, 'value'> {
  readonly bytes: Uint8Array;
}

const expiresAtMs = ({ timestamp, expire }: StoredEntry): number => timestamp + expire * 1000;

/**
 * Returns a handler for `cacheHandlers` in next.config.js. All servers share the rendered entries, and revalidating a
 * tag on one server revalidates it everywhere.
 *
 * ```ts
 * // cache-handler.mjs
 * export default nextCacheHandler({ listen: '0.0.0.0:12345', peers: ['10.0.0.2:12345'], maxBytes: '256mb' });
 * ```
 *
 * You can also pass an existing cache as `source`, but `next build` workers cannot open a cache that listens on a port.
 * Create that cache with `namespaces: { 'isr-marks': { maxKeys: 50_000 } }`, so that a new server keeps all revalidations.
 */
export function nextCacheHandler(source: NextCacheSource): NextCacheHandler {
  const stores = openNextCache(source).then(({ cache, tags, synced }) => ({
    entries: cache.namespace<StoredEntry>('entries'),
    tags,
    synced,
  }));
  // Avoid an unhandled rejection. The handler methods await `stores`, and so receive the error.
  stores.catch(() => {});
  const pendingWrites = new Map<string, Promise<void>>();

  return {
    async get(cacheKey, softTags) {
      await pendingWrites.get(cacheKey);
      const { entries, tags, synced } = await stores;
      const key = shortKey(cacheKey);
      // On a new server, an entry can arrive before the revalidation of its tag.
      if (entries.has(key)) await synced;
      const entry = entries.get(key);
      // After `revalidate`, Next.js serves the entry and refreshes it in the background.
      if (entry === undefined || Date.now() >= expiresAtMs(entry)) return undefined;
      const state = tags.freshnessOf([...entry.tags, ...softTags], entry.timestamp);
      if (state === 'expired') return undefined;
      renewIdleTtl(entries, key, expiresAtMs(entry));
      const { bytes, ...rest } = entry;
      // A negative lifetime makes Next.js treat the entry as stale.
      const revalidate = state === 'stale' ? -1 : entry.revalidate;
      return {
        ...rest,
        timestamp: toNextMs(entry.timestamp),
        revalidate,
        tags: [...entry.tags],
        value: streamOf(bytes),
      };
    },

    async set(cacheKey, pendingEntry) {
      const write = stores.then(({ entries }) => storeEntry(entries, cacheKey, pendingEntry));
      pendingWrites.set(cacheKey, write);
      try {
        await write;
      } finally {
        if (pendingWrites.get(cacheKey) === write) pendingWrites.delete(cacheKey);
      }
    },

    /** Does nothing, because tag revalidations are replicated automatically. */
    async refreshTags() {},

    async getExpiration(tags) {
      const wallMs = (await stores).tags.latestExpiryMs(tags);
      return wallMs === 0 ? 0 : toNextMs(wallMs);
    },

    async updateTags(tags, durations) {
      (await stores).tags.revalidate(tags, durations);
    },
  };
}

/** Reads a stream and stores the entry. If the stream fails, the previous entry is kept. */
async function storeEntry(
  entries: Namespace<StoredEntry>,
  cacheKey: string,
  pendingEntry: Promise<NextCacheEntry>,
): Promise<void> {
  try {
    const { value, ...rest } = await pendingEntry;
    const bytes = new Uint8Array(await new Response(value).arrayBuffer());
    const entry = { ...rest, timestamp: toWallMs(rest.timestamp), tags: [...rest.tags], bytes };
    entries.set(shortKey(cacheKey), entry, { ttl: idleTtl(expiresAtMs(entry)) });
  } catch {
    // Next.js renders the entry again when it is needed.
  }
}

function streamOf(bytes: Uint8Array): ReadableStream<Uint8Array> {
  return new ReadableStream({
    start(controller) {
      controller.enqueue(bytes);
      controller.close();
    },
  });
}
