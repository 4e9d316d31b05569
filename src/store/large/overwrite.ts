import { copyBytes, putBytes } from '#base';
import { type Arena, Stream } from '../records/arena.ts';
import { patchedLength, type RecordView, WHOLE_VALUE, writeHead } from '../records/record.ts';

/**
 * Chooses a location for the record that replaces `old`, which is at `offset` in `segment`, and stores it in
 * `arena.segment` and `arena.offset`. Returns whether the old record will be overwritten in place. If `keepsValue` is
 * set, this happens only if the value need not move. If the process is out of memory, throws a RangeError before
 * changing anything. `length` is the size of the new record, and `valueBytes` the size of its value.
 */
export function placeRecord(
  arena: Arena,
  segment: number,
  offset: number,
  old: RecordView,
  length: number,
  valueBytes: number,
  keepsValue: boolean,
): boolean {
  // To leave the value where it is, start the record so that its new header and key end at the old value's offset.
  const start = keepsValue ? old.valueAt + valueBytes - length : offset;
  const fitsExactly = start === offset && offset + length === old.end && !arena.isVisibleToView(segment);
  // A large record has its own buffer, in which it may be able to grow or shrink.
  let isInPlace = fitsExactly;
  if (!isInPlace && keepsValue) isInPlace = arena.resize(segment, start, length);
  if (isInPlace) {
    arena.segment = segment;
    arena.offset = start;
    return true;
  }
  arena.reserve(length, Stream.fresh);
  return false;
}

/**
 * Writes a record where `placeRecord` has placed it. If `at` is `WHOLE_VALUE`, its value is `bytes`. Otherwise, it is
 * the old value from `source`, patched with `bytes` at offset `at`. Any gap is filled with zeros.
 */
export function overwrite(
  arena: Arena,
  source: Uint8Array,
  old: RecordView,
  key: Uint8Array,
  bytes: Uint8Array,
  at: number,
  flags: number,
): void {
  const target = arena.bytes[arena.segment]!;
  const valueAt = writeHead(target, arena.offset, key, patchedLength(old.valueBytes, bytes, at), flags);
  if (at === WHOLE_VALUE) return putBytes(target, valueAt, bytes);
  // Copy the old value, unless it is already in the right place.
  if (target !== source || valueAt !== old.valueAt) copyBytes(source, old.valueAt, target, valueAt, old.valueBytes);
  target.fill(0, valueAt + old.valueBytes, valueAt + at);
  putBytes(target, valueAt + at, bytes);
}
