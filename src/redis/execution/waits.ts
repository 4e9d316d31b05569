import { CommandType, DcacheError, noReply, nullArray, RespError, type RespReply } from '#protocol/commands';
import type { WaitPlan } from '../command/command.ts';
import { type LeaderTask, StopSignal } from '../command/leader-task.ts';
import { replyMemoryBytes } from '../node/reply-bytes.ts';
import { createEntries } from './entries.ts';
import { readWhole, runRead } from './invoke.ts';
import { unreservedBytes } from './run-task.ts';
import type { Step } from './step.ts';

/** If end of input follows a command within this time, the client probably sent both together. */
const halfCloseGraceMs = 100;

/**
 * Runs a blocking command, which waits on the leader as a task (docs/design/commands.md#blocking-commands). This node
 * ends the wait on timeout or disconnect. Rejects with a `RespError` or a `DcacheError`.
 */
export async function runBlocking(step: Step, plan: WaitPlan): Promise<RespReply> {
  const { client } = step.owner;
  const { cache, clock } = client.server;
  const startedAtMs = clock.monotonicMs();
  const stop = new StopSignal();
  /** The reply if there are no items. */
  let emptyReply = nullArray as RespReply;
  /** Set once the client can no longer receive items. Any items in flight are then put back. */
  let isClientGone = false;
  const endWait = (reply: RespReply): void => {
    // The first reason to stop decides the reply, except that a closing connection always suppresses it.
    if (!stop.isStopped || reply === noReply) emptyReply = reply;
    stop.stop();
  };
  client.waiting = {
    keys: plan.keys,
    isStarting: step.command.kind === 'read',
    unblock: (error) => endWait(error ?? nullArray),
    leave: (reason) => {
      // If items are available, Redis replies before it notices the end of input.
      const canReceiveReply =
        reason === 'closing' || (reason === 'end-of-input' && clock.monotonicMs() - startedAtMs < halfCloseGraceMs);
      isClientGone ||= !canReceiveReply;
      endWait(noReply);
    },
  };
  const cancelTimeout = plan.timeoutMs > 0 ? clock.after(plan.timeoutMs, () => endWait(nullArray)) : undefined;
  try {
    const reply = await awaitItems(step, plan, stop, () => isClientGone);
    if (reply === nullArray) return emptyReply;
    if (!isClientGone || !plan.toRestoringWrite) {
      step.openReplyMemory().hold(replyMemoryBytes(reply));
      return reply;
    }
    // An item is either put back or sent, never both. Allow exceeding the limit, since the cache may have filled up.
    const atomic = { mayExceed: true, receipts: [] };
    await cache.write({ type: CommandType.transaction, checks: [], writes: [plan.toRestoringWrite(reply)], atomic });
    return noReply;
  } catch (error) {
    // The connection is closing, so the client gets no error either.
    if (emptyReply === noReply) return noReply;
    throw error;
  } finally {
    cancelTimeout?.();
    client.waiting = undefined;
  }
}

/** Runs the command until it gets items. Returns `nullArray` if the wait ends first. */
async function awaitItems(
  step: Step,
  plan: WaitPlan,
  stop: StopSignal,
  isClientGone: () => boolean,
): Promise<RespReply> {
  const { command, database, trackKeys, owner } = step;
  const { server, writer } = owner.client;
  let { args } = step;
  while (!isClientGone()) {
    // Try a blocking read locally first. It needs the leader only if it has to wait.
    if (command.kind === 'read') {
      const [reply, resolvedArgs] = await step.openReplyMemory().read((admit) =>
        server.cache.readStore({ admit }, (find) => {
          const entries = createEntries(step.owner.client, find);
          return [
            runRead({ command, args, database, trackKeys }, entries, readWhole),
            plan.resolveArguments?.(args, entries) ?? args,
          ] as const;
        }),
      );
      if (reply !== nullArray || stop.isStopped) return reply;
      args = resolvedArgs;
      owner.client.waiting!.isStarting = false;
    }
    // Limit the reply only for a read, which is copied for every waiting client. A popped item goes to one client, so
    // the data size already bounds its memory.
    const maxBytes = command.kind === 'read' ? unreservedBytes : Number.MAX_SAFE_INTEGER;
    const task: LeaderTask = {
      steps: [{ kind: 'wait', commands: [{ args, database }], watched: [], trackKeys }],
      version: writer.version,
      maxBytes,
      isAlone: false,
      hasTexts: false,
      stop,
      tryReserve: (bytes) => bytes <= maxBytes,
    };
    const { outcomes, revision = 0 } = await server.tasks.run(task);
    const [outcome] = outcomes;
    owner.client.revision = Math.max(owner.client.revision, revision);
    if (outcome instanceof DcacheError || outcome instanceof RespError) throw outcome;
    // Retry an empty result that this node did not ask for. The leader also ends a wait when its link to us breaks.
    if (outcomes.length > 0 && (outcome !== nullArray || stop.isStopped)) return outcome;
  }
  return nullArray;
}
