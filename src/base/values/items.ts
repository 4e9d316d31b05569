import { type ByteReader, BytesError, type ByteWriter } from '../bytes/bytes.ts';
import { CollectionType, type Item, item, noBytes } from './collection.ts';

/*
 * The encoding of an item in the log, in replies, and in the value of a small collection:
 *
 *   hash, stream  member bytes:varint | value bytes:varint | member | value
 *   set           member bytes:varint | member
 *   sortedSet     member bytes:varint | member | score:f64
 *   list          value bytes:varint | value
 */

export function writeItem(writer: ByteWriter, type: CollectionType, { member, value, score }: Item): void {
  switch (type) {
    case CollectionType.hash:
    case CollectionType.stream:
      writer.varint(member.length).varint(value.length).raw(member).raw(value);
      return;
    case CollectionType.set:
      writer.bytes(member);
      return;
    case CollectionType.sortedSet:
      writeScore(writer.bytes(member), score);
      return;
    case CollectionType.list:
      writer.bytes(value);
      return;
  }
}

/** Reads an item, whose arrays are views of the input. Throws a `BytesError` if it is invalid. */
export function readItem(reader: ByteReader, type: CollectionType): Item {
  switch (type) {
    case CollectionType.hash:
    case CollectionType.stream: {
      const memberBytes = reader.varint();
      const valueBytes = reader.varint();
      return item(reader.raw(memberBytes), reader.raw(valueBytes));
    }
    case CollectionType.set:
      return item(reader.bytes());
    case CollectionType.sortedSet: {
      const member = reader.bytes();
      return item(member, noBytes, readScore(reader));
    }
    case CollectionType.list:
      return item(noBytes, reader.bytes());
  }
}

/** NaN has no place in the order of a sorted set. */
const nanScoreMessage = 'a score is not a number';

/** Writes a sorted set score. Throws a `BytesError` for NaN. */
export function writeScore(writer: ByteWriter, score: number): void {
  if (Number.isNaN(score)) throw new BytesError(nanScoreMessage);
  writer.f64(score);
}

export function readScore(reader: ByteReader): number {
  const score = reader.f64();
  if (Number.isNaN(score)) reader.invalid(nanScoreMessage);
  return score;
}
