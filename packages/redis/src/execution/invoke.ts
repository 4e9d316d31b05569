import { ReplyType, type RespReply } from '@dcache/protocol/commands';
import { nameOf } from '@dcache/state';
import type { Arguments, Entries, RespCommand, SessionCommand, WriteCommand } from '../command/command.js';
import { replying } from '../node/allowance.js';
import { failureOf } from '../syntax/errors.js';
import { keysIn } from '../syntax/key-places.js';

/** Receives the names of keys that a client with CLIENT TRACKING has read. */
export type Remember = (names: readonly string[]) => void;

/** Runs a command on the given entries, without waiting. Throws a `RespError`. */
export function runOn(
  command: Exclude<RespCommand, SessionCommand>,
  args: Arguments,
  entries: Entries,
  database: number,
): RespReply {
  return replying(() =>
    command.kind === 'write' ? writeOn(command, args, entries, database) : command.run(args, entries, database),
  );
}

/** Runs a command of a transaction. As in Redis, the others run even if it fails. A session command runs afterwards. */
export function runQueued(command: RespCommand, args: Arguments, entries: Entries, database: number): RespReply {
  try {
    return command.kind === 'session' ? undefined : runOn(command, args, entries, database);
  } catch (error) {
    return failureOf(error);
  }
}

function writeOn(command: WriteCommand, args: Arguments, entries: Entries, database: number): RespReply {
  const instead = command.insteadFor?.(args);
  if (instead) return instead(args, entries, database);
  const log = command.toCommand(args, entries, database);
  const reply = log && entries.apply(log);
  if (reply?.type === ReplyType.wrongType && command.replaceCollection)
    return command.replaceCollection(args, entries, database);
  return command.toReply(reply, args);
}

/** The names of the keys that a command uses. */
export function keyNamesOf(command: RespCommand, args: Arguments): readonly string[] {
  return keysIn(command, args)?.map(nameOf) ?? [];
}

/** Tracks the keys of a command that reads. As in Redis, those of a script are tracked when it reads anything. */
export function tracked<Seen extends Omit<Entries, 'apply'>>(
  entries: Seen,
  command: RespCommand,
  args: Arguments,
  remember: Remember | undefined,
): Seen {
  if (!remember) return entries;
  const noteRead = (): void => remember(keyNamesOf(command, args));
  if (command.group === 'scripting') return { ...entries, noteRead };
  if (command.kind === 'read') noteRead();
  return entries;
}
