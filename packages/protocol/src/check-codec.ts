import { type ByteReader, BytesError, type ByteWriter, Copies, copyBytes } from '@dcache/base';
import { type Check, type Condition, ConditionType, ifAbsent } from './command.js';

/*
 * The checks of a transaction:
 *
 *   checks     count:varint | count x check
 *   check      key:bytes | condition
 *   compact    shared:u8 | rest:bytes | condition     the key begins with `shared` bytes of the one before
 *   condition  type:u8 | revision:varint
 *
 * A script that empties a queue checks several similar keys for each job. The compact form takes a third of the size.
 */

const maxSharedBytes = 255;
const noKey = new Uint8Array();

export function writeCondition(writer: ByteWriter, { type, revision }: Condition): void {
  writer.u8(checkedConditionType(type)).varint(revision);
}

export function readCondition(reader: ByteReader): Condition {
  const type = checkedConditionType(reader.u8());
  const revision = reader.varint();
  return type === ConditionType.absent && revision === 0 ? ifAbsent : { type, revision };
}

function checkedConditionType(type: number): ConditionType {
  if (type !== 1 && type !== 2 && type !== 3) throw new BytesError(`unknown condition type ${type}`);
  return type;
}

export function writeChecks(writer: ByteWriter, checks: readonly Check[], isCompact: boolean): void {
  writer.varint(checks.length);
  let last: Uint8Array = noKey;
  for (const { key, condition } of checks) {
    if (isCompact) {
      const shared = sharedBytes(last, key);
      writer.u8(shared).bytes(key.subarray(shared));
      last = key;
    } else writer.bytes(key);
    writeCondition(writer, condition);
  }
}

export function readChecks(reader: ByteReader, isCompact: boolean): Check[] {
  if (!isCompact) return reader.many(() => ({ key: reader.bytes(), condition: readCondition(reader) }));
  const copies = new Copies();
  let last: Uint8Array = noKey;
  return reader.many(() => {
    const shared = reader.u8();
    if (shared > last.length)
      throw new BytesError(`shared key prefix is ${shared} bytes, but the previous key is only ${last.length} bytes`);
    const rest = reader.bytes();
    const key = copies.allocate(shared + rest.length);
    copyBytes(last, 0, key, 0, shared);
    copyBytes(rest, 0, key, shared, rest.length);
    last = key;
    return { key, condition: readCondition(reader) };
  });
}

/** The approximate size of the encoded checks. */
export function checksBytes(checks: readonly Check[], isCompact: boolean): number {
  let bytes = 0;
  let last: Uint8Array = noKey;
  for (const { key } of checks) {
    bytes += key.length + 8 - (isCompact ? sharedBytes(last, key) : 0);
    last = key;
  }
  return bytes;
}

function sharedBytes(a: Uint8Array, b: Uint8Array): number {
  const max = Math.min(a.length, b.length, maxSharedBytes);
  let count = 0;
  while (count < max && a[count] === b[count]) count++;
  return count;
}
