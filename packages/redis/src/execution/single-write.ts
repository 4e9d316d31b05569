import { type Command, CommandType, type Limits } from '@dcache/protocol/commands';
import type { Arguments, RespCommand, WriteCommand } from '../command/command.js';
import { checkWrite } from '../syntax/sizes.js';

/** The command of the log for a write, within the limits. Undefined if there is nothing to write. Throws a `RespError`. */
export function logCommandOf(
  command: WriteCommand,
  args: Arguments,
  nowMs: number,
  limits: Limits,
  database: number,
): Command | undefined {
  const write = command.toCommand(args, { nowMs, maxValueBytes: limits.maxValueBytes }, database);
  if (write) checkWrite(write, limits);
  return write;
}

/** As `logCommandOf`, if the result is the whole effect of the command, whatever its key contains. */
export function singleWrite(
  command: RespCommand,
  args: Arguments,
  nowMs: number,
  limits: Limits,
  database: number,
): Command | undefined {
  if (command.kind !== 'write' || command.insteadFor?.(args)) return undefined;
  const write = logCommandOf(command, args, nowMs, limits, database);
  // Some options of SET need a second write if the key has a collection.
  return write?.type === CommandType.update && command.replaceCollection ? undefined : write;
}

/** Whether a write concerns only keys that it names, so that it can share a transaction with others. */
export function isShareable({ type }: Command): boolean {
  return type !== CommandType.clear && type !== CommandType.flush && type !== CommandType.swap;
}
