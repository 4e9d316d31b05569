import { databaseOf, maxLimits } from '#protocol/commands';
import type { LibrariesListener } from '#redis';
import type { Change, ChangeListener } from '#state';
import type { InputGuard } from '../../config/security/input-guard.ts';
import { ChangeRing } from './change-ring.ts';
import { Watches } from './watches.ts';

export interface ChangeFeedOptions {
  /** How many bytes of recent changes to retain for watches. */
  readonly maxBytes: number;
  /** How many bytes to discard at a time when the feed is full. Default 128 KiB. */
  readonly segmentBytes?: number | undefined;
  /** Index of the last entry that the state machine has applied. */
  readonly appliedIndex: () => number;
  /** Catches exceptions from listeners and watches. By default, they propagate, so that a simulation fails. */
  readonly guard?: InputGuard | undefined;
}

/** Receives every change to this node's cache, passes it to the listeners, and retains recent changes for watches. */
export class ChangeFeed {
  readonly watches: Watches;
  readonly #ring: ChangeRing;
  readonly #listeners = new Set<ChangeListener>();
  readonly #librariesListeners: LibrariesListener[] = [];
  readonly #guard: InputGuard | undefined;
  #isDispatchScheduled = false;

  constructor({ maxBytes, segmentBytes, appliedIndex, guard }: ChangeFeedOptions) {
    this.#guard = guard;
    this.#ring = new ChangeRing(maxBytes, segmentBytes);
    this.watches = new Watches(this.#ring, appliedIndex);
  }

  /** The state machine calls this for each change while it is applying an entry. */
  readonly record = (change: Change): void => {
    // Watches cover only database 0.
    const isWatched = (change.database ?? databaseOf(change.key)) === 0;
    // Watches are told that they missed changes if all entries were replaced, or if an old log contains a key that is
    // too long for the ring.
    const causesGap = change.kind === 'replaced' || change.key.length > maxLimits.maxKeyBytes;
    if (isWatched && causesGap) this.#ring.restart(change.index);
    else if (isWatched) this.#ring.append(change);
    this.#notify(change);
    this.#scheduleDispatch();
  };

  /** Wakes the watches once for all changes in this event loop turn. */
  #scheduleDispatch(): void {
    if (this.#isDispatchScheduled || this.watches.size === 0) return;
    this.#isDispatchScheduled = true;
    setImmediate(() => {
      this.#isDispatchScheduled = false;
      if (this.#guard) this.#guard.run('watch', () => this.watches.dispatch());
      else this.watches.dispatch();
    });
  }

  /**
   * Tells the listeners that any key may have changed unnoticed, because this node is no longer receiving the log.
   * Watches end instead (`WatchService`).
   */
  readonly interrupt = (): void => {
    // This change belongs to no log entry, so its position and revision are 0.
    this.#notify({ index: 0, place: 0, kind: 'replaced', key: new Uint8Array(), revision: 0 });
  };

  /**
   * Notifies the listeners. Their exceptions are contained, because every node must apply the entry in the same way.
   */
  #notify(change: Change): void {
    for (const listener of this.#listeners)
      try {
        listener(change);
      } catch (thrown) {
        if (!this.#guard) throw thrown;
        this.#guard.report('watch', thrown instanceof Error ? thrown : new Error(String(thrown)));
      }
  }

  /** The state machine calls this when the entry that stores functions and settings may have changed. */
  readonly recordLibraries: LibrariesListener = (value) => {
    for (const listener of this.#librariesListeners) listener(value);
  };

  listenToLibraries(listener: LibrariesListener): void {
    this.#librariesListeners.push(listener);
  }

  /** Calls `listener` on every change, until the returned function is called. The listener must not call the cache. */
  listen(listener: ChangeListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}
