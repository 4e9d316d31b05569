import { ByteReader, BytesError, ByteWriter, largeBytes } from '#base';
import type {
  BatchRequest,
  BatchResponse,
  BatchResult,
  Entry,
  GetRequest,
  GetResponse,
  IncrementRequest,
  IncrementResponse,
  SessionStamp,
  SetRequest,
  SetResponse,
} from '../gen/dcache/v1/cache_pb.ts';

/*
 * Client codecs for `Get`, `Set`, `Increment` and `Batch` that avoid reflection. The protobuf library would take longer
 * than the rest of a small call. The encoders write the same bytes as the library. The decoders read only the usual
 * encoding: known fields, once each and in order. Every function returns undefined for a message that the library must
 * handle. The field numbers are those in `dcache/v1/cache.proto`.
 */

/** A protobuf tag is the field number times eight, plus the wire type. */
const varintTag = (field: number): number => field << 3;
const bytesTag = (field: number): number => (field << 3) | 2;

/** The field numbers of the conditions in a `SetRequest`. */
const conditionFields = { ifAbsent: 4, ifPresent: 5, ifRevision: 6 } as const;

const maxSafeInteger = BigInt(Number.MAX_SAFE_INTEGER);
/** Shared by all encoders. Each must decide to fall back before it writes, and must end with `finishMessage`. */
const writer = new ByteWriter(2 * largeBytes);

export function encodeGetRequest({ key, consistency, $unknown }: GetRequest): Buffer | undefined {
  if ($unknown || consistency < 0) return undefined;
  writeBytes(1, key);
  if (consistency !== 0) writer.u8(varintTag(2)).varint(consistency);
  return finishMessage();
}

export function encodeSetRequest(request: SetRequest): Buffer | undefined {
  const { key, value, ttlMs, condition, session } = request;
  if (
    request.$unknown ||
    !isSafeUnsigned(ttlMs) ||
    (condition.case === 'ifRevision' && !isSafeUnsigned(condition.value))
  )
    return undefined;
  if (session && !isPlainStamp(session)) return undefined;
  writeBytes(1, key);
  writeBytes(2, value);
  writeNumber(3, ttlMs);
  if (condition.case) writer.u8(varintTag(conditionFields[condition.case])).varint(Number(condition.value));
  if (session) writeStamp(7, session);
  if (request.noTtl) writer.u8(varintTag(8)).u8(1);
  return finishMessage();
}

export function encodeIncrementRequest({
  key,
  amount,
  ttlMs,
  noTtl,
  session,
  $unknown,
}: IncrementRequest): Buffer | undefined {
  // Protobuf's ZigZag encoding maps 0, -1, 1, -2 to 0, 1, 2, 3.
  const zigzag = amount < 0n ? -2n * amount - 1n : 2n * amount;
  if ($unknown || !isSafeUnsigned(zigzag) || !isSafeUnsigned(ttlMs) || (session && !isPlainStamp(session)))
    return undefined;
  writeBytes(1, key);
  writeNumber(2, zigzag);
  writeNumber(3, ttlMs);
  if (noTtl) writer.u8(varintTag(4)).u8(1);
  if (session) writeStamp(5, session);
  return finishMessage();
}

/** Whether `writeStamp` can encode a stamp: it has no unknown fields, and all its numbers are safe integers. */
function isPlainStamp({ session, sequence, lowestUnanswered, ordered, $unknown }: SessionStamp): boolean {
  if (ordered && (ordered.$unknown || !isSafeUnsigned(ordered.sequence) || !isSafeUnsigned(ordered.after)))
    return false;
  return !$unknown && isSafeUnsigned(session) && isSafeUnsigned(sequence) && isSafeUnsigned(lowestUnanswered);
}

function writeStamp(field: number, { session, sequence, lowestUnanswered, ordered }: SessionStamp): void {
  // A stamp has fewer than 128 bytes, so each length takes one byte. `ordered` adds two for its tag and length.
  const orderedBytes = ordered ? numberBytes(ordered.sequence) + numberBytes(ordered.after) : 0;
  const scalarBytes = numberBytes(session) + numberBytes(sequence) + numberBytes(lowestUnanswered);
  writer.u8(bytesTag(field)).u8(scalarBytes + (ordered ? 2 + orderedBytes : 0));
  writeNumber(1, session);
  writeNumber(2, sequence);
  writeNumber(3, lowestUnanswered);
  if (!ordered) return;
  writer.u8(bytesTag(4)).u8(orderedBytes);
  writeNumber(1, ordered.sequence);
  writeNumber(2, ordered.after);
}

/** How many bytes `writeNumber` writes: one for the tag, and one for every seven bits of the value. */
function numberBytes(value: bigint): number {
  if (value === 0n) return 0;
  let bytes = 2;
  for (let rest = Number(value); rest >= 128; rest /= 128) bytes++;
  return bytes;
}

/** Decodes a `GetResponse`. Its value is a view of `bytes`. */
export function decodeGetResponse(bytes: Buffer): GetResponse | undefined {
  const $typeName = 'dcache.v1.GetResponse';
  if (bytes.length === 0) return { $typeName };
  return decode(bytes, (reader) => {
    // The entry must be the only field.
    if (reader.u8() !== bytesTag(1) || reader.varint() !== reader.remaining) return undefined;
    const length = readTaggedVarint(reader, bytes, bytesTag(1));
    const start = reader.offset;
    reader.skip(length);
    const entry: Entry = {
      $typeName: 'dcache.v1.Entry',
      value: bytes.subarray(start, start + length),
      revision: BigInt(readTaggedVarint(reader, bytes, varintTag(2))),
      ttlMs: BigInt(readTaggedVarint(reader, bytes, varintTag(3))),
    };
    return { $typeName, entry };
  });
}

export function decodeSetResponse(bytes: Buffer): SetResponse | undefined {
  return decode(bytes, (reader) => ({
    $typeName: 'dcache.v1.SetResponse',
    revision: BigInt(readTaggedVarint(reader, bytes, varintTag(1))),
  }));
}

export function decodeIncrementResponse(bytes: Buffer): IncrementResponse | undefined {
  return decode(bytes, (reader) => {
    const zigzag = readTaggedVarint(reader, bytes, varintTag(1));
    return {
      $typeName: 'dcache.v1.IncrementResponse',
      value: BigInt(zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2),
      revision: BigInt(readTaggedVarint(reader, bytes, varintTag(2))),
    };
  });
}

/** The methods of a batch, in the order of their field numbers in `BatchCall` and `BatchResult`. */
const batchFields = ['get', 'getMany', 'set', 'setMany', 'delete', 'increment', 'touch'] as const;

type BatchCodecs = Record<
  (typeof batchFields)[number],
  { requestSerialize(request: never): Buffer; responseDeserialize(bytes: Buffer): unknown }
>;

export function encodeBatchRequest(batch: BatchRequest, codecs: BatchCodecs): Buffer | undefined {
  const { calls, session, attempt } = batch;
  if (batch.$unknown || (session && !isPlainStamp(session))) return undefined;
  if (calls.some((call) => call.$unknown || !call.request.case || call.metadata.length > 0)) return undefined;
  // The calls are encoded first, because their codecs use the same writer.
  const messages = calls.map(({ request }) => codecs[request.case!].requestSerialize(request.value as never));
  for (const [at, message] of messages.entries()) {
    const field = batchFields.indexOf(calls[at]!.request.case!) + 1;
    // Even an empty message has a tag and a length, whereas `numberBytes` counts nothing for 0.
    const headerBytes = numberBytes(BigInt(message.length || 1));
    writer.u8(bytesTag(1)).varint(headerBytes + message.length);
    writer.u8(bytesTag(field)).large(message);
  }
  if (session) writeStamp(2, session);
  if (attempt.case) writer.u8(varintTag(3)).u8(Number(attempt.value));
  return finishMessage();
}

export function decodeBatchResponse(bytes: Buffer, codecs: BatchCodecs): BatchResponse | undefined {
  return decode(bytes, (reader) => {
    const results: BatchResult[] = [];
    while (reader.remaining > 0) {
      const length = readTaggedVarint(reader, bytes, bytesTag(1));
      if (length === 0) return undefined;
      const end = reader.offset + length;
      const tag = reader.u8();
      const name = batchFields[(tag >> 3) - 1];
      // The result must consist of exactly one known method's response. Errors are left to the library.
      if (!name || tag !== bytesTag(tag >> 3) || reader.varint() !== end - reader.offset) return undefined;
      const start = reader.offset;
      reader.skip(end - start);
      const response = { case: name, value: codecs[name].responseDeserialize(bytes.subarray(start, end)) };
      results.push({ $typeName: 'dcache.v1.BatchResult', response: response as BatchResult['response'] });
    }
    return { $typeName: 'dcache.v1.BatchResponse', results };
  });
}

function isSafeUnsigned(value: bigint): boolean {
  return value >= 0n && value <= maxSafeInteger;
}

/** Writes a varint field, unless it has the default value 0. */
function writeNumber(field: number, value: bigint): void {
  if (value !== 0n) writer.u8(varintTag(field)).varint(Number(value));
}

function writeBytes(field: number, bytes: Uint8Array): void {
  if (bytes.length > 0) writer.u8(bytesTag(field)).large(bytes);
}

/**
 * Returns a copy of the encoded message and resets the writer. Copying lets the caller modify its arrays while the
 * message is waiting to be sent.
 */
function finishMessage(): Buffer {
  const { length } = writer;
  const parts = writer.parts();
  try {
    const message = Buffer.allocUnsafe(length);
    let at = 0;
    for (const part of parts) {
      message.set(part, at);
      at += part.length;
    }
    return message;
  } finally {
    // Reset even if the allocation fails, so that the next message starts empty.
    writer.reset();
  }
}

/** Reads the varint after `tag`. Returns 0 if another field, or none, comes next. */
function readTaggedVarint(reader: ByteReader, bytes: Buffer, tag: number): number {
  if (bytes[reader.offset] !== tag) return 0;
  reader.u8();
  return reader.varint();
}

/** Runs `read` on a message. Returns undefined if the message is malformed, or if `read` leaves bytes unread. */
function decode<Message>(bytes: Buffer, read: (reader: ByteReader) => Message | undefined): Message | undefined {
  const reader = new ByteReader(bytes);
  try {
    const message = read(reader);
    return reader.remaining === 0 ? message : undefined;
  } catch (error) {
    if (error instanceof BytesError) return undefined;
    throw error;
  }
}
