import { type DescField, type DescMessage, ScalarType } from '@bufbuild/protobuf';
import { BinaryReader, WireType } from '@bufbuild/protobuf/wire';
import { maxManyKeys } from '../limits.js';

/** Limit for the fields of a request, with those of its inner messages. The largest valid `SetMany` has a quarter of them. */
export const maxFields: number = 32 * maxManyKeys;

/**
 * Throws if a request has too many fields. A field can have two bytes, and the library needs a microsecond for each, even for an
 * unknown one. So it would take seconds for a message of the allowed size.
 */
export function checkFieldCount(schema: DescMessage, bytes: Uint8Array): void {
  if (bytes.length > maxFields && fieldsLeft(schema, bytes, maxFields) < 0)
    throw new Error(`it has more than ${maxFields} fields; a call takes up to ${maxManyKeys} keys`);
}

function fieldsLeft(schema: DescMessage, bytes: Uint8Array, left: number): number {
  const reader = new BinaryReader(bytes);
  while (reader.pos < reader.len && --left >= 0) {
    const [number, type] = reader.tag();
    const field = schema.fields.find((one) => one.number === number);
    // The library reads a known field by its schema, so with another wire type it would see other fields than this count.
    if (field && type !== wireTypeOf(field)) throw new Error(`field ${number} has the wire type ${type}`);
    if (field?.message) left = fieldsLeft(field.message, reader.bytes(), left);
    // The fields of an unknown group count like others.
    else if (type !== WireType.StartGroup && type !== WireType.EndGroup) reader.skip(type);
  }
  return left;
}

/** No request has numbers of a fixed size, or lists of numbers. */
function wireTypeOf({ message, scalar }: DescField): WireType {
  return message || scalar === ScalarType.BYTES || scalar === ScalarType.STRING
    ? WireType.LengthDelimited
    : WireType.Varint;
}
