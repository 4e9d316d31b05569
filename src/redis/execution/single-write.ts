import { type Command, CommandType, type Limits } from '#protocol/commands';
import type { Arguments, RespCommand } from '../command/command.ts';

/**
 * Converts a Redis command to one log command. Returns undefined if there is nothing to write, or if the command may
 * need more than that one write, depending on its arguments or the key's type. Throws a `RespError`.
 */
export function singleWrite(
  command: RespCommand,
  args: Arguments,
  nowMs: number,
  limits: Limits,
  database: number,
): Command | undefined {
  if (command.kind !== 'write' || command.fallbackFor?.(args)) return undefined;
  const write = command.toCommand(args, { nowMs, maxValueBytes: limits.maxValueBytes }, database);
  // Some SET options need a second write if the key holds a collection.
  return write?.type === CommandType.update && command.replaceCollection ? undefined : write;
}

/** Whether a write affects only the keys that it names, and can therefore share a transaction with other writes. */
export function isShareable({ type }: Command): boolean {
  return type !== CommandType.clear && type !== CommandType.flush && type !== CommandType.swap;
}
