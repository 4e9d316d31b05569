import type { Clock } from '#base';

/** Delay between the first unsynced write and its sync, in milliseconds. */
const delayMs = 1_000;
/**
 * New writes wait while an unsynced write is older than this. A sync can therefore take a second before clients notice.
 */
const maxAgeMs = 2_000;

export interface DeferredSyncOptions {
  readonly clock: Clock;
  /** Makes all writes that completed before the call durable. */
  readonly sync: () => Promise<void>;
  /** Called after each sync that the timer has started. */
  readonly onSynced: () => void;
  readonly onFailure: (cause: unknown) => void;
}

/**
 * Schedules syncs for writes that were acknowledged before they were durable (docs/design/log.md#durability).
 *
 * Only one sync runs at a time. Linux reports a lost page to only one caller, so a concurrent sync could succeed even
 * though its data is lost. For the same reason, once a sync fails, all later syncs fail.
 */
export class DeferredSync {
  readonly #options: DeferredSyncOptions;
  /**
   * The times of the oldest write awaiting the next sync, and of the oldest write covered by the running sync. Infinity
   * if there is no such write.
   */
  #waitingSinceMs = Number.POSITIVE_INFINITY;
  #syncingSinceMs = Number.POSITIVE_INFINITY;
  #lastSync: Promise<void> = Promise.resolve();
  #cancelTimer: (() => void) | undefined;

  constructor(options: DeferredSyncOptions) {
    this.#options = options;
  }

  /** Whether every acknowledged write is durable. */
  get isSynced(): boolean {
    return this.#oldestUnsyncedAtMs === Number.POSITIVE_INFINITY;
  }

  /** Whether the disk is so far behind that no further write may be acknowledged without a sync. */
  get isOverdue(): boolean {
    return this.#options.clock.monotonicMs() - this.#oldestUnsyncedAtMs > maxAgeMs;
  }

  get #oldestUnsyncedAtMs(): number {
    return Math.min(this.#waitingSinceMs, this.#syncingSinceMs);
  }

  /** Schedules a sync. Call it after each unsynced write completes. */
  schedule(): void {
    if (this.#cancelTimer !== undefined) return;
    const { clock, onSynced, onFailure } = this.#options;
    this.#waitingSinceMs = clock.monotonicMs();
    this.#cancelTimer = clock.after(delayMs, () => void this.syncNow().then(onSynced, onFailure));
  }

  /** Resolves when all writes so far are durable. */
  syncNow(): Promise<void> {
    this.#lastSync = this.#lastSync.then(async () => {
      this.#cancelTimer?.();
      this.#cancelTimer = undefined;
      this.#syncingSinceMs = this.#waitingSinceMs;
      this.#waitingSinceMs = Number.POSITIVE_INFINITY;
      await this.#options.sync();
      this.#syncingSinceMs = Number.POSITIVE_INFINITY;
    });
    return this.#lastSync;
  }

  /** Cancels the scheduled sync and waits for any running sync, so that the file can be closed. */
  async stop(): Promise<void> {
    this.#cancelTimer?.();
    await this.#lastSync.catch(() => undefined);
  }
}
