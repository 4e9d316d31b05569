import { type Clock, pause, realClock, realTimers } from '#base';
import type { EntryView } from '#protocol';
import type { Bytes } from '../options/argument.ts';
import type { NearOptions } from '../options/options.ts';
import { type NearEntry, NearStore, nameOf } from './near-store.ts';

/** The delay before `follow` is restarted after it returns or fails, in milliseconds. */
const retryMs = 500;
/** At the `local` level, this many hits within an event loop turn share one clock reading. */
const hitsPerClockCheck = 64;

/**
 * A timestamp from both clocks. Neither is reliable alone: the monotonic clock may stop while the machine is suspended,
 * and the wall clock can jump.
 */
export interface ClockReading {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export function now(clock: Clock = realClock): ClockReading {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

/** The result of a read from a server, and whether it may be cached. */
export interface ReadResult {
  readonly entry: EntryView | undefined;
  readonly keep: boolean;
}

/**
 * A read in progress. Its result is cached only if its revision is at least `minRevision`, so a `minRevision` of
 * Infinity prevents caching.
 */
interface Fill {
  readonly name: string;
  minRevision: number;
}

/**
 * The near cache, which keeps recently read values in this process. The `follow` callback reports changes and extends
 * the period for which the cache is known to be up to date. Outside that period, every read is a miss.
 */
export class NearCache {
  readonly #prefix: string;
  readonly #store: NearStore;
  readonly #follow: (near: NearCache, signal: AbortSignal) => Promise<void>;
  readonly #clock: Clock;
  readonly #fills = new Map<string, Set<Fill>>();
  /** The keys that this client is writing, with the number of writes in progress. */
  readonly #pendingWriteCounts = new Map<string, number>();
  readonly #stopping = new AbortController();
  /** Cached values may be used until this time, on both clocks. */
  #freshUntilMs = Number.NEGATIVE_INFINITY;
  #freshUntilWallMs = Number.NEGATIVE_INFINITY;
  /** The value of the wall clock at the last full check. Reads in the same millisecond need no further check. */
  #checkedAtWallMs = Number.NaN;
  /** Whether all changes are being reported. */
  #isReceivingChanges = false;
  #hasStartedFollowLoop = false;
  /** Whether the level is `local`, which tolerates briefly stale values. The other level is `lease`. */
  readonly #isLocal: boolean;
  /** Number of hits that may follow without reading the clock. */
  #uncheckedHitsLeft = 0;
  #isHitResetScheduled = false;
  /** Approximate time of the last read, on the monotonic clock. */
  #lastReadAtMs = Number.NEGATIVE_INFINITY;

  /** `follow` reports changes to the keys under `prefix`. It is restarted whenever it returns or fails. */
  constructor(
    { maxBytes, prefix = '', level = 'local' }: NearOptions,
    follow: (near: NearCache, signal: AbortSignal) => Promise<void>,
    clock: Clock = realClock,
  ) {
    this.#clock = clock;
    this.#prefix = prefix;
    this.#isLocal = level === 'local';
    this.#store = new NearStore(maxBytes);
    this.#follow = follow;
  }

  /** Returns the cached value if the cache is up to date. The buffer is shared, so copy it before modifying it. */
  getValue(key: Bytes): Promise<Buffer> | undefined {
    if (!this.#admitHit()) return undefined;
    // The cast is safe, because `toNearEntry` stores every value as a `Buffer`.
    return this.#store.getValue(typeof key === 'string' ? key : nameOf(key)) as Promise<Buffer> | undefined;
  }

  /** Like `getValue`, but returns the whole entry. */
  find(key: Bytes): NearEntry | undefined {
    const entry = this.#admitHit() ? this.#store.find(nameOf(key)) : undefined;
    if (entry) entry.isUsed = true;
    return entry;
  }

  /** Returns the entry in the format of a server response. */
  view(key: Bytes): EntryView | undefined {
    const entry = this.find(key);
    if (!entry) return undefined;
    const { value, revision, expiresAtMs } = entry;
    const neverExpires = expiresAtMs === Number.POSITIVE_INFINITY;
    const leftMs = expiresAtMs - this.#clock.monotonicMs();
    return { value: value as Buffer, revision, ttlMs: neverExpires ? undefined : Math.max(1, Math.floor(leftMs)) };
  }

  /** Whether this key is eligible for caching. */
  isCacheable(key: Bytes): boolean {
    return nameOf(key).startsWith(this.#prefix);
  }

  /** Reads a key from a server, and caches the result unless it changes during the read. */
  async fill(key: Bytes, read: () => Promise<ReadResult>): Promise<EntryView | undefined> {
    const fill = this.#beginFill(key);
    const sentAtMs = this.#clock.monotonicMs();
    try {
      const { entry, keep: isCacheable } = await read();
      if (!isCacheable || !entry || entry.revision < fill.minRevision) return entry;
      // Measure the TTL from when the request was sent, so that the cached entry never outlives the server's.
      const cached = toNearEntry(entry, sentAtMs);
      this.#store.put(fill.name, cached);
      // Return the cached bytes, so that later hits return the same ones.
      return { ...entry, value: cached.value };
    } finally {
      const fills = this.#fills.get(fill.name)!;
      fills.delete(fill);
      if (fills.size === 0) this.#fills.delete(fill.name);
    }
  }

  /**
   * Stops caching keys that this client is about to write, so that later reads do not return old values. Call the
   * returned function after the write.
   */
  beginWrite(keys: readonly Uint8Array[]): () => void {
    const names = keys.map(nameOf);
    for (const name of names) {
      this.forget(name);
      this.#pendingWriteCounts.set(name, (this.#pendingWriteCounts.get(name) ?? 0) + 1);
    }
    return () => {
      for (const name of names) {
        const remainingWrites = this.#pendingWriteCounts.get(name)! - 1;
        if (remainingWrites === 0) this.#pendingWriteCounts.delete(name);
        else this.#pendingWriteCounts.set(name, remainingWrites);
      }
    };
  }

  stop(): void {
    this.#stopping.abort();
    this.#invalidate();
  }

  // The following members are for the watch or lease that reports changes.

  /** The current time for `extend`. */
  now(): ClockReading {
    return now(this.#clock);
  }

  get isFresh(): boolean {
    return this.#clock.monotonicMs() < this.#freshUntilMs && this.#clock.wallMs() < this.#freshUntilWallMs;
  }

  /** Approximate time of the last read, on the monotonic clock. */
  get lastReadAtMs(): number {
    return this.#lastReadAtMs;
  }

  /**
   * Records that all changes up to this clock reading were reported. Cached values may be used for `durationMs` after
   * it.
   */
  extend({ monotonicMs, wallMs }: ClockReading, durationMs: number): void {
    if (this.#stopping.signal.aborted) return;
    this.#isReceivingChanges = true;
    if (monotonicMs + durationMs <= this.#freshUntilMs) return;
    this.#freshUntilMs = monotonicMs + durationMs;
    this.#freshUntilWallMs = wallMs + durationMs;
  }

  /**
   * Drops a key's cached value if it is older than `minRevision`, and keeps reads in progress from caching such a
   * value. Newer values are kept.
   */
  forget(name: string, minRevision: number = Number.POSITIVE_INFINITY): void {
    const cached = this.#store.find(name);
    if (cached && cached.revision < minRevision) this.#store.drop(name);
    for (const fill of this.#fills.get(name) ?? []) fill.minRevision = Math.max(fill.minRevision, minRevision);
  }

  forgetAll(): void {
    this.#store.clear();
    for (const fills of this.#fills.values()) for (const fill of fills) fill.minRevision = Number.POSITIVE_INFINITY;
  }

  /**
   * Records a read, and returns whether it may use cached values. The process can be paused at any point, so this reads
   * the clock on every call, which doubles the cost of a hit. If the level is `local`, it reads the clock only once per
   * `hitsPerClockCheck` hits within an event loop turn.
   */
  #admitHit(): boolean {
    if (this.#uncheckedHitsLeft > 0) {
      this.#uncheckedHitsLeft--;
      return true;
    }
    // Use the wall clock, because the monotonic clock may have stopped while the machine was suspended.
    const wallMs = this.#clock.wallMs();
    if (wallMs !== this.#checkedAtWallMs) return this.#checkFreshness(wallMs);
    if (this.#isLocal) this.#skipClockChecks();
    return true;
  }

  /** Lets the next hits skip the clock check, but only until the end of this event loop turn. */
  #skipClockChecks(): void {
    this.#uncheckedHitsLeft = hitsPerClockCheck - 1;
    if (this.#isHitResetScheduled) return;
    this.#isHitResetScheduled = true;
    realTimers.setImmediate(() => {
      this.#isHitResetScheduled = false;
      this.#uncheckedHitsLeft = 0;
    });
  }

  /**
   * Returns whether the cache is up to date. If so, records the read and removes expired entries. It looks 1 ms ahead,
   * because other hits in this millisecond skip the check.
   */
  #checkFreshness(wallMs: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#freshUntilMs || wallMs >= this.#freshUntilWallMs) return false;
    this.#lastReadAtMs = nowMs;
    this.#store.expire(nowMs + 1);
    this.#checkedAtWallMs = nowMs + 1 < this.#freshUntilMs ? wallMs : Number.NaN;
    return true;
  }

  /** Registers a read in progress, so that invalidations reach it. The first read also starts `follow`. */
  #beginFill(key: Bytes): Fill {
    this.#lastReadAtMs = this.#clock.monotonicMs();
    if (!this.#hasStartedFollowLoop) void this.#followUntilStopped();
    const name = nameOf(key);
    // Do not cache the result if changes are not being reported yet, or if this client is writing the key.
    const isUncacheable = !this.#isReceivingChanges || this.#pendingWriteCounts.has(name);
    const fill = { name, minRevision: isUncacheable ? Number.POSITIVE_INFINITY : 0 };
    const fills = this.#fills.get(name) ?? new Set();
    this.#fills.set(name, fills.add(fill));
    return fill;
  }

  async #followUntilStopped(): Promise<void> {
    this.#hasStartedFollowLoop = true;
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        await this.#follow(this, signal);
      } catch {
        // Ignore the error. Reads go to a server until `follow` recovers, and report any failures themselves.
      }
      this.#invalidate();
      if (signal.aborted) return;
      await pause(this.#clock, retryMs, signal);
    }
  }

  /** Empties the cache, and disables it until the next `extend`. */
  #invalidate(): void {
    this.#isReceivingChanges = false;
    this.#freshUntilMs = Number.NEGATIVE_INFINITY;
    this.#checkedAtWallMs = Number.NaN;
    this.#uncheckedHitsLeft = 0;
    this.forgetAll();
  }
}

function toNearEntry(
  { value: received, revision, ttlMs }: EntryView,
  sentAtMs: number,
): NearEntry & { readonly value: Buffer } {
  // Copy the value, because it is a view that keeps a larger buffer in memory.
  const value = Buffer.allocUnsafeSlow(received.length);
  value.set(received);
  const expiresAtMs = ttlMs === undefined ? Number.POSITIVE_INFINITY : sentAtMs + ttlMs;
  return { value, revision, expiresAtMs, isUsed: false };
}
