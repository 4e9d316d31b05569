import { type Change, maxTags } from './change.js';
import { msOf, settingMs } from './cluster-time.js';
import { isCounter, lastBirthOf, readCounter, writeCounter } from './counter.js';

const maxRemembered = 64;

/**
 * The suspensions of this machine. They do not advance cluster time (docs/design/bcache.md#time), in which the records of the second tier expire. Without
 * a correction, a value that has expired in memory would return from there as a fresh one.
 */
export class Suspensions {
  /** Oldest first. */
  readonly #all: { stamp: number; readonly offsetMs: number }[] = [];

  /** Records up to `stamp` are from before this suspension. `offsetMs` was cluster time minus monotonic time then. */
  add(stamp: number, offsetMs: number): void {
    // The two oldest become one. Records from between them then expire early, which is only a miss.
    if (this.#all.push({ stamp, offsetMs }) > maxRemembered) this.#all[0]!.stamp = this.#all.splice(1, 1)[0]!.stamp;
  }

  /** The time that cluster time has missed since the TTL of a record began. 0 if a peer has told the right time meanwhile. */
  missedMs({ tags, dot }: Change, presentOffsetMs: number): number {
    if (this.#all.length === 0) return 0;
    const begun = isCounter(tags) ? lastBirthOf(readCounter(tags)) || dot : dot;
    const missedMs = (this.#all.find(({ stamp }) => begun <= stamp)?.offsetMs ?? presentOffsetMs) - presentOffsetMs;
    return missedMs > settingMs ? Math.round(missedMs) : 0;
  }
}

// After a suspension, cluster time lags behind the wall clock, but a new process starts at the wall clock. So a record
// in a file or in the second tier carries the lag of its writer, as its first tag (docs/design/bcache.md#the-second-tier).
//
// Example: a has slept for 8 hours. At 9:00 its cluster time is 1:00, and it saves a value that expires at 2:00, with
// a lag of 8 hours. After a restart the lag is 0, so the value expires at 10:00.

const lagMark = '\0lag:';

export function withLag(record: Change, lagMs: number): Change {
  if (record.expiresAtMs === 0 || lagMs <= settingMs || record.tags.length >= maxTags) return record;
  return { ...record, tags: [lagMark + Math.round(lagMs), ...record.tags] };
}

/** The record in the cluster time of a reader with this lag. Undefined if it carries no lag. */
export function withoutLag(record: Change, lagMs: number, nowMs: number): Change | undefined {
  const [mark, ...tags] = record.tags;
  if (!mark?.startsWith(lagMark)) return undefined;
  // If the writer's clock was wrong, a value still gets no more than its whole TTL.
  const shiftMs = Math.round(Math.min(Number(mark.slice(lagMark.length)) - lagMs, nowMs - msOf(record.dot)));
  return Math.abs(shiftMs) > settingMs ? shifted({ ...record, tags }, shiftMs) : { ...record, tags };
}

/** Moves all expiry times of a record. */
export function shifted(record: Change, shiftMs: number): Change {
  const moved = <Timed extends { readonly expiresAtMs: number }>(one: Timed): Timed =>
    one.expiresAtMs === 0 ? one : { ...one, expiresAtMs: Math.max(1, one.expiresAtMs + shiftMs) };
  if (!isCounter(record.tags)) return moved(record);
  const counter = readCounter(record.tags);
  const parts = new Map(Array.from(counter.parts, ([id, part]) => [id, moved(part)]));
  return { ...moved(record), tags: writeCounter({ ...counter, parts }, record.tags) };
}
