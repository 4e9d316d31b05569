import { randomInt } from 'node:crypto';
import { type Clock, hostLimits, pause, TextMap } from '#base';
import { type Command, DcacheError, type Found, type ReadOptions } from '#protocol/commands';
import type { StoreReadOptions } from '#redis';
import { asValue, changedKeysOf, nameOf } from '#state';
import type { Admission } from '../../log/write-batcher.ts';
import { NearCache, type NearConnection } from './near-cache.ts';

/**
 * What near caches need from the node. While the node is the leader, it can grant them leases that expire no later than
 * its own leader lease.
 */
export interface LeaseHolder {
  /**
   * Returns the number of milliseconds during which no other node can become leader, or 0 if this node cannot be sure
   * that it is the leader.
   */
  readonly grantLease: () => number;
  /** Resolves when this node has applied everything that was appended before this call. */
  readonly settle: () => Promise<unknown>;
  readonly isLeader: () => boolean;
  /** See `ReplicaReader.readStore`. */
  readonly readStore: <Result>(
    options: StoreReadOptions,
    read: (find: (key: Uint8Array) => Found | undefined) => Result,
  ) => Promise<Result>;
  readonly clock: Clock;
}

/**
 * Memory limit for tracking the keys of all caches, including `overheadBytes` per key. If it is exceeded, the largest
 * cache is closed.
 */
const maxTrackedBytes = hostLimits().tables.nearKeyBytes;
const overheadBytes = 250;
/** If a cache must drop all of its keys and has more than this many, it is told to clear instead of getting a list. */
const maxListedKeys = 100;
/** Delay before retrying a failed `settle`, in milliseconds. */
const retryMs = 500;

/**
 * Coordinates clients' near caches, so that they never return data older than an acknowledged write. (Gray, Cheriton:
 * Leases, SOSP 1989)
 *
 * The leader tracks which client caches which key. It appends a write only after those clients have dropped its keys or
 * their leases have expired. Client leases end within the leader's own lease, so no other node can become leader while
 * they are valid, and no other node needs to know about them.
 *
 * In this file, a `name` is a key converted to a Latin-1 string, so that it can index a map.
 *
 * Writes are tracked only while a cache is open, and a write with an unknown outcome may be applied at any later time.
 * Caches may therefore store keys only once the node has "settled": applied every write that it was not tracking.
 */
export class NearCaches {
  readonly #leaseHolder: LeaseHolder;
  readonly #caches = new Map<number, NearCache>();
  /** The caches that may contain each key. */
  readonly #holders = new TextMap<Set<NearCache>>();
  /** Keys whose invalidation is in progress, each with a promise that resolves when no cache can use the key. */
  readonly #invalidations = new TextMap<Promise<void>>();
  /** The number of pending writes for each key. */
  readonly #pendingWrites = new TextMap<number>();
  /** The number of pending writes that change all keys. */
  #pendingClears = 0;
  /** Whether `#pendingWrites` and `#pendingClears` include every pending write. */
  #isSettled = false;
  #isSettling = false;
  /** Incremented each time `#isSettled` is reset, so that a `settle` call that began earlier does not set it again. */
  #generation = 0;
  #trackedBytes = 0;
  /** The monotonic time at which the delay from `delayWrites` ends, or -Infinity if there is none. */
  #writeDelayUntilMs = Number.NEGATIVE_INFINITY;

  constructor(leaseHolder: LeaseHolder) {
    this.#leaseHolder = leaseHolder;
  }

  get size(): number {
    return this.#caches.size;
  }

  /** The number of distinct keys across all caches. */
  get keyCount(): number {
    return this.#holders.size;
  }

  /** Registers a client's cache, which the caller must close. Throws a `DcacheError` if this node is not the leader. */
  open(connection: NearConnection): NearCache {
    const { isLeader, grantLease, clock } = this.#leaseHolder;
    if (!isLeader()) throw notLeaderError();
    const cache = new NearCache(randomInt(1, 2 ** 48 - 1), connection, grantLease, clock);
    this.#caches.set(cache.id, cache);
    this.#settle();
    return cache;
  }

  /** Closes a cache. Writes to its keys still wait until its lease expires. */
  close(cache: NearCache, error?: DcacheError): void {
    cache.close(error);
    if (!this.#caches.delete(cache.id)) return;
    // Writes are tracked only while at least one cache is open.
    if (this.#caches.size === 0) this.#unsettle();
    const { leaseLeftMs } = cache;
    if (leaseLeftMs === 0) this.#release(cache);
    else this.#leaseHolder.clock.after(leaseLeftMs, () => this.#release(cache));
  }

  /**
   * Reads a key with `lease` consistency for the cache `id`. If `keep` is true, the client may cache the result, and
   * has been recorded as holding the key.
   */
  read(id: number, key: Uint8Array, options: ReadOptions): Promise<{ found: Found | undefined; keep: boolean }> {
    return this.#leaseHolder.readStore({ ...options, level: 'lease', keys: () => [key] }, (find) => {
      const found = asValue(find(key));
      if (found) options.admit?.(found.value.length);
      return { found, keep: found !== undefined && this.#tryTrack(id, nameOf(key)) };
    });
  }

  /**
   * Revokes a write's keys from all caches, and keeps them uncached until the caller ends the returned admission. Call
   * this before the write is appended. Returns undefined if the write cannot affect any cache.
   */
  admit(command: Command): Admission | undefined {
    if (this.#isIdle) return undefined;
    const keys = changedKeysOf(command);
    if (keys.length === 0) return undefined;
    const changesAllKeys = keys === 'all';
    const names = changesAllKeys ? [] : keys.map(nameOf);
    if (changesAllKeys) this.#pendingClears++;
    for (const name of names) this.#pendingWrites.set(name, (this.#pendingWrites.get(name) ?? 0) + 1);
    const cleared = this.#revoke(changesAllKeys ? [...this.#holders.keys(), ...this.#invalidations.keys()] : names);
    return {
      cleared: this.#afterWriteDelay(cleared),
      end: (error) => {
        // The write may be applied later, without any notification.
        if (error instanceof DcacheError && error.code === 'unknown-outcome') this.#unsettle();
        if (changesAllKeys) this.#pendingClears--;
        for (const name of names) {
          const remainingCount = this.#pendingWrites.get(name)! - 1;
          if (remainingCount === 0) this.#pendingWrites.delete(name);
          else this.#pendingWrites.set(name, remainingCount);
        }
      },
    };
  }

  /** Call this when a change to a key is applied, including expiry and eviction. */
  onKeyChanged(key: Uint8Array): void {
    if (this.#holders.size === 0) return;
    const name = nameOf(key);
    if (this.#holders.has(name)) void this.#revoke([name]);
  }

  /**
   * Delays all writes by `ms`. A restarted sole voter needs this, because it has forgotten the leases that it granted.
   */
  delayWrites(ms: number): void {
    this.#writeDelayUntilMs = this.#leaseHolder.clock.monotonicMs() + ms;
  }

  /**
   * Closes all caches, because this node has lost leadership or is stopping. Either their leases have already expired,
   * or the other nodes will wait until they do.
   */
  closeAll(): void {
    for (const cache of [...this.#caches.values()]) this.close(cache, notLeaderError());
  }

  /** Whether writes need no tracking: no cache is open, no client may still use a key, and writes are not delayed. */
  get #isIdle(): boolean {
    const isDelaying = this.#writeDelayUntilMs !== Number.NEGATIVE_INFINITY;
    return this.#caches.size === 0 && this.#holders.size === 0 && this.#invalidations.size === 0 && !isDelaying;
  }

  /** Records that a cache holds a key. Returns false if it must not, because a write to the key may be pending. */
  #tryTrack(id: number, name: string): boolean {
    const cache = this.#caches.get(id);
    if (!cache || !this.#isSettled || this.#pendingClears > 0 || this.#pendingWrites.has(name)) return false;
    const holders = this.#holders.get(name) ?? new Set();
    if (holders.has(cache)) return true;
    this.#holders.set(name, holders.add(cache));
    cache.names.add(name);
    this.#trackedBytes += name.length + overheadBytes;
    if (this.#trackedBytes > maxTrackedBytes) this.#closeLargest();
    return true;
  }

  /** Revokes keys. Resolves when no client can use them any more, or returns undefined if that is already the case. */
  #revoke(names: readonly string[]): Promise<void> | undefined {
    const waits = new Set<Promise<void>>();
    const keysByCache = new Map<NearCache, Uint8Array[]>();
    const revokedNames: string[] = [];
    for (const name of names) {
      const pendingInvalidation = this.#invalidations.get(name);
      if (pendingInvalidation) waits.add(pendingInvalidation);
      const holders = this.#holders.get(name);
      if (!holders) continue;
      revokedNames.push(name);
      const key = Buffer.from(name, 'latin1');
      for (const cache of holders) {
        this.#untrack(cache, name);
        const keys = keysByCache.get(cache);
        if (keys) keys.push(key);
        else keysByCache.set(cache, [key]);
      }
    }
    const invalidation = this.#sendInvalidations(keysByCache);
    if (invalidation) {
      waits.add(invalidation);
      for (const name of revokedNames) this.#invalidations.set(name, invalidation);
      void invalidation.then(() => {
        for (const name of revokedNames)
          if (this.#invalidations.get(name) === invalidation) this.#invalidations.delete(name);
      });
    }
    return waits.size === 0 ? undefined : Promise.all(waits).then(() => {});
  }

  /** Resolves when each cache has dropped the keys or its lease has expired. Returns undefined if no lease is valid. */
  #sendInvalidations(keysByCache: ReadonlyMap<NearCache, readonly Uint8Array[]>): Promise<void> | undefined {
    let remainingCount = 0;
    let longestLeaseMs = 0;
    // Assigned below, before any client can confirm.
    let onAllConfirmed = (): void => {};
    const onConfirmed = (): void => {
      if (--remainingCount === 0) onAllConfirmed();
    };
    for (const [cache, keys] of keysByCache) {
      const { leaseLeftMs } = cache;
      longestLeaseMs = Math.max(longestLeaseMs, leaseLeftMs);
      if (leaseLeftMs > 0) remainingCount++;
      // The caller has already removed `keys` from `cache.names`.
      const isAll = cache.names.size === 0 && keys.length > maxListedKeys;
      cache.invalidate(isAll ? 'all' : keys, leaseLeftMs > 0 ? onConfirmed : () => {});
    }
    if (remainingCount === 0) return undefined;
    return new Promise((resolve) => {
      const cancelTimer = this.#leaseHolder.clock.after(longestLeaseMs, resolve);
      onAllConfirmed = () => {
        cancelTimer();
        resolve();
      };
    });
  }

  /** Resolves once `cleared` has resolved and any delay set by `delayWrites` has elapsed. */
  #afterWriteDelay(cleared: Promise<void> | undefined): Promise<void> | undefined {
    const { clock } = this.#leaseHolder;
    const leftMs = this.#writeDelayUntilMs - clock.monotonicMs();
    if (leftMs <= 0) {
      this.#writeDelayUntilMs = Number.NEGATIVE_INFINITY;
      return cleared;
    }
    const delay = pause(clock, leftMs);
    return cleared ? Promise.all([cleared, delay]).then(() => {}) : delay;
  }

  /** Stops caches from storing new keys until all untracked writes have been applied. */
  #unsettle(): void {
    this.#isSettled = false;
    this.#generation++;
    this.#settle();
  }

  /** Waits in the background until all untracked writes have been applied, and then lets caches store keys. */
  #settle(): void {
    if (this.#isSettled || this.#isSettling || this.#caches.size === 0) return;
    this.#isSettling = true;
    const initialGeneration = this.#generation;
    const done = (): void => {
      this.#isSettling = false;
      this.#settle();
    };
    this.#leaseHolder.settle().then(
      () => {
        this.#isSettled = initialGeneration === this.#generation;
        done();
      },
      () => void this.#leaseHolder.clock.after(retryMs, done),
    );
  }

  #closeLargest(): void {
    let largest: NearCache | undefined;
    for (const cache of this.#caches.values()) if (!largest || cache.names.size > largest.names.size) largest = cache;
    if (largest)
      this.close(
        largest,
        new DcacheError(
          'busy',
          `the keys tracked for near caches exceed this node's limit of ${maxTrackedBytes} bytes`,
        ),
      );
  }

  #release(cache: NearCache): void {
    for (const name of cache.names) this.#untrack(cache, name);
  }

  #untrack(cache: NearCache, name: string): void {
    if (!cache.names.delete(name)) return;
    this.#trackedBytes -= name.length + overheadBytes;
    const holders = this.#holders.get(name)!;
    holders.delete(cache);
    if (holders.size === 0) this.#holders.delete(name);
  }
}

function notLeaderError(): DcacheError {
  return new DcacheError('not-leader', 'only the leader can grant near-cache leases');
}
