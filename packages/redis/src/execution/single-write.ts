import { type Command, CommandType, type Limits, type TransactionWrite } from '@dcache/protocol/commands';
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

/** Whether a command with these arguments reads nothing before it writes. */
export function isWrite(command: RespCommand | undefined, args: Arguments): command is WriteCommand {
  return command?.kind === 'write' && !command.insteadFor?.(args);
}

/** As `logCommandOf`, if the result is the whole effect of the command, whatever its key contains. */
export function singleWrite(
  command: RespCommand,
  args: Arguments,
  nowMs: number,
  limits: Limits,
  database: number,
): Command | undefined {
  if (!isWrite(command, args)) return undefined;
  const write = logCommandOf(command, args, nowMs, limits, database);
  // Some options of SET need a second write if the key has a collection.
  return write?.type === CommandType.update && command.replaceCollection ? undefined : write;
}

/** Whether a write can share a transaction with others, because its reply has no parts. */
export function isShareable(write: Command): write is TransactionWrite {
  return write.type === CommandType.set || write.type === CommandType.delete || write.type === CommandType.update;
}
