import { createRequire } from 'node:module';
import { exactMs } from '../arguments/duration.ts';
import { NextBuild, type NextSetup } from './next-build.ts';
import { type NextCache, type NextCacheSource, openNextCache } from './next-cache.ts';
import { type CacheControl, type NextContext, type NextValue, type StoredEntry, toStoredEntry } from './next-entry.ts';
import { NextPages, pageTag } from './next-pages.ts';
import { toNextMs } from './next-time.ts';

/** An entry in the format that Next.js expects. */
export interface NextIsrEntry {
  readonly lastModified: number;
  readonly value: unknown;
  readonly cacheControl?: CacheControl;
}

/** The methods of a `cacheHandler` that Next.js calls. */
export interface NextIsrCacheHandler {
  get(cacheKey: string, context?: object): Promise<NextIsrEntry | null>;
  set(cacheKey: string, data: unknown, context?: object): Promise<void>;
  revalidateTag(tags: string | string[], durations?: { expire?: number }): Promise<void>;
  resetRequestCache(): void;
}

/**
 * Returns a class to use as `cacheHandler` in next.config.js. It caches ISR pages, routes, images and `fetch` results.
 * Servers of the same build share pages and routes. All servers share the other entries, and all revalidations.
 *
 * ```ts
 * // isr-handler.mjs
 * export default nextIsrCacheHandler({ listen: '0.0.0.0:12345', peers: ['10.0.0.2:12345'], maxBytes: '256mb' });
 * ```
 *
 * Next.js creates one instance per request. All instances share the same cache.
 */
export function nextIsrCacheHandler(source: NextCacheSource): new (context?: NextSetup) => NextIsrCacheHandler {
  const stores = openNextCache(source).then((next) => ({ ...next, entries: next.cache.namespace<StoredEntry>('isr') }));
  // Avoid an unhandled rejection. Each handler method awaits `stores`, and so receives the error.
  stores.catch(() => {});
  const pagesByDirectory = new Map<string | undefined, NextPages>();
  const getOrCreatePages = (next: NextCache, setup: NextSetup): NextPages => {
    if (!pagesByDirectory.has(setup.serverDistDir))
      pagesByDirectory.set(setup.serverDistDir, new NextPages(next, new NextBuild(setup)));
    return pagesByDirectory.get(setup.serverDistDir)!;
  };

  return class BcacheIsrHandler implements NextIsrCacheHandler {
    readonly #setup: NextSetup;

    constructor(setup: NextSetup = {}) {
      this.#setup = setup;
    }

    async get(cacheKey: string, context: NextContext = {}): Promise<NextIsrEntry | null> {
      const next = await stores;
      // The kind is optional. Only the keys of pages start with a slash.
      const isPage = context.kind === undefined ? cacheKey.startsWith('/') : !isBuildIndependent(context.kind);
      const pages = isPage ? getOrCreatePages(next, this.#setup) : undefined;
      const miss = pages?.missOf(cacheKey) ?? null;
      const stored = pages ? await pages.get(this.#setup, cacheKey, context) : next.entries.get(cacheKey);
      if (stored === undefined) return miss;
      // On a new server, an entry can arrive before the revalidation of its tag.
      await next.synced;
      const allTags = [...stored.tags, ...(context.tags ?? []), ...(context.softTags ?? [])];
      if (isPage) allTags.push(pageTag(cacheKey));
      const freshness = next.tags.freshnessOf(allTags, stored.builtMs ?? stored.lastModified);
      if (freshness === 'expired' || allTags.some((tag) => this.#setup.revalidatedTags?.includes(tag))) return miss;
      return freshness === 'stale' ? asStale(stored) : entryOf(stored);
    }

    async set(cacheKey: string, data: unknown, context: NextContext = {}): Promise<void> {
      const next = await stores;
      const stored = toStoredEntry(data as NextValue | null, context, Date.now());
      if (!isBuildIndependent(stored.value?.kind))
        return getOrCreatePages(next, this.#setup).set(this.#setup, cacheKey, stored);
      const expire = context.cacheControl?.expire;
      next.entries.set(cacheKey, stored, expire === undefined ? {} : { ttl: exactMs(expire * 1000) });
    }

    async revalidateTag(tags: string | string[], durations?: { expire?: number }): Promise<void> {
      (await stores).tags.revalidate(typeof tags === 'string' ? [tags] : tags, durations);
    }

    /** Does nothing, because this handler has no per-request cache. */
    resetRequestCache(): void {}
  };
}

/** Whether entries of this kind are independent of the build. */
function isBuildIndependent(kind: string | undefined): boolean {
  return kind === 'FETCH' || kind === 'IMAGE';
}

/** Returns a copy, because Next.js changes the entry. */
function entryOf({ lastModified: wallMs, value, cacheControl }: StoredEntry): NextIsrEntry {
  // The image optimizer uses the wall clock.
  const lastModified = value?.kind === 'IMAGE' ? wallMs : toNextMs(wallMs);
  const copy = value === null ? null : { ...value, ...(value.headers && { headers: { ...value.headers } }) };
  return { lastModified, value: copy, ...(cacheControl && { cacheControl }) };
}

/**
 * Backdates an entry so that its age exceeds its lifetime. Next.js then treats it as stale: it serves the entry and
 * renders it again.
 */
function asStale(stored: StoredEntry): NextIsrEntry {
  const entry = entryOf(stored);
  // A fetch may use another route's lifetime, which can be as long as a hundred years.
  if (stored.value?.kind === 'FETCH') return { ...entry, lastModified: distantPastMs };
  const { revalidate, expire } = stored.cacheControl ?? {};
  // A static page has no lifetime. A `lastModified` of -1 makes Next.js render it again before responding.
  if (typeof revalidate !== 'number' && !usesLifetimeOfEntry()) return { ...entry, lastModified: -1 };
  const lifetimeSeconds = revalidate || 1;
  // Backdate the entry to one second past its lifetime, and extend `expire` equally so that it can still be served.
  const cacheControl = {
    revalidate: lifetimeSeconds,
    ...(expire === undefined ? {} : { expire: expire + lifetimeSeconds + 1 }),
  };
  return { ...entry, lastModified: toNextMs(Date.now()) - (lifetimeSeconds + 1) * 1000, cacheControl };
}

let usesLifetime: boolean | undefined;

/**
 * Whether Next.js uses the lifetime that a handler returns. Before version 16.4, it uses the lifetime from the build.
 */
function usesLifetimeOfEntry(): boolean {
  if (usesLifetime !== undefined) return usesLifetime;
  try {
    const { version } = createRequire(`${process.cwd()}/`)('next/package.json') as { version: string };
    const [major = 0, minor = 0] = version.split('.').map(Number);
    usesLifetime = major > 16 || (major === 16 && minor >= 4);
  } catch {
    usesLifetime = false;
  }
  return usesLifetime;
}

/** An entry from this time is older than any lifetime. */
const distantPastMs = -1e13;
