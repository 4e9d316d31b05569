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
