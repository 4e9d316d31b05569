import { type DescField, type DescMessage, ScalarType } from '@bufbuild/protobuf';
import { BinaryReader, WireType } from '@bufbuild/protobuf/wire';
import { maxManyKeys } from '../limits.ts';

/** Maximum fields in a request, including nested messages. The largest valid `SetMany` uses a quarter of this. */
export const maxFields: number = 32 * maxManyKeys;

/**
 * Throws if a request has too many fields. A field can be as small as two bytes, and the protobuf library spends a
 * microsecond on each, even unknown ones. A message within the size limit could otherwise take seconds to decode.
 */
export function checkFieldCount(schema: DescMessage, bytes: Uint8Array): void {
  if (bytes.length > maxFields && fieldsLeft(schema, bytes, maxFields) < 0)
    throw new Error(`the message has more than ${maxFields} fields; a call is limited to ${maxManyKeys} keys`);
}

/** Subtracts a message's fields, including nested ones, from `budget`. Stops once it is negative. */
function fieldsLeft(schema: DescMessage, bytes: Uint8Array, budget: number): number {
  const reader = new BinaryReader(bytes);
  while (reader.pos < reader.len && --budget >= 0) {
    const [number, type] = reader.tag();
    const field = schema.fields.find((candidate) => candidate.number === number);
    // The library parses known fields by their schema, so a wrong wire type could hide fields from this count.
    if (field && type !== wireTypeOf(field)) throw new Error(`field ${number} has unsupported wire type ${type}`);
    if (field?.message) budget = fieldsLeft(field.message, reader.bytes(), budget);
    // Do not skip unknown groups, so that their fields are counted too.
    else if (type !== WireType.StartGroup && type !== WireType.EndGroup) reader.skip(type);
  }
  return budget;
}

/** Returns a field's expected wire type. Assumes that requests have no fixed-width or repeated numbers. */
function wireTypeOf({ message, scalar }: DescField): WireType {
  return message || scalar === ScalarType.BYTES || scalar === ScalarType.STRING
    ? WireType.LengthDelimited
    : WireType.Varint;
}
