import { ReplyType, type RespReply } from '#protocol/commands';
import { nameOf } from '#state';
import type { Arguments, Entries, ReadCommand, RespCommand, WriteCommand } from '../command/command.ts';
import { Allowance, chargeOnlyReply } from '../node/allowance.ts';
import { toErrorOrRethrow } from '../syntax/errors.ts';
import { isInspection } from '../syntax/inspection.ts';
import { keysIn } from '../syntax/key-places.ts';
import { isMarkedForLeader } from './publishing.ts';

/** Receives the names of keys that a client with CLIENT TRACKING has read. */
export type TrackKeys = (names: readonly string[]) => void;

/** A command invocation. Keys in `args` include their database prefix. */
export interface Call {
  readonly command: RespCommand;
  readonly args: Arguments;
  readonly database: number;
  readonly trackKeys?: TrackKeys | undefined;
  /** Set by CLIENT NO-TOUCH: the read affects neither the eviction order nor the hit and miss counts. */
  readonly isNoTouch?: boolean;
}

/** The entries for a command that only reads. */
export type ReadableEntries = Omit<Entries, 'apply'>;

/** A strategy for running a read. `readWhole` runs it in one call, while large reads use incremental strategies. */
export type ReadStrategy<Result> = (command: ReadCommand, call: Call, entries: ReadableEntries) => Result;

export const readWhole: ReadStrategy<RespReply> = (command, { args, database }, entries) =>
  command.run(args, entries, database);

/**
 * Runs a read for a pipeline, transaction, script, blocking command or I/O thread. Only plain GET bypasses this.
 * Handles client tracking and hit and miss counts, and charges copies to `allowance`. Command errors are thrown.
 */
export function runRead<Result>(
  call: Call,
  entries: ReadableEntries,
  strategy: ReadStrategy<Result>,
  allowance: Allowance = Allowance.current ?? new Allowance(),
): Result {
  const command = call.command as ReadCommand;
  let readEntries = entries;
  if (command.runsScript) {
    readEntries = withScriptTracking(call, entries);
  } else {
    call.trackKeys?.(keyNamesOf(command, call.args));
    entries.noteRead?.();
    if (!call.isNoTouch) readEntries = withHitCounting(command, entries);
  }
  // Avoid the closures if there is nothing to set up.
  if (!call.isNoTouch && allowance === Allowance.current) return strategy(command, call, readEntries);
  const run = (): Result => strategy(command, call, readEntries);
  return allowance.run(call.isNoTouch ? () => entries.server.cache.store.withoutTouches(run) : run);
}

/** Synchronously runs one command from a task or script on the given entries. Throws a `RespError`. */
export function runCall(call: Call, entries: Entries): RespReply {
  const { command, args, database } = call;
  return chargeOnlyReply(() => {
    switch (command.kind) {
      case 'read':
        return runRead(call, entries, readWhole);
      case 'write':
        return runWrite(command, args, entries, database);
      case 'change':
        return command.run(args, command.runsScript ? withScriptTracking(call, entries) : entries, database);
      case 'session':
        // Only publishing commands run on the leader. The others run on their connection after the transaction.
        return isMarkedForLeader(command, args) ? command.runInScript!(args, entries) : undefined;
    }
  });
}

/** Runs one command in a transaction. As in Redis, its failure does not stop the remaining commands. */
export function runQueued(call: Call, entries: Entries): RespReply {
  try {
    return runCall(call, entries);
  } catch (error) {
    return toErrorOrRethrow(error);
  }
}

function runWrite(command: WriteCommand, args: Arguments, entries: Entries, database: number): RespReply {
  const fallback = command.fallbackFor?.(args);
  if (fallback) return fallback(args, entries, database);
  const logCommand = command.toCommand(args, entries, database);
  const reply = logCommand && entries.apply(logCommand);
  if (reply?.type === ReplyType.wrongType && command.replaceCollection)
    return command.replaceCollection(args, entries, database);
  return command.toReply(reply, args);
}

/** The names of the keys that a command uses. */
export function keyNamesOf(command: RespCommand, args: Arguments): readonly string[] {
  return keysIn(command, args)?.map(nameOf) ?? [];
}

/** Adds tracking for a script. As in Redis, all its declared keys are tracked once it reads anything. */
function withScriptTracking<Given extends ReadableEntries>({ command, args, trackKeys }: Call, entries: Given): Given {
  return trackKeys ? { ...entries, noteRead: () => trackKeys(keyNamesOf(command, args)) } : entries;
}

/**
 * Counts hits and misses, and keeps a command that only inspects keys from counting as a use of them. Wraps each
 * lookup, not the command, because a large command continues in later turns.
 */
function withHitCounting({ name }: ReadCommand, entries: ReadableEntries): ReadableEntries {
  const { countRead, inspector } = entries;
  const isInspectionOnly = isInspection(name);
  if (!countRead && !isInspectionOnly) return entries;
  const find: ReadableEntries['find'] = (key) => {
    const found = isInspectionOnly ? inspector.inspect(() => entries.find(key)) : entries.find(key);
    countRead?.(found !== undefined);
    return found;
  };
  return { ...entries, find };
}
