import type { Change } from './change.js';
import { settingMs } from './cluster-time.js';
import { isCounter, lastBirthOf, readCounter } from './counter.js';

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
