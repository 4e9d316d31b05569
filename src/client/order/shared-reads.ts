import type { BatchOutcome } from '#protocol';
import type { Call } from './call.ts';

/**
 * The maximum number of reads that share one result. Their copies are made in one turn, so without this limit, a small
 * response could take gigabytes.
 */
const maxSharers = 32;

/**
 * Lets equal reads in a batch share one result, unless a write of one of their keys lies between them. Otherwise, a
 * backlog of reads on a large value would transfer that value once for each read.
 */
export class SharedReads {
  /** The calls that the request must contain. */
  readonly sentCalls: readonly Call[];
  /** For each call of the batch, the index of its result among `sentCalls`. Undefined if no key is read twice. */
  readonly #resultIndexes: number[] | undefined;

  constructor(calls: readonly Call[]) {
    this.sentCalls = calls;
    if (!hasRepeatedRead(calls)) return;
    const sentCalls: Call[] = [];
    this.sentCalls = sentCalls;
    /** The index of each key's latest write in `sentCalls`. */
    const writeIndexes = new Map<string, number>();
    /** The latest read for each method and first key. */
    const readIndexes = new Map<string, number>();
    /** The number of calls that use each result. */
    const sharerCounts: number[] = [];
    this.#resultIndexes = calls.map((call) => {
      const { isWrite, method, names } = call;
      const id = isWrite ? '' : `${method} ${names[0]}`;
      const earlier = isWrite ? undefined : readIndexes.get(id);
      const isUnchanged = (name: string): boolean => (writeIndexes.get(name) ?? -1) < earlier!;
      const hasRoom = earlier !== undefined && sharerCounts[earlier]! < maxSharers;
      if (hasRoom && isSameRead(sentCalls[earlier]!, call) && names.every(isUnchanged)) {
        sharerCounts[earlier]!++;
        return earlier;
      }
      sharerCounts.push(1);
      const index = sentCalls.push(call) - 1;
      if (isWrite) for (const name of names) writeIndexes.set(name, index);
      else readIndexes.set(id, index);
      return index;
    });
  }

  /** Returns an outcome for each call of the batch. Callers may modify their values, so each gets its own copy. */
  distribute(outcomes: readonly BatchOutcome[]): readonly BatchOutcome[] {
    if (!this.#resultIndexes || outcomes.length === this.#resultIndexes.length) return outcomes;
    const used = new Set<number>();
    return this.#resultIndexes.map((index) => {
      const outcome = outcomes[index]!;
      if (used.has(index)) return copyOf(outcome);
      used.add(index);
      return outcome;
    });
  }
}

/** A cheap check that spares most batches the bookkeeping. */
function hasRepeatedRead(calls: readonly Call[]): boolean {
  const firstNames = new Set<string | undefined>();
  for (const { isWrite, names } of calls) {
    if (isWrite) continue;
    if (firstNames.has(names[0])) return true;
    firstNames.add(names[0]);
  }
  return false;
}

function isSameRead(a: Call, b: Call): boolean {
  return a.level === b.level && a.names.length === b.names.length && a.names.every((name, at) => name === b.names[at]);
}

/** Copies a message. `structuredClone` would copy the whole response for each value that is a view of it. */
function copyOf<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Uint8Array) return Buffer.from(value) as Value;
  if (Array.isArray(value)) return value.map(copyOf) as Value;
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, copyOf(part)])) as Value;
}
