/** A place in the message stream. As in a Raft log, equal term and number imply an equal history. (Raft §5.3) */
export interface Position {
  /** The term of the leader that assigned the number. 0 on a node that has not received anything. */
  readonly term: number;
  /** The sequence number of the batch at this position. */
  readonly number: number;
  /** The stream up to this position contains the messages of all scripts and transactions up to this log index. */
  readonly coveredIndex: number;
}

/** Messages that share one sequence number. Their content is opaque to the stream. */
export interface Batch {
  readonly position: Position;
  /** The random ID of the requesting process, and its request number. Both are 0 for the leader's own batches. */
  readonly origin: number;
  readonly request: number;
  /** The leader's subscriber counts, for the replies to the publishers. */
  readonly counts: Uint8Array;
  readonly body: Uint8Array;
}

/**
 * Consecutive batches to send to a node. `after` is that node's position, and `start` is the position just before the
 * first batch. If the two differ, the node has missed batches.
 */
export interface Slice {
  readonly after: Position;
  readonly start: Position;
  readonly batches: readonly Batch[];
}

export const noPosition: Position = { term: 0, number: 0, coveredIndex: 0 };

/** Whether two positions have the same term and sequence number. */
export const isSamePosition = (a: Position, b: Position): boolean => a.term === b.term && a.number === b.number;

export const isLater = (a: Position, b: Position): boolean =>
  a.term === b.term ? a.number > b.number : a.term > b.term;

export const endOf = ({ start, batches }: Slice): Position => batches.at(-1)?.position ?? start;

/** Estimates a batch's memory usage, allowing 1 KiB for object overhead. */
export const sizeOf = ({ body, counts }: Batch): number => body.length + counts.length + 1_024;

/** Returns the backlog's size limit: one sixteenth of the client memory limit, up to 16 MiB. */
export function backlogBytesOf(clientMemory: number = Number.POSITIVE_INFINITY): number {
  return Math.min(16 * 1_048_576, clientMemory / 16);
}

/** The in-memory tail of the stream, which other nodes may still need. Invariant: start <= delivered <= last. */
export class Backlog {
  readonly #maxBytes: number;
  /** The batches after `#start`, up to and including `last`, keyed by number. */
  readonly #batches = new Map<number, Batch>();
  #start = noPosition;
  #bytes = 0;
  /** The position of the last batch delivered to this node's subscribers. Only a leader holds undelivered batches. */
  delivered: Position = noPosition;
  last: Position = noPosition;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  append(batch: Batch): void {
    this.#batches.set(batch.position.number, batch);
    this.#bytes += sizeOf(batch);
    this.last = batch.position;
  }

  /** Whether this position is part of the stream, and all later batches are still in the backlog. */
  canResumeFrom(position: Position): boolean {
    return isSamePosition(position, this.#batches.get(position.number)?.position ?? this.#start);
  }

  /** Returns the batches that a node at `after` needs next. The last batch may exceed `maxBytes`. */
  slice(after: Position, maxBytes: number = Number.POSITIVE_INFINITY): Slice {
    const start = this.canResumeFrom(after) ? after : this.#start;
    const batches: Batch[] = [];
    let bytes = 0;
    for (let number = start.number + 1; number <= this.last.number && bytes < maxBytes; number++) {
      const batch = this.#batches.get(number)!;
      batches.push(batch);
      bytes += sizeOf(batch);
    }
    return { after, start, batches };
  }

  /** Passes the undelivered batches up to and including sequence number `number` to `deliver`, in order. */
  deliverUpTo(number: number, deliver: (batch: Batch) => void): void {
    while (this.delivered.number < Math.min(number, this.last.number)) {
      const batch = this.#batches.get(this.delivered.number + 1)!;
      this.delivered = batch.position;
      deliver(batch);
    }
  }

  /**
   * Frees the delivered batches up to `upToNumber`. Also frees later delivered batches, oldest first, as long as the
   * batches that remain still exceed the size limit.
   */
  trim(upToNumber: number): void {
    while (this.#start.number < this.delivered.number) {
      const oldest = this.#batches.get(this.#start.number + 1)!;
      if (oldest.position.number > upToNumber && this.#bytes - sizeOf(oldest) <= this.#maxBytes) return;
      this.#delete(oldest);
      this.#start = oldest.position;
    }
  }

  dropUndelivered(): void {
    for (let number = this.last.number; number > this.delivered.number; number--)
      this.#delete(this.#batches.get(number)!);
    this.last = this.delivered;
  }

  /** Discards all batches and continues from `position`. */
  reset(position: Position): void {
    this.#batches.clear();
    this.#bytes = 0;
    this.#start = position;
    this.delivered = position;
    this.last = position;
  }

  #delete(batch: Batch): void {
    this.#batches.delete(batch.position.number);
    this.#bytes -= sizeOf(batch);
  }
}
