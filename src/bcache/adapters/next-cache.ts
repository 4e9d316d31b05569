import { createHash } from 'node:crypto';
import { checkKnownOptions, systemClock } from '#base';
import type { Namespace } from '../api/namespace.ts';
import { type Duration, exactMs } from '../arguments/duration.ts';
import { Cache } from '../cache.ts';
import { networkOptionNames } from '../net/options.ts';
import { type CacheOptions, optionNames } from '../options.ts';
import { withTimeout } from '../time/wait.ts';
import { NextTags } from './next-tags.ts';

/** An existing cache, or the options for a new one. */
export type NextCacheSource = Namespace<unknown> | CacheOptions;

export interface NextCache {
  readonly cache: Namespace<unknown>;
  readonly tags: NextTags;
  /** Resolves when the other servers' revalidations have arrived, or after a few seconds. */
  readonly synced: Promise<void>;
}

/** The open caches by source, so that an application's two handlers share one cache. */
const cachesBySource = new WeakMap<NextCacheSource, Promise<NextCache>>();

/** A cache that was opened from options, and the copy of this module that opened it. */
interface SharedCache {
  readonly optionsText: string;
  readonly opener: object;
  readonly cachePromise: Promise<NextCache>;
}

/** Next.js bundles further copies of the handlers, for example into a proxy. All copies in a process share this list. */
const sharedCachesKey: unique symbol = Symbol.for('bcache.next.caches');

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
/** The entries of a build expire if no server reads them for this long. That removes the entries of retired builds. */
const idleTtlMs = 7 * dayMs;
const maxPlainKeyLength = 512;

/** Whether this process is a worker of `next build` or `next dev`. */
export function isNextWorker(): boolean {
  return process.env['NEXT_PHASE'] === 'phase-production-build' || process.env['IS_NEXT_WORKER'] === 'true';
}

/**
 * Returns the cache for a handler. Workers are short-lived and must not use the site's data, so their cache is local.
 */
export function openNextCache(source: NextCacheSource): Promise<NextCache> {
  if (!isCache(source)) checkKnownOptions(source, optionNames, 'a Next.js cache handler');
  const cachePromise = cachesBySource.get(source) ?? (isCache(source) ? adopt(source) : findOrOpen(source));
  // The callers of the handler receive this error.
  cachePromise.catch(() => {});
  cachesBySource.set(source, cachePromise);
  return cachePromise;
}

/** `instanceof` would not recognize a cache from another copy of this module. */
function isCache(source: NextCacheSource): source is Namespace<unknown> {
  return typeof (source as Partial<Namespace<unknown>> | undefined)?.namespace === 'function';
}

/** How long a new server waits for its peers' revalidations. */
const maxSyncWaitMs = 5_000;

/** Opens the tags before it waits for the node, because their limit can make it fetch them from its peers again. */
async function adopt(cache: Namespace<unknown>, waitedMs = 0): Promise<NextCache> {
  const tags = new NextTags(cache);
  // Only the root namespace has `ready`.
  const { options, ready } = cache['driver'];
  return {
    cache,
    tags,
    synced: withTimeout(options.clock, Math.max(0, maxSyncWaitMs - waitedMs), ready).then(
      () => {},
      () => {},
    ),
  };
}

/** Returns this process's cache with equal options, opening it if necessary. */
function findOrOpen(options: CacheOptions): Promise<NextCache> {
  const scope = globalThis as { [sharedCachesKey]?: SharedCache[] };
  scope[sharedCachesKey] ??= [];
  const isData = (value: unknown): boolean => Object(value) !== value || (Array.isArray(value) && value.every(isData));
  const optionsText = JSON.stringify(
    Object.entries(options).map(([name, value]) => [name, isData(value) ? String(value) : {}]),
  );
  // Objects such as a bus cannot be compared. Each bundle creates its own, but within one bundle they mean another cache.
  const isComparable = Object.values(options).every(isData);
  const shared = scope[sharedCachesKey].find(
    (other) => other.optionsText === optionsText && (isComparable || other.opener !== cachesBySource),
  );
  if (shared !== undefined) return shared.cachePromise;
  const cachePromise = open(options);
  scope[sharedCachesKey].push({ optionsText, opener: cachesBySource, cachePromise });
  return cachePromise;
}

async function open(source: CacheOptions): Promise<NextCache> {
  const localOptions = Object.entries(source).filter(([name]) => !(name in networkOptionNames || name === 'bus'));
  // The peers' revalidations arrive while the cache opens, so their limit must be set before that.
  const openTags = (starting: Cache): NextTags => new NextTags(starting.namespace('next'));
  const clock = source.clock ?? systemClock;
  const startMs = clock.monotonicMs();
  const root = await Cache.open(isNextWorker() ? Object.fromEntries(localOptions) : source, openTags);
  return adopt(root.namespace('next'), clock.monotonicMs() - startMs);
}

/**
 * Replaces a long key with its hash. Next.js's keys contain URLs and function arguments, so they can exceed the cache's
 * limit.
 */
export function shortKey(key: string): string {
  return key.length <= maxPlainKeyLength ? key : digestOf(key);
}

export function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** Returns the TTL for an entry that belongs to one build. */
export function idleTtl(expiresAtMs: number): Duration {
  return exactMs(Math.max(0, Math.min(expiresAtMs - Date.now(), idleTtlMs)));
}

/** Extends the TTL of an entry that is still in use, at most once a day. */
export function renewIdleTtl<V>(entries: Namespace<V>, key: string, expiresAtMs: number): void {
  const leftMs = entries.ttl(key) ?? idleTtlMs;
  // Check whether the idle TTL would end before the entry's own expiry. An hour's margin allows for clock differences
  // between servers.
  const expiresEarly = leftMs < expiresAtMs - Date.now() - hourMs;
  if (expiresEarly && leftMs < idleTtlMs - dayMs) entries.touch(key, idleTtl(expiresAtMs));
}
