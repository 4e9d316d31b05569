import { RespError, type RespReply } from '@dcache/protocol/commands';
import type { Arguments, Entries, RespCommand, RespServer } from '../command/command.js';
import type { TrackedStep } from '../command/job.js';
import { textOf } from '../syntax/arguments.js';
import { runOn, runQueued, tracked } from './invoke.js';

/** Throws a `RespError` for a command that only a later version knows. */
export function commandOf(args: Arguments, server: RespServer): RespCommand {
  const command = server.commandNamed(args[0]!);
  if (command) return command;
  throw new RespError(`ERR the leader does not know the command '${textOf(args[0]!)}'; finish the upgrade`);
}

/** Whether a step has the digest of a script that this node does not know. */
export function lacksScript({ commands }: TrackedStep, server: RespServer): boolean {
  return commands.some(
    ({ args }) => server.commandNamed(args[0]!)?.name.startsWith('evalsha') && !server.scripts.get(textOf(args[1]!)),
  );
}

/**
 * Whether a step needs another transaction than an earlier script that has published. Scripts share one, because some queues publish
 * in each of them.
 */
export function waitsForMessages({ commands }: TrackedStep, server: RespServer): boolean {
  return commands.some(({ args }) => {
    const command = server.commandNamed(args[0]!);
    return command?.kind !== 'read' && command?.group !== 'scripting';
  });
}

/** Runs a step of a job. The reply to a part is its count, and 1 if it was the last one. Throws the error that undoes the step. */
export function runJobStep({ kind, commands, remember }: TrackedStep, entries: Entries): RespReply {
  const { server } = entries;
  if (kind === 'transaction') {
    return commands.map(({ args, database }) => {
      const command = commandOf(args, server);
      return runQueued(command, args, tracked(entries, command, args, remember), database);
    });
  }
  const { args, database } = commands[0]!;
  const command = commandOf(args, server);
  if (command.kind === 'session') return undefined;
  if (kind !== 'part' || command.kind !== 'change' || !command.runPart)
    return runOn(command, args, tracked(entries, command, args, remember), database);
  const { count, isOver } = command.runPart(args, entries);
  return [count, Number(isOver)];
}
