import { maxTimerMs } from '../arguments/duration.ts';
import { deletionRecord } from '../core/deletions/deletions.ts';
import type { Space } from '../core/memory/space.ts';
import { type Change, ChangeKind, withdrawalTags } from '../core/record/change.ts';
import { stampOf } from '../core/record/cluster-time.ts';
import type { Stored } from '../core/record/entry.ts';
import type { Version } from '../core/record/version.ts';
import { CacheError } from '../errors.ts';
import type { Activities } from '../locks/activities.ts';
import { type FillOutcome, type FillResult, type Flight, Uncacheable } from '../locks/flight.ts';
import type { DeadlockDetector } from '../locks/waits.ts';
import type { Host } from '../node/host.ts';
import { minFillMs } from '../replica/replica.ts';
import type { Tier } from '../tier/tier.ts';
import type { PreparedValue } from '../value/copy.ts';
import type { Batch } from './batch.ts';
import { FillCall } from './call.ts';
import type { FillLeases, LeaseResponse } from './fill-leases.ts';
import { LeaseOutcome, LeaseWait } from './lease.ts';
import type { FillDefaults, Filler } from './options.ts';
import type { RefreshTarget, Retries, RetriesOptions } from './retries.ts';

export interface SourcesOptions extends RetriesOptions {
  readonly host: Host;
  readonly leases: FillLeases;
  readonly activities: Activities;
  readonly waits: DeadlockDetector;
  /** The second tier, which is checked before running a filler. */
  readonly tier: Tier | undefined;
}

const never = (): boolean => false;
/** The weight of the latest filler duration in the moving average. */
const latestFillWeight = 1 / 8;

/** One call of `getOrSet`. */
export interface Fill<V> {
  readonly space: Space;
  readonly key: string;
  readonly filler: Filler<V>;
  readonly options: FillDefaults;
  /** The `getOrSetMany` batch that this fill belongs to. */
  readonly batch: Batch<V> | undefined;
  /** Whether the value is for this caller only, in which case no lease is taken. */
  readonly isAlone?: boolean;
  /** Whether the filler must run even if the key has a fresh value. */
  readonly isForced?: boolean;
  /** Set only if the caller has asked how its value was obtained. */
  readonly trace?: FillTrace | undefined;
  /** The value from the second tier: null on a miss, or undefined if the tier has not been read. */
  readonly fromTier?: TierValue | null;
}

/** Collects the answer for `onOutcome`. */
export interface FillTrace {
  /** The flight that runs this caller's filler, if any. */
  ownFlight?: Flight | undefined;
  outcome?: FillOutcome;
}

/** The state that one `fetch` passes on to the second-tier read and the filler. */
interface FetchState {
  /** The expired value of the key. */
  readonly stale: Stored | undefined;
  readonly flight: Flight;
  /** Releases the lease, if any, and reports the fill's outcome to the waiting nodes. */
  readonly release: (outcome: LeaseOutcome) => void;
}

/** A value from the second tier. It may have expired. */
export interface TierValue {
  readonly stored: Stored;
  readonly isFresh: boolean;
}

/**
 * Fetches the value of a missing key from another node that is filling it, from the second tier, or from the filler. A
 * lease ensures that only one node runs the filler (single-flight).
 *
 * The filler is the application's `getOrSet` callback. A flight tracks one running fill and the callers that wait for
 * it (`locks/flight.ts`). The result's stamp, the time that orders it against other writes, is when the filler started.
 */
export class Sources {
  readonly #options: SourcesOptions;
  readonly #host: Host;
  readonly #retries: Retries;
  #isClosed = false;
  /** Number of invalidated tags, prefixes and namespaces, on any node. */
  invalidations = 0;
  /** Moving average of filler durations, used as an estimate for values that another node filled. */
  meanFillMs = 0;
  /** Number of filler calls. */
  fills = 0;

  constructor(options: SourcesOptions, retries: Retries) {
    this.#options = options;
    this.#host = options.host;
    this.#retries = retries;
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Fetches a key's value. `stale` is its previous value, if any. */
  fetch<V>(fill: Fill<V>, stale: Stored | undefined, flight: Flight): Promise<FillResult> {
    // A lease or the second tier could supply a value that was loaded before the caller's change.
    // There is no lease to release then, but the result must still be sent.
    if (fill.isForced === true) return this.#runFiller(fill, { stale, flight, release: () => this.#host.changed() });
    return this.isShared(fill.space) && fill.isAlone !== true
      ? this.#fetchWithLease(fill, stale, flight)
      : this.#fetchLocally(fill, { stale, flight, release: () => {} });
  }

  /** Whether a namespace's fills are coordinated with other nodes. */
  isShared(space: Space): boolean {
    return space.mode === 'replicate' && this.#host.network.peers.length > 0;
  }

  /** Prepares a value for a caller, as a hit does: returns the shared value if it is frozen, or otherwise a copy. */
  toCallerValue<V>(filled: Stored | undefined): V | undefined {
    if (filled === undefined) return undefined;
    return (filled.cloneOnGet ? this.#host.replica.copier.clone(filled.value) : filled.value) as V;
  }

  /** Returns a key's expired value if it is still within its grace period. */
  staleValue(space: Space, key: string): Stored | undefined {
    const { entries } = this.#host.replica.store;
    const slot = entries.find(space, key);
    if (slot < 0 || entries.findFresh(space, key) >= 0) return undefined;
    const graceEndsAtMs = entries.deadlineAt(slot) + entries.extraAt(slot).graceMs;
    return graceEndsAtMs > this.#options.clock.monotonicMs() ? entries.storedAt(slot) : undefined;
  }

  /** Loads a key from the second tier, and returns its newest value, which may have expired. */
  async recover(space: Space, key: string): Promise<TierValue | undefined> {
    const record = await this.#options.tier?.read(space.name, key);
    if (this.#isClosed) return undefined;
    const restored = record && this.#restore(record);
    // A concurrent write or read may have stored a value meanwhile. Even the same record is not restored twice.
    const { entries } = this.#host.replica.store;
    const slot = entries.findFresh(space, key);
    if (slot >= 0) return { stored: entries.storedAt(slot), isFresh: true };
    const stale = this.staleValue(space, key);
    return restored ?? (stale && { stored: stale, isFresh: false });
  }

  /** Stores a record of the second tier in memory. Returns undefined if it is outdated, or past its grace period. */
  #restore(record: Change): TierValue | undefined {
    const { replica } = this.#host;
    this.#host.advance();
    // The record's issue time (`dot`) can be ahead of this cluster's time, if other clocks were wrong when it was
    // written.
    replica.replicator.observe(record.dot);
    const leftMs = record.expiresAtMs === 0 ? Number.POSITIVE_INFINITY : record.expiresAtMs - replica.replicator.nowMs;
    const stored = leftMs + record.graceMs > 0 ? replica.recover(record) : undefined;
    return stored === undefined ? undefined : { stored, isFresh: leftMs > 0 };
  }

  /**
   * Records a failed refresh, which delays the next attempt, and reports the error if it is the first failure for this
   * value. Set `isReported` if the error was already reported for another key. `expired` is the value that could not be
   * refreshed, and defaults to the key's current value.
   */
  reportRefreshFailure(space: string, key: string, error: unknown, isReported = false, expired?: RefreshTarget): void {
    if (this.#retries.recordFailure(space, key, expired) && !isReported)
      this.#host.reporter.report(error, { namespace: space, key });
  }

  /** Fills under a lease, so that only one node in the cluster runs the filler. */
  async #fetchWithLease<V>(fill: Fill<V>, stale: Stored | undefined, flight: Flight): Promise<FillResult> {
    const { space, key, options, batch } = fill;
    const { leases, waits } = this.#options;
    const { replica } = this.#host;
    const leaseMs = Math.min(options.hardTimeoutMs, maxTimerMs);
    const lock = { isFill: true, space: space.name, key };
    const requestLease = async (wait: LeaseWait): Promise<LeaseResponse> => {
      const owner = leases.ownerOf(space.name, key);
      const response = leases.acquire(space.name, key, leaseMs, wait);
      let endWait = (): void => {};
      // To break a deadlock, stop waiting and fill `alone`, which means without a lease.
      const deadlockFallback = new Promise<LeaseResponse>((resolve) => {
        endWait = waits.beginWait(flight, { ...lock, owner, giveUp: () => resolve('alone') });
      });
      let result: LeaseResponse | undefined;
      try {
        result = await flight.race(Promise.race([response, deadlockFallback]));
        return result;
      } finally {
        endWait();
        // This flight has stopped waiting. Release a lease that is granted late, so that it does not block other nodes.
        if (result !== 'granted')
          void response.then((lateResponse) => {
            if (lateResponse === 'granted') leases.release(space.name, key, LeaseOutcome.passOn);
          });
      }
    };
    // A key that another node is filling must not hold up the rest of its batch.
    const foregroundWait = batch === undefined ? LeaseWait.yes : LeaseWait.no;
    let response = await requestLease(flight.isBackground ? LeaseWait.refresh : foregroundWait);
    if (response === 'denied' && !flight.isBackground) {
      batch?.leave(key);
      response = await requestLease(LeaseWait.yes);
    }
    this.#host.advance();
    // Another node is refreshing the value, or recently failed to.
    if (response === 'denied') {
      this.#retries.postpone(space.name, key);
      flight.outcome = 'stale';
      return stale;
    }
    // The value may have arrived while this node was waiting for the lease.
    if (!flight.isBackground) {
      const slot = replica.store.entries.findFresh(space, key);
      if (slot >= 0) {
        if (response === 'granted') leases.release(space.name, key, LeaseOutcome.stored);
        return replica.store.entries.storedAt(slot);
      }
    }
    // `empty` means that another node's filler found no value.
    if (response === 'empty' && !this.#wasDeletedWithin(leaseMs, space, key, options.tags)) return undefined;
    // Defined only while this flight holds the lease, so that the lease is released at most once.
    let endHold = response === 'granted' ? waits.beginHold(flight, lock) : undefined;
    const release = (outcome: LeaseOutcome): void => {
      // Send the value before the release, so that the coordinator can pass it to the waiting nodes.
      this.#host.flush();
      if (response === 'alone' && outcome === LeaseOutcome.stored) leases.onValueStored(space.name, key);
      if (endHold === undefined) return;
      endHold();
      endHold = undefined;
      leases.release(space.name, key, outcome);
    };
    // If this fill becomes outdated and is replaced, let a waiting node take over the lease.
    flight.onReplaced = () => release(LeaseOutcome.passOn);
    return this.#fetchLocally(fill, { stale, flight, release });
  }

  /**
   * Whether a key was deleted so recently that another node's fill may predate the deletion. An `empty` reply cannot be
   * trusted then, because it does not say when that fill started.
   */
  #wasDeletedWithin(ms: number, space: Space, key: string, tags: readonly string[]): boolean {
    const { store, replicator } = this.#host.replica;
    return store.deletions.knowsSince(stampOf(replicator.nowMs - ms), space, key, tags);
  }

  /** Returns the value from the second tier, or runs the filler. */
  #fetchLocally<V>(fill: Fill<V>, state: FetchState): Promise<FillResult> {
    const skipsTier = this.#options.tier === undefined || state.flight.isBackground;
    return skipsTier ? this.#runFiller(fill, state) : this.#readTierOrFill(fill, state);
  }

  async #readTierOrFill<V>(fill: Fill<V>, { stale, flight, release }: FetchState): Promise<FillResult> {
    const { space, key } = fill;
    const tierRead =
      fill.fromTier === undefined ? this.recover(space, key) : Promise.resolve(fill.fromTier ?? undefined);
    const fromTier = await flight.race(tierRead).catch((error: unknown) => {
      release(LeaseOutcome.passOn);
      throw error;
    });
    if (fromTier?.isFresh === true) {
      release(LeaseOutcome.stored);
      flight.outcome = 'hit';
      return fromTier.stored;
    }
    try {
      return await this.#runFiller(fill, { stale: fromTier?.stored ?? stale, flight, release });
    } catch (error) {
      if (fromTier === undefined || flight.isAborted || flight.isOutdated) throw error;
      // Fall back to the expired value, which is within its grace period.
      this.reportRefreshFailure(space.name, key, error);
      flight.outcome = 'stale';
      return fromTier.stored;
    }
  }

  /** Calls the filler, stores its result unless the key has changed meanwhile, and releases the lease. */
  async #runFiller<V>(
    { space, key, options, filler, isForced }: Fill<V>,
    { stale, flight, release }: FetchState,
  ): Promise<FillResult> {
    const { replica, events } = this.#host;
    const { random, writeThrough } = this.#host.options;
    if (this.#isClosed) throw new CacheError('closed', 'the cache was closed');
    this.#host.advance();
    // A forced refresh outdates all values from before this stamp.
    const forcedStamp = isForced === true ? replica.replicator.stamp() : undefined;
    const activeFill = replica.beginFill(space, key);
    const startStamp = activeFill.stamp;
    const startedAtMs = replica.replicator.monotonicMs;
    // If the fill fails, the next waiting node runs its filler.
    let outcome: LeaseOutcome = LeaseOutcome.passOn;
    let cacheValue: PreparedValue | Uncacheable;
    let fillMs: number;
    let outdatesOldValue = false;
    let isStored = false;
    try {
      replica.store.requireRoomFor(space);
      const call = new FillCall<V>(options, this.toCallerValue<V>(stale), flight);
      const version = { stamp: startStamp, dot: startStamp, origin: replica.replicator.origin };
      flight.invalidationsAtStart = this.invalidations;
      // Even an older deletion outdates the result if this node learned of it during the fill, because the filler may
      // have read the deleted value.
      const hasLearnedOfDeletion = (): boolean => activeFill.hasLearnedOfDeletion(call.tags);
      flight.isOverwritten = () =>
        replica.store.classify(space, key, version, call.tags) === 'outdated' || hasLearnedOfDeletion();
      this.fills++;
      flight.outcome = 'filled';
      const fillerPromise = this.#options.activities.run(flight, () => Promise.resolve(filler(key, call.context)));
      // The filler may just have deleted its own key. If that counted as a later deletion, its caller would retry forever.
      flight.invalidationsAtStart = this.invalidations;
      const value = await flight.race<V | undefined>(fillerPromise);
      this.#host.advance();
      fillMs = replica.replicator.monotonicMs - startedAtMs;
      this.meanFillMs += (fillMs - this.meanFillMs) * latestFillWeight;
      const ttlMs = call.chooseTtlMs(value, random);
      outdatesOldValue = !call.isSkipped;
      if (value === undefined && ttlMs <= 0) {
        if (!flight.isOutdated) outcome = LeaseOutcome.empty;
        return undefined;
      }
      const shouldCache = ttlMs > 0;
      cacheValue = this.#copyForCache(space, key, value, shouldCache, version);
      // The value cannot be shared, so let all waiting nodes run their own fillers concurrently.
      if (cacheValue instanceof Uncacheable || !shouldCache) outcome = LeaseOutcome.fillAlone;
      // The value can arrive in the turn in which the cache was closed. The callers still get it.
      if (cacheValue instanceof Uncacheable || !shouldCache || this.#isClosed) return cacheValue;
      const write = { ttlMs, graceMs: options.graceMs, tags: call.tags };
      // Assure peers that the result is current, although it is stamped with the time at which the filler started.
      activeFill.vouch();
      // `fillHeld` stores and publishes the copy, unless the key was written or deleted since `startStamp`.
      isStored =
        !hasLearnedOfDeletion() &&
        !flight.dependsOnOutdated &&
        replica.fillHeld(space, key, cacheValue, write, startStamp, Math.max(fillMs, minFillMs));
      if (isStored) flight.isOverwritten = never;
      this.#retries.recordSuccess(space.name, key);
      // If a newer value has won, the waiting nodes get that one.
      if (isStored || replica.store.entries.findFresh(space, key) >= 0) outcome = LeaseOutcome.stored;
    } finally {
      activeFill.end();
      if (forcedStamp !== undefined && outdatesOldValue) this.#outdate(space, key, forcedStamp, isStored);
      release(outcome);
    }
    events.emitNow('fill', { namespace: space.name, key, fillMs });
    if (writeThrough) await this.#options.tier?.written(space.name, key);
    return cacheValue;
  }

  /** Removes the values from before a forced refresh, wherever its result does not replace them. */
  #outdate(space: Space, key: string, stamp: number, isStored: boolean): void {
    const { replica, network } = this.#host;
    if (this.#isClosed || space.isFreed || (isStored && space.mode === 'replicate')) return;
    this.#host.advance();
    const { replicator } = replica;
    const deletion = deletionRecord(ChangeKind.delete, space, key, {
      stamp,
      dot: replicator.stamp(),
      origin: replicator.origin,
    });
    if (!isStored) replica.issue(deletion);
    else if (network.isShared) {
      // Nodes that join later need the tombstone too. Like a withdrawal, it does not outdate this node's running fills.
      replica.store.deletions.delete(space, { ...deletion, tags: withdrawalTags });
      replicator.publish(deletion);
    }
    this.#host.changed();
  }

  /**
   * Copies the value for the cache. If this fails, the caller still gets the value, and an `error` event is emitted. A
   * value that is too large also deletes the key's older value.
   */
  #copyForCache(
    space: Space,
    key: string,
    value: unknown,
    shouldCache: boolean,
    version: Version,
  ): PreparedValue | Uncacheable {
    try {
      // `hold` only prepares the value. It does not store it.
      return this.#host.replica.hold(space, key, value);
    } catch (error) {
      const { replica } = this.#host;
      const isTooLarge = error instanceof CacheError && error.code === 'too-large';
      // The result still replaces the older value.
      if (shouldCache && isTooLarge && space.index.find(key) >= 0)
        replica.issue(deletionRecord(ChangeKind.delete, space, key, version));
      if (shouldCache) this.#host.reporter.report(error, { namespace: space.name, key });
      return new Uncacheable(value);
    }
  }
}
