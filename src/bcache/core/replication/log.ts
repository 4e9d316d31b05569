// Each node keeps the recent updates of all nodes, so that any node can resend a missed update. Example: a sends update
// 7 to b and crashes before it reaches c. c hears from b that there are 7 updates, and gets the last one from b.

import { ByteReader } from '#base';
import type { Change } from '../record/change.ts';
import { type Run, readChange } from '../record/change-codec.ts';

/** A message containing consecutive updates from one origin (one run of a node). */
export interface Batch {
  readonly origin: string;
  /** Sequence number of the first change; numbers start at 1. */
  readonly first: number;
  readonly count: number;
  /** The whole message, so that it can be sent again. */
  readonly bytes: Uint8Array;
  /** Offset of the run of changes in `bytes`; `change-codec.ts` describes it. */
  readonly runAt: number;
}

/**
 * Recent updates from all origins, kept for peers that missed them. When the log exceeds its size limit, the earliest
 * arrivals are dropped. Lookups by sequence number use binary search.
 */
export class UpdateLog {
  readonly maxBytes: number;
  readonly #origins = new Map<string, OriginLog>();
  /** All batches, in order of arrival. */
  #arrivals = new BatchList();
  #bytes = 0;
  /** Number of batches that have arrived since the last `trim`. */
  #recentCount = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  add(batch: Batch): void {
    const log = this.#origins.get(batch.origin) ?? { batches: new BatchList(), gaplessFrom: 0, gaplessEnd: 0 };
    this.#origins.set(batch.origin, log);
    const at = indexFrom(log.batches, batch.first);
    const next = log.batches.at(at);
    // The same batch can arrive from two peers.
    if (next?.first === batch.first && next.count >= batch.count) return;
    // A view would keep the rest of a transport's buffer alive.
    if (batch.bytes.buffer.byteLength > batch.bytes.length + overheadBytes)
      batch = { ...batch, bytes: new Uint8Array(batch.bytes) };
    log.batches.insert(at, batch);
    this.#arrivals.insert(this.#arrivals.length, batch);
    this.#recentCount++;
    this.#bytes += costOf(batch);
    while (this.#bytes > this.maxBytes && this.#arrivals.length > 0) this.#dropOldest();
  }

  /**
   * Returns the lowest sequence number from which the log has every update up to `seen`, or `seen + 1` if there is
   * none. Remembers that range, so that the next call need not scan it again.
   */
  reach(origin: string, seen: number): number {
    const log = this.#origins.get(origin);
    let lowest = seen + 1;
    if (log === undefined) return lowest;
    const { batches, gaplessFrom, gaplessEnd } = log;
    for (let i = indexFrom(batches, lowest) - 1; i >= 0; i--) {
      const { first, count } = batches.at(i)!;
      if (first + count < lowest) break;
      lowest = Math.min(lowest, first);
      // Skip the range that an earlier call found to have no gaps.
      if (lowest > gaplessFrom && lowest <= gaplessEnd) {
        lowest = gaplessFrom;
        i = indexFrom(batches, lowest);
      }
    }
    log.gaplessFrom = lowest;
    log.gaplessEnd = seen + 1;
    return lowest;
  }

  /**
   * Returns the stored batches that overlap sequence numbers `from` to `to`, and stops once they total
   * `enoughBytes`. The result can be empty or have gaps; `reach` tells what the log has.
   */
  range(origin: string, from: number, to: number, enoughBytes: number): Batch[] {
    const batches = this.#origins.get(origin)?.batches ?? new BatchList();
    const result: Batch[] = [];
    let bytes = 0;
    // Start one batch earlier, because `from` may be in the middle of that batch.
    for (let at = Math.max(0, indexFrom(batches, from) - 1); at < batches.length; at++) {
      const batch = batches.at(at)!;
      if (batch.first > to) break;
      if (batch.first + batch.count <= from) continue;
      result.push(batch);
      bytes += batch.bytes.length;
      if (bytes >= enoughBytes) break;
    }
    return result;
  }

  /**
   * Drops the oldest batches while they are `confirmed` (a sequence number for each origin), down to `keptBytes`. Spares
   * those that have arrived since the last call, because a node that has just joined may still need them.
   */
  trim(confirmed: ReadonlyMap<string, number>, keptBytes: number): void {
    while (this.#bytes > keptBytes && this.#arrivals.length > this.#recentCount) {
      const { origin, first, count } = this.#arrivals.at(0)!;
      if (first + count - 1 > (confirmed.get(origin) ?? 0)) break;
      this.#dropOldest();
    }
    this.#recentCount = 0;
  }

  /** Frees all memory. */
  release(): void {
    this.#origins.clear();
    this.#arrivals = new BatchList();
    this.#bytes = 0;
  }

  /** Drops the updates of an origin. */
  forget(origin: string): void {
    if (!this.#origins.delete(origin)) return;
    const arrivals = this.#arrivals;
    this.#arrivals = new BatchList();
    for (let at = 0; at < arrivals.length; at++) {
      const batch = arrivals.at(at)!;
      if (batch.origin === origin) this.#bytes -= costOf(batch);
      else this.#arrivals.insert(this.#arrivals.length, batch);
    }
  }

  #dropOldest(): void {
    const batch = this.#arrivals.at(0)!;
    this.#arrivals.remove(0);
    const log = this.#origins.get(batch.origin)!;
    let at = indexFrom(log.batches, batch.first);
    while (log.batches.at(at) !== batch) at++;
    log.batches.remove(at);
    log.gaplessFrom = Math.max(log.gaplessFrom, batch.first + batch.count);
    if (log.batches.length === 0) this.#origins.delete(batch.origin);
    this.#bytes -= costOf(batch);
  }
}

interface OriginLog {
  /** Sorted by sequence number. */
  readonly batches: BatchList;
  /** A half-open range of sequence numbers known to have no gaps. `reach` caches it to avoid rescanning. */
  gaplessFrom: number;
  gaplessEnd: number;
}

/** `BatchList` reclaims the space of removed items only once there are this many. */
const minCompactedItems = 1024;

/** An array whose first item is removed in constant time. `Array.shift` moves all items of a large array. */
class BatchList {
  #items: (Batch | undefined)[] = [];
  #head = 0;

  get length(): number {
    return this.#items.length - this.#head;
  }

  at(index: number): Batch | undefined {
    return this.#items[this.#head + index];
  }

  insert(index: number, batch: Batch): void {
    if (index === this.length) this.#items.push(batch);
    else this.#items.splice(this.#head + index, 0, batch);
  }

  /** Removes an item in O(index) time. */
  remove(index: number): void {
    for (let at = this.#head + index; at > this.#head; at--) this.#items[at] = this.#items[at - 1];
    this.#items[this.#head++] = undefined;
    if (this.#head < minCompactedItems || this.#head < this.length) return;
    this.#items = this.#items.slice(this.#head);
    this.#head = 0;
  }
}

/** Decodes the updates in a batch. */
export function* changesOf({ origin, bytes, runAt, count }: Batch): Generator<Change> {
  const reader = new ByteReader(bytes, runAt);
  const run: Run = { dot: 0, space: undefined };
  for (let i = 0; i < count; i++) yield readChange(reader, run, origin);
}

/** The memory of a batch beyond its bytes: the object, its origin, the typed array and its buffer. Measured with V8. */
export const overheadBytes = 320;

function costOf({ bytes }: Batch): number {
  return bytes.buffer.byteLength + overheadBytes;
}

/** Index of the first batch whose `first` is at or above `sequence`. */
function indexFrom(batches: BatchList, sequence: number): number {
  let low = 0;
  let high = batches.length;
  // Fast path: the batch almost always belongs at the end.
  if (high > 0 && batches.at(high - 1)!.first < sequence) return high;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (batches.at(middle)!.first < sequence) low = middle + 1;
    else high = middle;
  }
  return low;
}
