import { copyBytes, putBytes } from '@dcache/base';
import { type Arena, Stream } from '../records/arena.js';
import { patchedBytes, type RecordView, WHOLE, writeHead } from '../records/record.js';

/**
 * Finds the place for the record that replaces `old`, which lies at `offset` of `segment`, and sets the position of
 * `arena` to it. Returns whether it overwrites the old one. With `keepsValue`, it does so only if the value need not
 * move. Throws a RangeError before any change if the process has no memory.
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
  const start = keepsValue ? old.valueAt + valueBytes - length : offset;
  const isSame = start === offset && offset + length === old.end && !arena.isSeen(segment);
  if (isSame || (keepsValue && arena.resize(segment, start, length))) {
    arena.segment = segment;
    arena.offset = start;
    return true;
  }
  arena.reserve(length, Stream.fresh);
  return false;
}

/**
 * Writes a record at the position of `arena`. Its value is `bytes` if `at` is `WHOLE`. Otherwise it is the value of
 * `old`, which lies in `source`, with `bytes` at `at`. Zeros fill a gap.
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
  const valueAt = writeHead(target, arena.offset, key, patchedBytes(old.valueBytes, bytes, at), flags);
  if (at === WHOLE) return putBytes(target, valueAt, bytes);
  if (target !== source || valueAt !== old.valueAt) copyBytes(source, old.valueAt, target, valueAt, old.valueBytes);
  target.fill(0, valueAt + old.valueBytes, valueAt + at);
  putBytes(target, valueAt + at, bytes);
}
