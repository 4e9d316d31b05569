import { createRequire } from 'node:module';
import { exactMs } from '../arguments/duration.js';
import { type NextCacheSource, openNextCache } from './next-cache.js';
import { NextTags } from './next-tags.js';
import { toNextMs } from './next-time.js';

/** How long Next.js treats an entry as fresh, and how long it may serve the entry at all, in seconds. */
interface CacheControl {
  readonly revalidate: number | false;
  readonly expire?: number | undefined;
}

/**
 * A page, the response of a route, an image, or the result of `fetch`, in the format of Next.js. Null for a missing
 * page.
 */
type NextValue = {
  readonly kind: string;
  readonly headers?: Readonly<Record<string, unknown>> | undefined;
  readonly revalidate?: number | undefined;
  readonly tags?: readonly string[] | undefined;
};

/** The additional arguments of `get` and `set`. */
interface NextContext {
  readonly tags?: readonly string[];
  readonly softTags?: readonly string[];
  readonly cacheControl?: CacheControl;
}

interface Kept {
  readonly lastModified: number;
  readonly value: NextValue | null;
  readonly tags: readonly string[];
  readonly cacheControl?: CacheControl;
}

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

/** The header in which Next.js stores the tags of a page. */
const tagsHeader = 'x-next-cache-tags';

/**
 * Returns a class to use as `cacheHandler` in next.config.js. It caches ISR pages, routes, images and `fetch` results.
 * All servers share these entries, and revalidating a tag or path on one server revalidates it everywhere.
 *
 * ```ts
 * // isr-handler.mjs
 * export default nextIsrCacheHandler({ listen: '0.0.0.0:12345', peers: ['10.0.0.2:12345'], maxBytes: '256mb' });
 * ```
 *
 * Next.js creates one instance per request. All instances share the same cache.
 */
export function nextIsrCacheHandler(
  source: NextCacheSource,
): new (context?: {
  readonly revalidatedTags?: readonly string[];
}) => NextIsrCacheHandler {
  const stores = openNextCache(source).then((cache) => ({
    entries: cache.namespace<Kept>('isr'),
    tags: new NextTags(cache),
  }));
  stores.catch(() => {});

  return class BcacheIsrHandler implements NextIsrCacheHandler {
    /** The tags that this request has revalidated. */
    readonly #revalidated: readonly string[];

    constructor(context: { readonly revalidatedTags?: readonly string[] } = {}) {
      this.#revalidated = context.revalidatedTags ?? [];
    }

    async get(cacheKey: string, context: NextContext = {}): Promise<NextIsrEntry | null> {
      const { entries, tags } = await stores;
      const kept = entries.get(cacheKey);
      if (kept === undefined) return null;
      const all = [...kept.tags, ...(context.tags ?? []), ...(context.softTags ?? [])];
      const state = tags.judge(all, kept.lastModified);
      if (state === 'expired' || all.some((tag) => this.#revalidated.includes(tag))) return null;
      return state === 'stale' ? aged(kept) : entryOf(kept);
    }

    async set(cacheKey: string, data: unknown, context: NextContext = {}): Promise<void> {
      const { entries } = await stores;
      const value = data as NextValue | null;
      const header = value?.headers?.[tagsHeader];
      const tags = [
        ...(context.tags ?? []),
        ...(value?.tags ?? []),
        ...(typeof header === 'string' ? header.split(',') : []),
      ];
      const { cacheControl } = context;
      const kept = { lastModified: Date.now(), value, tags, ...(cacheControl === undefined ? {} : { cacheControl }) };
      const expire = cacheControl?.expire;
      entries.set(cacheKey, kept, expire === undefined ? {} : { ttl: exactMs(expire * 1000) });
    }

    async revalidateTag(tags: string | string[], durations?: { expire?: number }): Promise<void> {
      (await stores).tags.revalidate(typeof tags === 'string' ? [tags] : tags, durations);
    }

    /** There is no cache for a single request. */
    resetRequestCache(): void {}
  };
}

/** Returns a copy, because Next.js changes the entry. */
function entryOf({ lastModified: wallMs, value, cacheControl }: Kept): NextIsrEntry {
  const lastModified = toNextMs(wallMs);
  const own = value === null ? null : { ...value, ...(value.headers && { headers: { ...value.headers } }) };
  return { lastModified, value: own, ...(cacheControl && { cacheControl }) };
}

/**
 * Returns the entry as a stale one: Next.js serves it and renders it again. It compares the age of an entry with its
 * lifetime.
 */
function aged(kept: Kept): NextIsrEntry {
  const entry = entryOf(kept);
  // The lifetime of a fetch can be that of another route, or a hundred years.
  if (kept.value?.kind === 'FETCH') return { ...entry, lastModified: beforeAllMs };
  const { revalidate, expire } = kept.cacheControl ?? {};
  // A static page has no lifetime. With this time, Next.js renders it again before it answers.
  if (typeof revalidate !== 'number' && !usesLifetimeOfEntry()) return { ...entry, lastModified: -1 };
  const seconds = revalidate || 1;
  const cacheControl = { revalidate: seconds, ...(expire === undefined ? {} : { expire: expire + seconds + 1 }) };
  return { ...entry, lastModified: toNextMs(Date.now()) - (seconds + 1) * 1000, cacheControl };
}

let usesLifetime: boolean | undefined;

/** Whether Next.js uses the lifetime that a handler returns. Before version 16.4, it uses that of the build. */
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
const beforeAllMs = -1e13;
