import type { Space } from '../core/memory/space.ts';
import { totalOf } from '../core/record/counter.ts';
import type { Replica } from '../replica/replica.ts';

/** A counter increment that is subject to a limit. */
export interface Count {
  /** The amount to add, which may be negative. */
  readonly by: number;
  /** Time to live of a new counter. */
  readonly ttlMs: number;
  /** Maximum total. An increment that would exceed it is rejected. */
  readonly max: number;
}

/** The state of a counter after an increment was applied or rejected. */
export interface Counted {
  readonly total: number;
  /** The counter's remaining TTL, in milliseconds. */
  readonly leftMs: number;
  /** Whether the increment was accepted. */
  readonly isCounted: boolean;
}

/**
 * Increments a counter locally if its limit allows, and replicates the change. Returns undefined if the value is not a
 * number.
 */
export function incrementWithinLimit(
  replica: Replica,
  space: Space,
  key: string,
  change: Count,
  nowMs: number,
): Counted | undefined {
  const current = peekCount(replica, space, key, change, nowMs);
  if (current === undefined || !current.isCounted) return current;
  const total = replica.increment(space, key, change.by, change.ttlMs);
  return total === undefined ? undefined : { ...current, total };
}

/** Returns the current total and whether a change would be counted, or undefined if the value is not a number. */
export function peekCount(
  { store }: Replica,
  space: Space,
  key: string,
  { by, ttlMs, max }: Count,
  nowMs: number,
): Counted | undefined {
  const counterState = store.counters.read(space, key);
  if (counterState === undefined) return undefined;
  const slot = store.entries.findFresh(space, key);
  const exists = slot >= 0;
  const total = totalOf(counterState.counter);
  // An expired counter cannot be decremented.
  const isCounted = by < 0 ? exists : total + by <= max;
  return { total, leftMs: exists ? store.entries.deadlineAt(slot) - nowMs : ttlMs, isCounted };
}
