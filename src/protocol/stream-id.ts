/** A stream entry's ID: a 64-bit millisecond timestamp followed by a 64-bit sequence number. */
export type StreamId = bigint;

const sequenceBits = 64n;
const maxSafeInteger = BigInt(Number.MAX_SAFE_INTEGER);
/** The highest sequence number. */
export const lastSequence: bigint = 2n ** sequenceBits - 1n;

export function idOf(ms: bigint, sequence: bigint): StreamId {
  return (ms << sequenceBits) | sequence;
}

export function msOf(id: StreamId): bigint {
  return id >> sequenceBits;
}

export function sequenceOf(id: StreamId): bigint {
  return id & lastSequence;
}

export function idText(id: StreamId): string {
  // Formatting a number is faster than formatting a bigint.
  const ms = msOf(id);
  const sequence = sequenceOf(id);
  return ms <= maxSafeInteger && sequence <= maxSafeInteger ? `${Number(ms)}-${Number(sequence)}` : `${ms}-${sequence}`;
}

/**
 * Use this instead of a `Map` or `Set` of stream IDs. V8 hashes only a bigint's low 64 bits, which hold the sequence
 * number and are usually 0. A native map would therefore take quadratic time.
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

  /** Returns the values in insertion order. */
  values(): Iterable<Value> {
    return this.#values.values();
  }
}
