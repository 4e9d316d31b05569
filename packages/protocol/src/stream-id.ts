/** The id of an entry in a stream: milliseconds and a sequence number, with 64 bits each. */
export type StreamId = bigint;

const half = 64n;
const maxExact = BigInt(Number.MAX_SAFE_INTEGER);
export const lastSequence: bigint = 2n ** half - 1n;

export function idOf(ms: bigint, sequence: bigint): StreamId {
  return (ms << half) | sequence;
}

export function msOf(id: StreamId): bigint {
  return id >> half;
}

export function sequenceOf(id: StreamId): bigint {
  return id & lastSequence;
}

export function idText(id: StreamId): string {
  // Numbers become text faster than big integers.
  const [ms, sequence] = [msOf(id), sequenceOf(id)];
  return ms <= maxExact && sequence <= maxExact ? `${Number(ms)}-${Number(sequence)}` : `${ms}-${sequence}`;
}

/**
 * Use it instead of a `Map` or `Set` of ids. V8 hashes only the lowest 64 bits of a big integer. These are the sequence number, which
 * is 0 in most ids, so n ids would take n² steps.
 */
export class IdMap<Value> {
  readonly #values = new Map<string, Value>();

  get size(): number {
    return this.#values.size;
  }

  get(id: StreamId): Value | undefined {
    return this.#values.get(id.toString(32));
  }

  set(id: StreamId, value: Value): void {
    this.#values.set(id.toString(32), value);
  }

  delete(id: StreamId): void {
    this.#values.delete(id.toString(32));
  }

  /** In the order in which their ids were first set. */
  values(): Iterable<Value> {
    return this.#values.values();
  }
}
