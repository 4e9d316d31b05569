import { type ByteReader, BytesError, type ByteWriter } from '#base';
import type { Reply, ReplyType } from './command.ts';
import { DcacheError, type ErrorCode, errorTable } from './errors.ts';

/** Flags in a reply's type byte that indicate which optional fields follow the revision, in this order. */
const countBit = 0x80;
const valueBit = 0x40;
const resultsBit = 0x20;
const typeMask = 0x1f;

const nestedResultsError = (): BytesError => new BytesError('transaction results must not be nested');

/**
 * Writes a reply: `type:u8 | revision:varint | [count:varint] | [value:bytes] | [count:varint | count x reply]`. Throws
 * for a reply that `readReply` would reject.
 */
export function writeReply(writer: ByteWriter, reply: Reply): void {
  const { type, revision, count, value, results } = reply;
  const fieldBits =
    (count === undefined ? 0 : countBit) |
    (value === undefined ? 0 : valueBit) |
    (results === undefined ? 0 : resultsBit);
  writer.u8(type | fieldBits).varint(revision);
  if (fieldBits === 0) return;
  if (count !== undefined) writer.varint(count);
  if (value !== undefined) writer.bytes(value);
  if (results === undefined) return;
  writer.varint(results.length);
  for (const result of results) {
    if (result.results) throw nestedResultsError();
    writeReply(writer, result);
  }
}

/**
 * Reads a reply. Copies the value, because a view would keep the whole frame in memory. `isResult` is set for the
 * results of a transaction, which cannot have results of their own. Throws a `BytesError`.
 */
export function readReply(reader: ByteReader, isResult = false): Reply {
  const typeByte = reader.u8();
  const revision = reader.varint();
  if (typeByte <= typeMask) return { type: typeByte as ReplyType, revision };
  const type = (typeByte & typeMask) as ReplyType;
  const count = (typeByte & countBit) === 0 ? undefined : reader.varint();
  const value = (typeByte & valueBit) === 0 ? undefined : new Uint8Array(reader.bytes());
  if ((typeByte & resultsBit) === 0)
    return value === undefined ? { type, revision, count } : { type, revision, count, value };
  if (isResult) throw nestedResultsError();
  return { type, revision, count, value, results: reader.many(() => readReply(reader, /* isResult */ true)) };
}

/** Reads an error. An unknown code from a newer version becomes `internal`. */
export function readError(reader: ByteReader): DcacheError {
  const code = reader.text();
  const message = reader.text();
  return new DcacheError(Object.hasOwn(errorTable, code) ? (code as ErrorCode) : 'internal', message, {
    statesOutcome: true,
  });
}
