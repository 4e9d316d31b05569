// Wall clocks differ, so nodes order their writes by a shared cluster time. Each node follows its own wall clock, but
// jumps forward when it receives a later time from a peer.
//
// Example: the clock of b is an hour ahead. b writes k at its 11:00 and sends the record to a, where it is 10:00. a
// moves its time to 11:00. If a then deletes k, the deletion has a later stamp than the write, and wins on both nodes.
// Without the shared time, the deletion would be from 10:00, and lose against the value from 11:00.

import { assert } from '#base';

/**
 * A stamp is one integer below 2^53: milliseconds since 2020 in the upper 41 bits, and a 12-bit counter that orders the
 * events of one millisecond. If the counter overflows, it carries into the milliseconds.
 *
 * (Kulkarni, Demirbas, Madappa, Avva, Leone: Logical Physical Clocks, OPODIS 2014; §6 for the packed form.)
 */
const epochMs = 1_577_836_800_000;
const stampsPerMs = 4096;

/** Returns the lowest stamp for a Unix time in milliseconds. */
export function stampOf(wallMs: number): number {
  return Math.max(0, Math.floor(wallMs) - epochMs) * stampsPerMs;
}

/** Converts a stamp to Unix time in milliseconds. */
export function msOf(stamp: number): number {
  return Math.floor(stamp / stampsPerMs) + epochMs;
}

/** 2088-01-01. A later stamp is malformed: stamps overflow 53 bits in 2089. */
export const latestStamp: number = stampOf(3_723_753_600_000);

/** 2080-01-01. A later wall clock is clamped to this date, so that a wrong clock cannot exhaust the stamps. */
const latestStartMs = 3_471_292_800_000;

/**
 * If the wall clock and the monotonic clock diverge by more than this between readings, the wall clock was adjusted.
 */
export const clockStepMs = 250;

/**
 * Time differences between nodes above this threshold indicate a wrong clock. Smaller differences may be network delay.
 */
export const clockErrorMs = 500;

/**
 * The time that all nodes share. It follows the wall clock and never falls behind a time that this node has heard of,
 * so a write that a node makes after it has seen another one has the higher stamp, however wrong the clocks are.
 *
 * (Lamport: Time, Clocks, and the Ordering of Events in a Distributed System, 1978; "Physical Clocks".)
 */
export class ClusterTime {
  #lastStamp = 0;
  /** Added to the wall clock. */
  #offsetMs = 0;
  #wallMs = 0;
  /** The last monotonic clock reading, or -1 before the first. */
  #monotonicMs = -1;

  /**
   * Records the current clock readings. Call it before handling each event. The wall clock is needed every time,
   * because processes that rely only on their monotonic clocks drift apart by milliseconds.
   */
  advance(wallMs: number, monotonicMs: number): void {
    if (this.#monotonicMs < 0) {
      // Start within the range that stamps can represent.
      this.#offsetMs = Math.min(Math.max(wallMs, epochMs), latestStartMs) - wallMs;
    } else {
      // Cancel out any adjustment of the wall clock since the last reading.
      const stepMs = wallMs - this.#wallMs - (monotonicMs - this.#monotonicMs);
      // Keep the offset in whole milliseconds, like the wall clock. Otherwise, deadlines in cluster time would be
      // rounded.
      if (Math.abs(stepMs) > clockStepMs) this.#offsetMs -= Math.round(stepMs);
    }
    this.#wallMs = wallMs;
    this.#monotonicMs = monotonicMs;
  }

  /** Milliseconds since 1970. */
  get nowMs(): number {
    return Math.max(this.#wallMs + this.#offsetMs, msOf(this.#lastStamp));
  }

  /** The highest stamp that this node has issued or seen; 0 before the first one. */
  get last(): number {
    return this.#lastStamp;
  }

  /** Issues a stamp that is higher than all before it. */
  stamp(): number {
    this.#lastStamp = Math.max(this.#lastStamp + 1, stampOf(this.#wallMs + this.#offsetMs));
    assert(Number.isSafeInteger(this.#lastStamp), 'a stamp must fit in 53 bits');
    return this.#lastStamp;
  }

  /** Records a stamp from another node, so that later stamps are higher. */
  observe(stamp: number): void {
    if (stamp <= this.#lastStamp) return;
    this.#lastStamp = stamp;
    this.advanceTo(msOf(stamp));
  }

  /** Advances cluster time to another node's time, if that is later. */
  advanceTo(ms: number): void {
    const aheadMs = Math.min(ms, msOf(latestStamp)) - this.#wallMs - this.#offsetMs;
    if (aheadMs > 0) this.#offsetMs += aheadMs;
  }

  /** Sets the time back, but not below a stamp that was issued or seen. */
  setBack(byMs: number): void {
    this.#offsetMs -= byMs;
  }
}
