import { maxBatchCalls, maxBatchKeys } from '#protocol';
import type { QueuedCall } from './call.ts';
import type { Entry, Position } from './key-order.ts';

/** Above this size, a batch accepts no calls on unrelated keys, because it would delay them. */
const maxSharedBytes = 65_536;

/**
 * Selects the calls for one request. Calls wait in one queue per key. An `Entry` is a call's place in one of these
 * queues. A `Position` holds all the entries of one call, and therefore also identifies that call. A call may join the
 * batch once all the calls that block it have joined.
 */
export class Batch {
  /** The selected calls, in the order in which they must run. */
  readonly calls: Map<Position, QueuedCall> = new Map();
  /** The entries in this batch whose predecessors on the same key are all in the batch too. */
  readonly #coveredEntries = new Set<Entry>();
  #maxCalls = maxBatchCalls;
  #fieldCount = 0;
  #bytes = 0;
  readonly #maxBytes: number;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Whether a call on unrelated keys may join the batch. */
  mayShareWith(queued: QueuedCall): boolean {
    return this.#bytes + queued.bytes <= maxSharedBytes && this.#fits(queued);
  }

  /** Moves an unblocked call from `queue` to this batch, followed by as many of the calls behind it as possible. */
  take(first: Position, queue: Map<Position, QueuedCall>): void {
    // A work list: the loop also visits the candidates that are added while it runs.
    const candidates = new Set([first]);
    for (const position of candidates) {
      // A call with several keys becomes a candidate again when another of its predecessors joins.
      candidates.delete(position);
      const queued = queue.get(position);
      if (!queued || (position !== first && !this.#fits(queued))) continue;
      const mayJoin = position.entries.every(
        ({ isUnblocked, previous }) => isUnblocked || this.#coveredEntries.has(previous!),
      );
      if (!mayJoin) continue;
      queue.delete(position);
      this.calls.set(position, queued);
      this.#maxCalls = Math.min(this.#maxCalls, queued.maxCalls);
      this.#fieldCount += fieldCount(queued);
      this.#bytes += queued.bytes;
      for (const entry of position.entries) {
        const nextEntry = this.#coverFrom(entry);
        if (nextEntry) candidates.add(nextEntry.position);
      }
    }
  }

  /**
   * Marks `first` and its successors in this batch as covered, and returns the entry behind them, if any. Does nothing
   * if the predecessor of `first` is not covered.
   */
  #coverFrom(first: Entry): Entry | undefined {
    if (first.previous && !this.#coveredEntries.has(first.previous)) return undefined;
    let entry: Entry | undefined = first;
    while (entry && this.calls.has(entry.position)) {
      this.#coveredEntries.add(entry);
      entry = entry.next;
    }
    return entry;
  }

  #fits(queued: QueuedCall): boolean {
    if (this.calls.size >= Math.min(this.#maxCalls, queued.maxCalls)) return false;
    return this.#fieldCount + fieldCount(queued) <= maxBatchKeys && this.#bytes + queued.bytes <= this.#maxBytes;
  }
}

/** Counts a call's keys and trace headers, because servers limit the number of fields in a request. */
function fieldCount({ call }: QueuedCall): number {
  // `metadata` alternates between names and values.
  return call.names.length + (call.limit.span?.metadata.length ?? 0) / 2;
}
