import { maxBatchCalls, maxBatchKeys } from '@dcache/protocol';
import type { QueuedCall } from './call.js';
import type { Entry, Position } from './key-order.js';

/** Above this size, a batch accepts no calls on unrelated keys, because it would delay them. */
const maxSharedBytes = 65_536;

/** Selects the calls for one request. A call may join if all the calls that block it have joined. */
export class Batch {
  /** The selected calls, in the order in which they must run. */
  readonly calls: Map<Position, QueuedCall> = new Map();
  /** The entries in this batch whose predecessors on the same key are all in the batch too. */
  readonly #coveredEntries = new Set<Entry>();
  #maxCalls = maxBatchCalls;
  #keyCount = 0;
  #bytes = 0;
  readonly #maxBytes: number;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  mayShareWith(queued: QueuedCall): boolean {
    return this.#bytes + queued.bytes <= maxSharedBytes && this.#fits(queued);
  }

  /** Moves an unblocked call from `queue` to this batch, followed by as many of the calls behind it as possible. */
  take(first: Position, queue: Map<Position, QueuedCall>): void {
    const candidates = new Set([first]);
    for (const position of candidates) {
      // A call with several keys becomes a candidate again when another of its predecessors joins.
      candidates.delete(position);
      const queued = queue.get(position);
      if (!queued || (position !== first && !this.#fits(queued))) continue;
      if (!position.entries.every(({ isUnblocked, previous }) => isUnblocked || this.#coveredEntries.has(previous!)))
        continue;
      queue.delete(position);
      this.calls.set(position, queued);
      this.#maxCalls = Math.min(this.#maxCalls, queued.maxCalls);
      this.#keyCount += keyCount(queued);
      this.#bytes += queued.bytes;
      for (const callEntry of position.entries) {
        if (callEntry.previous && !this.#coveredEntries.has(callEntry.previous)) continue;
        let entry: Entry | undefined = callEntry;
        for (; entry && this.calls.has(entry.position); entry = entry.next) this.#coveredEntries.add(entry);
        if (entry) candidates.add(entry.position);
      }
    }
  }

  #fits(queued: QueuedCall): boolean {
    if (this.calls.size >= Math.min(this.#maxCalls, queued.maxCalls)) return false;
    return this.#keyCount + keyCount(queued) <= maxBatchKeys && this.#bytes + queued.bytes <= this.#maxBytes;
  }
}

/** Counts a call's keys and trace headers, because servers limit the number of fields in a request. */
function keyCount({ call }: QueuedCall): number {
  return call.names.length + (call.limit.span?.metadata.length ?? 0) / 2;
}
