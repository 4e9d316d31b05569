import { type Change, maxTags } from './change.ts';
import { clockStepMs, msOf } from './cluster-time.ts';
import { decodeCounterTags, encodeCounterTags, isCounter, latestPartStart } from './counter.ts';

const maxSuspensions = 64;

/**
 * Tracks the periods in which this machine was suspended. Cluster time does not advance during a suspension
 * (docs/design/bcache.md#time), and second-tier records expire in cluster time. Without a correction, a value that
 * expired in memory could be reloaded from the second tier as fresh.
 */
export class Suspensions {
  /** Oldest first. */
  readonly #periods: { stamp: number; readonly offsetMs: number }[] = [];

  /**
   * Adds a suspension. Records issued up to the cluster time `stamp` predate it. `offsetMs` was cluster time minus
   * monotonic time when it began. Monotonic time includes suspensions, so each suspension lowers that offset.
   */
  add(stamp: number, offsetMs: number): void {
    this.#periods.push({ stamp, offsetMs });
    // Merge the two oldest suspensions. Records written between them then expire early, which only causes a miss.
    if (this.#periods.length > maxSuspensions) {
      const [secondOldest] = this.#periods.splice(1, 1);
      this.#periods[0]!.stamp = secondOldest!.stamp;
    }
  }

  /**
   * Returns how much time cluster time has missed since the record's TTL started, or 0 if a peer has since corrected
   * it.
   */
  missedMs({ tags, dot }: Change, currentOffsetMs: number): number {
    if (this.#periods.length === 0) return 0;
    // A TTL starts when its record is issued (`dot`). For a counter, use the start of its newest part, if it has one.
    const ttlStartStamp = isCounter(tags) ? latestPartStart(decodeCounterTags(tags)) || dot : dot;
    const nextSuspension = this.#periods.find(({ stamp }) => ttlStartStamp <= stamp);
    const missedMs = (nextSuspension?.offsetMs ?? currentOffsetMs) - currentOffsetMs;
    return missedMs > clockStepMs ? Math.round(missedMs) : 0;
  }
}

// After a suspension, cluster time lags behind the wall clock, but a new process starts at the wall clock. So a record
// in a file or in the second tier carries the lag of its writer, as its first tag
// (docs/design/bcache.md#the-second-tier).
//
// Example: a has slept for 8 hours. At 9:00 its cluster time is 1:00, and it saves a value that expires at 2:00, with a
// lag of 8 hours. After a restart the lag is 0, so the value expires at 10:00.

const lagMark = '\0lag:';

/** Adds a tag with the writer's lag, unless the record never expires, the lag is negligible, or no tag fits. */
export function withLag(record: Change, lagMs: number): Change {
  if (record.expiresAtMs === 0 || lagMs <= clockStepMs || record.tags.length >= maxTags) return record;
  return { ...record, tags: [lagMark + Math.round(lagMs), ...record.tags] };
}

/**
 * Removes a record's lag tag, and converts its expiry times to the cluster time of a reader whose lag is `lagMs`.
 * `nowMs` is the reader's cluster time. Returns undefined if the record has no lag tag.
 */
export function withoutLag(record: Change, lagMs: number, nowMs: number): Change | undefined {
  const [lagTag, ...tags] = record.tags;
  if (!lagTag?.startsWith(lagMark)) return undefined;
  // If the writer's clock was wrong, a value still gets no more than its whole TTL.
  const shiftMs = Math.round(Math.min(Number(lagTag.slice(lagMark.length)) - lagMs, nowMs - msOf(record.dot)));
  return Math.abs(shiftMs) > clockStepMs ? shiftExpiry({ ...record, tags }, shiftMs) : { ...record, tags };
}

/** Moves all expiry times of a record. A shifted time is at least 1, because 0 means that it never expires. */
export function shiftExpiry(record: Change, shiftMs: number): Change {
  const shift = <Timed extends { readonly expiresAtMs: number }>(timed: Timed): Timed =>
    timed.expiresAtMs === 0 ? timed : { ...timed, expiresAtMs: Math.max(1, timed.expiresAtMs + shiftMs) };
  if (!isCounter(record.tags)) return shift(record);
  const counter = decodeCounterTags(record.tags);
  const parts = new Map(Array.from(counter.parts, ([id, part]) => [id, shift(part)]));
  return { ...shift(record), tags: encodeCounterTags({ ...counter, parts }, record.tags) };
}
