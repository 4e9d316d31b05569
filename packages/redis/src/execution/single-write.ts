import { type Command, CommandType } from '@dcache/protocol/commands';
import type { Arguments, Entries, RespCommand } from '../command/command.js';

/**
 * Returns the write of the log that is the whole effect of a command. Undefined for commands that read before, that need several
 * writes, or that write nothing. Throws a `RespError`. The caller has to check the sizes.
 */
export function singleWrite(
  command: RespCommand,
  args: Arguments,
  entries: Pick<Entries, 'nowMs' | 'maxValueBytes'>,
  database: number,
): Command | undefined {
  if (command.kind !== 'write' || command.insteadFor?.(args)) return undefined;
  const write = command.toCommand(args, entries, database);
  // Some options of SET need a second write if the key has a collection.
  return write?.type === CommandType.update && command.replaceCollection ? undefined : write;
}
