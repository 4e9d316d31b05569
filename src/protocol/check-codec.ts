import { type ByteReader, BytesError, type ByteWriter, Copies, copyBytes } from '#base';
import { type Check, type Condition, ConditionType, ifAbsent } from './command.ts';

/*
 * The encoding of a transaction's checks. A check is a condition on one key, which must hold for the writes to apply:
 *
 *   checks     count:varint | count x check
 *   check      key:bytes | condition
 *   compact    shared:u8 | rest:bytes | condition     the key begins with `shared` bytes of the one before
 *   condition  type:u8 | revision:varint
 *
 * `compact` replaces `check` if `isCompact` is set. It suits transactions that check many similar keys, such as a
 * script that empties a job queue, and then takes a third of the size.
 */

/** The length of a shared prefix must fit in one byte. */
const maxSharedBytes = 255;
/** The approximate size of a check without its key. */
const checkOverheadBytes = 8;
const noKey = new Uint8Array();

export function writeCondition(writer: ByteWriter, { type, revision }: Condition): void {
  writer.u8(checkedConditionType(type)).varint(revision);
}

export function readCondition(reader: ByteReader): Condition {
  const type = checkedConditionType(reader.u8());
  const revision = reader.varint();
  // Reuse the shared `ifAbsent` object to save an allocation.
  return type === ConditionType.absent && revision === 0 ? ifAbsent : { type, revision };
}

function checkedConditionType(type: number): ConditionType {
  if (type !== ConditionType.absent && type !== ConditionType.present && type !== ConditionType.revision)
    throw new BytesError(`unknown condition type ${type}`);
  return type;
}

export function writeChecks(writer: ByteWriter, checks: readonly Check[], isCompact: boolean): void {
  writer.varint(checks.length);
  let previousKey: Uint8Array = noKey;
  for (const { key, condition } of checks) {
    if (isCompact) {
      const prefixLength = sharedPrefixLength(previousKey, key);
      writer.u8(prefixLength).bytes(key.subarray(prefixLength));
      previousKey = key;
    } else writer.bytes(key);
    writeCondition(writer, condition);
  }
}

export function readChecks(reader: ByteReader, isCompact: boolean): Check[] {
  if (!isCompact) return reader.many(() => ({ key: reader.bytes(), condition: readCondition(reader) }));
  const copies = new Copies();
  let previousKey: Uint8Array = noKey;
  return reader.many(() => {
    const prefixLength = reader.u8();
    if (prefixLength > previousKey.length)
      throw new BytesError(
        `shared key prefix is ${prefixLength} bytes, but the previous key is only ${previousKey.length} bytes`,
      );
    const suffix = reader.bytes();
    const key = copies.allocate(prefixLength + suffix.length);
    copyBytes(previousKey, 0, key, 0, prefixLength);
    copyBytes(suffix, 0, key, prefixLength, suffix.length);
    previousKey = key;
    return { key, condition: readCondition(reader) };
  });
}

/** The approximate size of the encoded checks. */
export function checksBytes(checks: readonly Check[], isCompact: boolean): number {
  let bytes = 0;
  let previousKey: Uint8Array = noKey;
  for (const { key } of checks) {
    bytes += key.length + checkOverheadBytes - (isCompact ? sharedPrefixLength(previousKey, key) : 0);
    previousKey = key;
  }
  return bytes;
}

function sharedPrefixLength(a: Uint8Array, b: Uint8Array): number {
  const max = Math.min(a.length, b.length, maxSharedBytes);
  let count = 0;
  while (count < max && a[count] === b[count]) count++;
  return count;
}
