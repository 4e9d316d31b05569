// Each protocol between nodes declares its messages and their fields in a table. The table drives both encoding and
// decoding, so the two cannot disagree.
//
// Example: with the table `{ 7: { key: text, by: varint } }`, the receiver of message 7 reads a string and a number,
// and rejects any trailing bytes.

import { ByteReader, BytesError, ByteWriter } from '#base';
import type { Change } from './change.ts';
import { readChange, writeChange } from './change-codec.ts';
import { latestStamp } from './cluster-time.ts';

/** How one kind of field is written and read. `read` throws a `BytesError` for an invalid value. */
export interface Field<T> {
  readonly write: (writer: ByteWriter, value: T) => unknown;
  readonly read: (reader: ByteReader) => T;
}

interface Typed {
  readonly type: number;
}

/** The fields of each message type, in wire order. */
export type Formats<M extends Typed> = {
  readonly [T in M['type']]: {
    readonly [F in Exclude<keyof Extract<M, { readonly type: T }>, 'type'>]: Field<Extract<M, { readonly type: T }>[F]>;
  };
};

type Fields = Readonly<Record<string, Field<unknown>>>;

/** Encodes a message as its type byte followed by its fields. */
export function encodeFields<M extends Typed>(formats: Formats<M>, message: M, capacityBytes = 64): Uint8Array {
  const writer = new ByteWriter(capacityBytes).u8(message.type);
  const fields = formats[message.type as M['type']] as Fields;
  for (const name in fields) fields[name]!.write(writer, message[name as keyof M]);
  return writer.finish();
}

/** Decodes a message. Throws a `BytesError` if it is malformed. */
export function decodeFields<M extends Typed>(formats: Formats<M>, bytes: Uint8Array): M {
  const reader = new ByteReader(bytes);
  const type = reader.u8();
  const fields = formats[type as M['type']] as Fields | undefined;
  if (fields === undefined) throw new BytesError(`unknown message type ${type}`);
  const message: Record<string, unknown> = { type };
  for (const name in fields) message[name] = fields[name]!.read(reader);
  reader.end();
  return message as unknown as M;
}

/** A non-negative integer. */
export const varint: Field<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
};

export const text: Field<string> = {
  write: (writer, value) => writer.text(value),
  read: (reader) => reader.text(),
};

export const flag: Field<boolean> = {
  write: (writer, value) => writer.u8(value ? 1 : 0),
  read: (reader) => reader.u8() === 1,
};

/** A cluster time (`cluster-time.ts`). */
export const stamp: Field<number> = {
  write: (writer, value) => writer.varint(checkedStamp(value)),
  read: (reader) => checkedStamp(reader.varint()),
};

function checkedStamp(value: number): number {
  if (value > latestStamp) throw new BytesError(`invalid stamp ${value}`);
  return value;
}

/** A duration, rounded up to whole milliseconds and capped at the maximum delay of a Node.js timer. */
export const duration: Field<number> = {
  write: (writer, ms) => writer.varint(Math.min(2 ** 31 - 1, Math.max(0, Math.ceil(ms)))),
  read: varint.read,
};

/** A number encoded as text, so it can be fractional or negative. A counter total beyond ±(2^53 - 1) is clamped. */
export const decimal: Field<number> = {
  write: (writer, value) => {
    if (Number.isNaN(value)) throw new BytesError("invalid number 'NaN'");
    writer.text(String(Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, value))));
  },
  read: (reader) => {
    const literal = reader.text();
    const value = Number(literal);
    if (literal === '' || !(Math.abs(value) <= Number.MAX_SAFE_INTEGER))
      throw new BytesError(`invalid number '${literal}'`);
    return value;
  },
};

/** An optional record: `u8 0` for none, or `u8 1`, the origin (the node that wrote it) and the change. */
export const record: Field<Change | undefined> = {
  write: (writer, change) => {
    writer.u8(change === undefined ? 0 : 1);
    if (change !== undefined) writeChange(writer.text(change.origin), { dot: 0, space: undefined }, change);
  },
  read: (reader) => {
    if (reader.u8() === 0) return undefined;
    const origin = reader.text();
    return readChange(reader, { dot: 0, space: undefined }, origin);
  },
};
