/**
 * A distributed cache inside the application: every node has all data, reads never leave the process, writes reach all
 * nodes, and concurrent callers share one filler.
 *
 * ```ts
 * import { createCache } from 'bcache';
 *
 * const cache = await createCache<string>({ listen: '127.0.0.1:0', maxKeys: 1000 });
 * cache.set('greeting', 'hello', { ttl: '1d' });
 * cache.get('greeting'); // 'hello'
 * await cache.getOrSet('answer', async (key) => `the ${key} is 42`, { ttl: '1h' });
 * await cache.close();
 * ```
 *
 * Read next: `api/memory-namespace.ts`, `api/namespace.ts` and `cache.ts` (the API), `node/driver.ts` (time, turns and
 * events), `node/parts.ts` (the parts of a node), `replica/replica.ts` (what one node holds),
 * `core/replication/replicator.ts` (how nodes exchange records, and which of two values wins), `fill/loader.ts`
 * (`getOrSet`), `update/updates.ts` (`update`).
 */
export { ArgumentError } from '#base';
export { AsyncNamespace } from './api/async-namespace.ts';
export { Namespace } from './api/namespace.ts';
export type { CounterOptions, NamespaceOptions } from './api/namespace-options.ts';
export type { NamespaceStats } from './api/namespace-stats.ts';
export type { Duration } from './arguments/duration.ts';
export { type Bus, type BusHandlers, type BusMember, type BusSettings, type BusStats, busProtocol } from './bus/bus.ts';
export { MemoryHub } from './bus/memory-bus.ts';
export { Cache, type CacheStats, createCache } from './cache.ts';
export type { SpaceMode } from './core/memory/space.ts';
export type { EvictReason } from './core/record/entry.ts';
export { CacheError, type CacheErrorCode } from './errors.ts';
export type { CacheEvents, KeyEvent } from './events/events.ts';
export type { EvictionName } from './eviction/policies.ts';
export type { ManyContext, ManyFiller } from './fill/batch.ts';
export type { CallOptions, FillContext, Filler, FillOptions, SetOptions, SureFiller } from './fill/options.ts';
export type { WrapOptions, Wrapped } from './fill/wrap.ts';
export type { FillOutcome } from './locks/flight.ts';
export type { TlsMaterial } from './net/listener.ts';
export type { FlushOptions } from './node/flush.ts';
export type { ReadyOptions } from './node/ready.ts';
export type { CacheOptions } from './options.ts';
export { RateCounters } from './rate-limit/counters.ts';
export { type RateLimit, RateLimiter, type RateLimiterOptions } from './rate-limit/limiter.ts';
export type { Mark } from './replica/mark.ts';
export { Replica } from './replica/replica.ts';
export type { ReplicaOptions } from './replica/replica-options.ts';
export type { KeyvStore } from './tier/store.ts';
export type { Counted } from './update/count.ts';
export type { SureUpdater, UpdateOptions, Updater } from './update/options.ts';
export type { ValueClass } from './value/classes.ts';
export type { Codec, CopyMode } from './value/copy.ts';
export type { Frozen } from './value/frozen.ts';
