import { RespError, type RespReply, type StepOutcome } from '#protocol/commands';
import type { Arguments, Entries, RespCommand, RespServer, RoundResult } from '../command/command.ts';
import type { TrackedStep } from '../command/leader-task.ts';
import { textOf } from '../syntax/arguments.ts';
import { runCall, runQueued } from './invoke.ts';

/** Looks up a task's command. Throws a `RespError` if it comes from a newer version and is unknown here. */
export function requireCommand(args: Arguments, server: RespServer): RespCommand {
  const command = server.commandNamed(args[0]!);
  if (command) return command;
  throw new RespError(`ERR the leader does not support the command '${textOf(args[0]!)}'; finish the upgrade`);
}

/** Whether a step refers to a script digest that this node does not recognize. */
export function usesUnknownScript({ commands }: TrackedStep, server: RespServer): boolean {
  return commands.some(
    ({ args }) => server.commandNamed(args[0]!)?.name.startsWith('evalsha') && !server.scripts.get(textOf(args[1]!)),
  );
}

/**
 * Whether a step must wait for the next batch, given that an earlier step of its task has published. Messages are sent
 * after their transaction, so a write in the same transaction would overtake them. Consecutive scripts are exempt: some
 * job queues publish in every script, which would then cost one log entry per script.
 */
export function waitsForMessages({ commands }: TrackedStep, previousStep: TrackedStep, server: RespServer): boolean {
  if (previousStep.commands.some(({ args }) => server.commandNamed(args[0]!)?.group === 'pubsub')) return true;
  return commands.some(({ args }) => {
    const command = server.commandNamed(args[0]!);
    return command?.kind !== 'read' && !command?.runsScript;
  });
}

/** Runs one step of a task. If this throws, the caller must undo the step. */
export function runTaskStep({ kind, commands, trackKeys }: TrackedStep, entries: Entries): RespReply {
  const calls = commands.map(({ args, database }) => ({
    command: requireCommand(args, entries.server),
    args,
    database,
    trackKeys,
  }));
  if (kind === 'transaction') return calls.map((call) => runQueued(call, entries));
  const call = calls[0]!;
  const { command, args } = call;
  if (kind === 'part' && command.kind === 'change' && command.runRound)
    return toOutcome(command.runRound(args, entries));
  return runCall(call, entries);
}

/** Encodes a round's result as two integers, so that it can be sent between nodes. */
function toOutcome({ count, isFinished }: RoundResult): RespReply {
  return [count, Number(isFinished)];
}

/**
 * Decodes the result of a `part` step. Returns undefined if the step failed or is of another kind. A `part` step runs
 * one round of a command that removes many items.
 */
export function roundResultOf({ kind }: TrackedStep, outcome: StepOutcome): RoundResult | undefined {
  if (kind !== 'part' || !Array.isArray(outcome)) return undefined;
  return { count: Number(outcome[0]), isFinished: outcome[1] === 1 };
}
