/**
 * A second checker that is simple enough to be obviously correct, in case the first one has a bug. Each read must
 * return a written value, and must not return a value that an acknowledged write had replaced before the read started.
 * It finds fewer errors than the first checker, but is fast for any length and concurrency of a history.
 *
 * ```
 *   process 0  |- write 1 -|
 *   process 1                 |- write 2 -|
 *   process 2                                |- read 1 -|   stale: 2 was acknowledged, and 1 before it was requested
 * ```
 */
import type { Operation } from '../history.ts';

/** The value that an operation read, and the one that it may have written, as text. */
export interface Effect {
  readonly reads?: string;
  readonly writes?: string;
}

/** A read that is impossible in any order, with the reason as text. */
export interface StaleRead {
  readonly read: Operation<unknown>;
  readonly message: string;
}

interface Write {
  readonly operation: Operation<unknown>;
  readonly invokedAt: number;
  /** The latest time at which it took effect. Infinite if unknown. */
  doneAt: number;
}

/** Checks each key separately. `initial` is the value of a key before the first write. */
export function findStaleRead<Action>(
  operations: readonly Operation<Action>[],
  initial: string,
  effectOf: (action: Action) => Effect,
): StaleRead | undefined {
  const keys = new Map<string, { operation: Operation<Action>; effect: Effect }[]>();
  for (const operation of operations) {
    const one = { operation, effect: effectOf(operation.action) };
    const known = keys.get(operation.key);
    if (known === undefined) keys.set(operation.key, [one]);
    else known.push(one);
  }
  for (const all of keys.values()) {
    const stale = findInKey(all, initial);
    if (stale !== undefined) return stale;
  }
  return undefined;
}

function findInKey(
  all: readonly { readonly operation: Operation<unknown>; readonly effect: Effect }[],
  initial: string,
): StaleRead | undefined {
  const writes: Write[] = [];
  const byValue = new Map<string, Write[]>();
  const reads: { readonly read: Operation<unknown>; readonly value: string }[] = [];
  for (const { operation, effect } of all) {
    const { invokedAt, returnedAt = Number.POSITIVE_INFINITY } = operation;
    if (effect.reads !== undefined && operation.returnedAt !== undefined)
      reads.push({ read: operation, value: effect.reads });
    if (effect.writes === undefined) continue;
    const write = { operation, invokedAt, doneAt: returnedAt };
    writes.push(write);
    byValue.set(effect.writes, [...(byValue.get(effect.writes) ?? []), write]);
  }
  // If a value was read, its write has taken effect by then, even if its response arrived later or never.
  for (const { read, value } of reads) {
    const [only, another] = byValue.get(value) ?? [];
    if (only !== undefined && another === undefined && value !== initial && only.operation !== read)
      only.doneAt = Math.min(only.doneAt, read.returnedAt!);
  }
  const replaced = replacements(writes);
  for (const { read, value } of reads) {
    const sources = (byValue.get(value) ?? []).filter(({ invokedAt }) => invokedAt < read.returnedAt!);
    const ends = sources.map(({ doneAt }) => doneAt);
    if (value === initial) ends.push(-1);
    if (ends.length === 0) return { read, message: `process ${read.process} read ${value}, which nobody had written` };
    const later = replaced(Math.max(...ends));
    if (later === undefined || later.doneAt >= read.invokedAt) continue;
    const { operation, doneAt } = later;
    const what = `process ${read.process} asked at ${read.invokedAt} and read ${value}`;
    return { read, message: `${what}; process ${operation.process} had replaced it by ${doneAt}` };
  }
  return undefined;
}

/** Finds the write that was completed first, of all writes that started after a given time. */
function replacements(writes: readonly Write[]): (afterMs: number) => Write | undefined {
  const sorted = writes.toSorted((a, b) => a.invokedAt - b.invokedAt);
  const first: Write[] = [];
  for (let at = sorted.length - 1; at >= 0; at--) {
    const next = first[at + 1];
    first[at] = next !== undefined && next.doneAt < sorted[at]!.doneAt ? next : sorted[at]!;
  }
  return (after) => {
    let low = 0;
    let high = sorted.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (sorted[middle]!.invokedAt > after) high = middle;
      else low = middle + 1;
    }
    return first[low];
  };
}
