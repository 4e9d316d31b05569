import { RespError, type Update, UpdateType } from '#protocol/commands';
import type { Entries } from '../command/command.ts';
import { requireInteger, throwIfRejected } from '../syntax/arguments.ts';
import { updateCommand } from './strings.ts';

/** Redis's maximum value size. As in Redis, reads accept offsets up to this limit. */
export const longestValueBytes = 536_870_912;

/** Parses a bit offset. Throws a `RespError` unless it lies within a value of `maxValueBytes`. */
export function parseBitOffset(argument: Uint8Array | undefined, maxValueBytes: number): number {
  const message = 'ERR bit offset is not an integer or out of range';
  const offset = requireInteger(argument, message);
  if (offset < 0n || offset >= 8n * BigInt(maxValueBytes)) throw new RespError(message);
  return Number(offset);
}

/** Returns a bit, or 0 beyond the end of the value. Offset 0 is the most significant bit of the first byte. */
export function bitAt(value: Uint8Array, offset: number): number {
  return ((value[Math.floor(offset / 8)] ?? 0) >> (7 - (offset & 7))) & 1;
}

/** Overwrites part of a bitmap, starting at the byte `offset`. Only the changed bytes are logged. */
export function writePart(entries: Entries, key: Uint8Array, offset: number, bytes: Uint8Array): void {
  const update: Update = { type: UpdateType.setRange, offset, bytes, maxBytes: entries.maxValueBytes, event: 'setbit' };
  throwIfRejected(entries.apply(updateCommand(key, update)));
}
