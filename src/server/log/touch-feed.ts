import type { Clock } from '#base';
import { type Command, CommandType, missesLevel } from '#protocol/commands';
import type { Store } from '#store';

/** Interval at which reads are written to the log, in milliseconds. */
export const touchIntervalMs = 100;
/** Maximum number of keys in one batch while nothing is being evicted. */
export const touchBatchKeys = 256;
/**
 * Extra keys allowed per eviction since the last batch, because a read must reach the log before its key is evicted.
 */
const keysPerEviction = 4;
/** A batch ends when its keys reach this size. The last key may exceed it. */
export const touchBatchBytes = 65_536;
/**
 * If there are misses but no touched keys to report, a batch is sent at most once in this many intervals, because a log
 * entry costs as much as hundreds of misses.
 */
const missIntervals = 10;
/**
 * Missed bytes above this fraction of the memory limit are sent without delay, or S3-FIFO's small queue would
 * overshoot.
 */
const urgentMissShare = 0.02;

/** The store methods that the feed needs. They are looked up each time, because a snapshot can replace the store. */
export interface TouchSource {
  readonly store: Pick<Store, 'takeTouched' | 'takeMissedBytes' | 'stats'>;
  /** The feature level of the log. */
  readonly level: number;
}

/**
 * Writes recently read keys to the log, so that reads affect the eviction order and all replicas still evict the same
 * entries (docs/design/store.md#eviction).
 *
 * Every node does this for its own reads; a follower sends its batches to the leader, like any write. If only the
 * leader did it, keys that clients read on followers would be evicted as unread. The store samples only keys whose
 * touch would change something. Repeated reads therefore cause no touches while nothing is being written, and the
 * `fifo` and `none` policies never cause any. One batch is written at a time. If the log is slow, newer reads replace
 * older ones in the sample, and nothing is queued. A lost batch only reduces the hit ratio slightly, so it is not
 * retried.
 *
 * A batch also reports this node's missed bytes, which resize S3-FIFO's small queue. The value is positive if a larger
 * small queue would have prevented more misses than a larger main queue, and negative in the opposite case. Only the
 * leader includes misses caused by writes, because every node applies them.
 */
export class TouchFeed {
  readonly #source: TouchSource;
  readonly #write: (command: Command) => Promise<unknown>;
  readonly #isLeader: () => boolean;
  readonly #stopTimer: () => void;
  #isSending = false;
  #lastEvictionCount = 0;
  /** The missed bytes that have not been reported yet, and the number of intervals since the last report. */
  #missedBytes = 0;
  #intervalsSinceReport = missIntervals;

  constructor(
    source: TouchSource,
    write: (command: Command) => Promise<unknown>,
    clock: Pick<Clock, 'every'>,
    isLeader: () => boolean,
  ) {
    this.#isLeader = isLeader;
    this.#source = source;
    this.#write = write;
    this.#stopTimer = clock.every(touchIntervalMs, () => this.#sendBatchIfDue());
  }

  stop(): void {
    this.#stopTimer();
  }

  #sendBatchIfDue(): void {
    if (this.#isSending) return;
    const keys = this.#takeTouchedKeys();
    const { store } = this.#source;
    const newMissedBytes = store.takeMissedBytes(this.#isLeader());
    // Until `createEvictionUpgrade` has raised the level, misses are dropped, and the cluster can still be downgraded.
    if (this.#source.level >= missesLevel) this.#missedBytes += newMissedBytes;
    this.#intervalsSinceReport++;
    const hasReportIntervalElapsed = this.#intervalsSinceReport >= missIntervals;
    const areMissesDue =
      this.#missedBytes !== 0 &&
      (hasReportIntervalElapsed || Math.abs(this.#missedBytes) > urgentMissShare * store.stats().maxBytes);
    if (keys.length === 0 && !areMissesDue) return;
    const missedBytes = this.#missedBytes || undefined;
    this.#missedBytes = 0;
    if (missedBytes) this.#intervalsSinceReport = 0;
    this.#isSending = true;
    const done = (): void => {
      this.#isSending = false;
    };
    this.#write({ type: CommandType.touch, keys, missedBytes }).then(done, done);
  }

  #takeTouchedKeys(): Uint8Array[] {
    const keys: Uint8Array[] = [];
    let bytes = 0;
    const { evictions } = this.#source.store.stats();
    const maxKeys = touchBatchKeys + keysPerEviction * Math.max(0, evictions - this.#lastEvictionCount);
    this.#lastEvictionCount = evictions;
    while (keys.length < maxKeys && bytes < touchBatchBytes) {
      const [key] = this.#source.store.takeTouched(1);
      if (!key) break;
      keys.push(key);
      bytes += key.length;
    }
    return keys;
  }
}
