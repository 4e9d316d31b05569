import type { Namespace } from '../api/namespace.ts';
import type { NextBuild, NextSetup } from './next-build.ts';
import { idleTtl, type NextCache, renewIdleTtl, shortKey } from './next-cache.ts';
import { type NextContext, type StoredEntry, toStoredEntry } from './next-entry.ts';

/** The `durations` of a revalidation that has no stale period. */
const expireImmediately = undefined;

const expiresAtMs = ({ lastModified, cacheControl }: StoredEntry): number =>
  lastModified + (cacheControl?.expire ?? Number.POSITIVE_INFINITY) * 1000;

/**
 * Returns a page's implicit tag. `res.revalidate()` uses no tag of its own, so this one propagates the revalidation to
 * other builds.
 */
export const pageTag = (cacheKey: string): string => `_bcache_${shortKey(cacheKey)}`;

/**
 * The pages and route responses of one build. They refer to the build's scripts, so other builds must not serve them.
 * A page comes from the build's files until a server has rendered it again.
 */
export class NextPages {
  readonly #build: NextBuild;
  readonly #next: NextCache;
  readonly #renderedPages: Namespace<StoredEntry>;
  /**
   * Cached copies of prerendered files. They have their own namespace, so that a slow read cannot overwrite a newer
   * page.
   */
  readonly #copies: Namespace<StoredEntry>;
  /** The keys for which this process has seen a prerendered page. */
  readonly #prerenderedKeys = new Set<string>();

  constructor(next: NextCache, build: NextBuild) {
    this.#next = next;
    this.#build = build;
    this.#renderedPages = next.cache.namespace('isr-pages');
    this.#copies = next.cache.namespace('isr-prerendered');
  }

  /**
   * Returns a page's latest rendering, or else its prerendered version. If another server has replaced the prerendered
   * version, also records that on this server's disk.
   */
  async get(setup: NextSetup, cacheKey: string, context: NextContext): Promise<StoredEntry | undefined> {
    const key = this.#keyOf(cacheKey);
    // The files must not be used before this server knows what has been revalidated.
    if (this.#renderedPages.ttl(key) === undefined) await this.#next.synced;
    const isReplaced = this.#next.tags.markedAt(`replaced:${key}`) !== undefined;
    if (isReplaced) await this.#build.markReplaced(setup, key);
    const entry = this.#renderedPages.get(key);
    if (entry !== undefined) renewIdleTtl(this.#renderedPages, key, expiresAtMs(entry));
    if (entry !== undefined || isReplaced) return entry;
    // Next.js reads fewer files for a fallback page, so that result is cached separately.
    const copyKey = context.isFallback ? `fallback:${key}` : key;
    const copy = this.#copies.get(copyKey) ?? (await this.#loadPrerendered(setup, cacheKey, context, copyKey));
    if (copy === undefined) return undefined;
    this.#prerenderedKeys.add(key);
    return copy;
  }

  /**
   * Returns the result for a page that has no usable entry. After a miss, Next.js would trust its build that a page does not
   * exist, although the page may have been published since. An expired entry makes it render the page instead.
   */
  missOf(cacheKey: string): { readonly lastModified: -1; readonly value: null } | null {
    return this.#build.wasNotFound(cacheKey) ? { lastModified: -1, value: null } : null;
  }

  async set(setup: NextSetup, cacheKey: string, entry: StoredEntry): Promise<void> {
    const { tags } = this.#next;
    const key = this.#keyOf(cacheKey);
    // Expire this page in other builds. Date the revalidation just before the new entry, so that the entry stays fresh.
    if (this.#build.isOnDemand(setup)) tags.revalidate([pageTag(cacheKey)], expireImmediately, entry.lastModified - 1);
    this.#renderedPages.set(key, entry, { ttl: idleTtl(expiresAtMs(entry)) });
    // If this entry replaces a prerendered page, make sure that no server uses that page's files again.
    const wasPrerendered = this.#prerenderedKeys.delete(key);
    if (!wasPrerendered) return;
    tags.mark(`replaced:${key}`, entry.lastModified);
    this.#copies.deleteMany([key, `fallback:${key}`]);
    await this.#build.markReplaced(setup, key);
  }

  /** Reads a prerendered page from disk and caches it. Returns undefined if it is missing or may be outdated. */
  async #loadPrerendered(
    setup: NextSetup,
    cacheKey: string,
    context: NextContext,
    copyKey: string,
  ): Promise<StoredEntry | undefined> {
    const page = (await this.#build.readPage(setup, cacheKey, context)) as Omit<StoredEntry, 'tags'> | null | undefined;
    if (!page) return undefined;
    const key = this.#keyOf(cacheKey);
    const builtMs = this.#reconcileBuildTime();
    this.#prerenderedKeys.add(key);
    if (this.#build.isReplaced(key) || !this.#next.tags.hasHistorySince(builtMs)) return undefined;
    const copy = { ...toStoredEntry(page.value, page, page.lastModified), builtMs };
    try {
      this.#copies.set(copyKey, copy, { ttl: '1d' });
    } catch {
      // A page that is too large for the cache is read from disk on every request.
    }
    return copy;
  }

  /**
   * Shares this server's build time if it is the earliest, and returns the earliest time that any server has seen for
   * this build. The times can differ, because a deployment may reset file times.
   */
  #reconcileBuildTime(): number {
    const { id, builtAtMs } = this.#build;
    const recordedAtMs = this.#next.tags.markedAt(`build:${id}`) ?? Number.POSITIVE_INFINITY;
    if (builtAtMs < recordedAtMs) this.#next.tags.mark(`build:${id}`, builtAtMs);
    return Math.min(builtAtMs, recordedAtMs);
  }

  #keyOf(cacheKey: string): string {
    return `${this.#build.id}:${shortKey(cacheKey)}`;
  }
}
