import { type Command, CommandType, type Limits } from '@dcache/protocol/commands';
import type { Arguments, RespCommand } from '../command/command.js';

/** Converts a Redis command to one log command, if that works for any content of the key. Throws a `RespError`. */
export function singleWrite(
  command: RespCommand,
  args: Arguments,
  nowMs: number,
  limits: Limits,
  database: number,
): Command | undefined {
  if (command.kind !== 'write' || command.fallbackFor?.(args)) return undefined;
  const write = command.toCommand(args, { nowMs, maxValueBytes: limits.maxValueBytes }, database);
  // Some options of SET need a second write if the key has a collection.
  return write?.type === CommandType.update && command.replaceCollection ? undefined : write;
}

/** Whether a write concerns only keys that it names, so that it can share a transaction with others. */
export function isShareable({ type }: Command): boolean {
  return type !== CommandType.clear && type !== CommandType.flush && type !== CommandType.swap;
}
