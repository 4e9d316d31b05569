import type { Arguments, RespClient, RespCommand } from '../command/command.ts';
import { isForChanges, requiredPermission } from '../command/permissions.ts';
import { hasArity } from '../syntax/subcommands.ts';

/* Rules for whether a parsed command runs, waits or is dropped, and whether it gets a reply. */

/** Whether a command should run even if its client has disconnected, because other clients can see its effects. */
export function runsAfterDisconnect(command: RespCommand, { transaction }: RespClient): boolean {
  if (command.kind === 'session') return command.outlivesClient ?? false;
  // A read in a transaction is only queued, and the transaction may also contain writes.
  return transaction !== undefined || command.kind !== 'read';
}

/** How long after a client disconnects its pipelined scripts may still start. */
const scriptGracePeriodMs = 1_000;

/**
 * Whether to drop a command whose client disconnected at `closedAtMs`. Pipelined scripts could keep the node busy for
 * minutes, and an item popped by a blocking command would be lost. All later commands are dropped too, because they may
 * depend on this one.
 */
export function isTooLateAfterDisconnect(command: RespCommand, closedAtMs: number, { server }: RespClient): boolean {
  return (
    command.canBlock || (command.group === 'scripting' && server.clock.monotonicMs() - closedAtMs > scriptGracePeriodMs)
  );
}

/** Whether CLIENT PAUSE delays a command. */
export function isPaused(command: RespCommand, args: Arguments, client: RespClient): boolean {
  const { pause } = client.server;
  // CLIENT must run, because it can end the pause.
  if (!pause.isOn || command.name === 'client') return false;
  // A command with the wrong arity only returns an error, so it need not wait.
  if (!hasArity(command.arity, args)) return false;
  return pause.pausesAllCommands || hasVisibleEffects(command, args, client);
}

/** Whether a command has effects that other clients can see. */
export function hasVisibleEffects(command: RespCommand, args: Arguments, { server, transaction }: RespClient): boolean {
  const isWrite = (candidate: RespCommand, candidateArgs: Arguments): boolean =>
    candidate.kind === 'write' || (candidate.kind === 'change' && !candidate.declaresNoWrites?.(candidateArgs, server));
  if (command.name === 'exec' && transaction?.queue.some((queued) => isWrite(queued.command, queued.args))) return true;
  return isWrite(command, args) || (command.kind === 'session' && isForChanges(requiredPermission(command, args)));
}

/**
 * Whether a write is rejected with `LOADING`. The caller must then reject the rest of the pipeline. Otherwise, later
 * commands could overtake the write: the node may become ready in between, and PUBLISH works even while it is loading.
 */
export function isWriteRejectedWhileLoading(command: RespCommand, args: Arguments, client: RespClient): boolean {
  const isRefused = client.server.serving.admit('command', 'none') !== 'run';
  return isRefused && command.kind !== 'session' && hasVisibleEffects(command, args, client);
}

/** Advances the CLIENT REPLY SKIP state after a command. */
export function advanceReplyMode(client: RespClient): void {
  if (client.replyMode === 'skip') client.replyMode = 'on';
  else if (client.replyMode === 'skip-next') client.replyMode = 'skip';
}
