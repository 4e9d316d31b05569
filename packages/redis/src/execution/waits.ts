import { CommandType, DcacheError, noReply, nullArray, RespError, type RespReply } from '@dcache/protocol/commands';
import type { WaitPlan } from '../command/command.js';
import { type LeaderTask, TaskStop } from '../command/leader-task.js';
import { bytesOf } from '../node/reply-bytes.js';
import { entriesOf } from './entries.js';
import { runRead, whole } from './invoke.js';
import { freeBytes } from './run-task.js';
import type { Step } from './step.js';

/** If the input of a client ends within this time after its command, the client has probably sent both together. In milliseconds. */
const togetherMs = 100;

/**
 * Runs a command that can wait for items. It waits on the leader, as a task (docs/design/commands.md#blocking-commands). This node ends the wait when its time is over
 * or its client leaves. Rejects with a `RespError` or a `DcacheError`.
 */
export async function waitFor(step: Step, plan: WaitPlan): Promise<RespReply> {
  const { client } = step.owner;
  const { cache, clock } = client.server;
  const startMs = clock.monotonicMs();
  const stop = new TaskStop();
  /** The reply if there are no items. */
  let last = nullArray as RespReply;
  /** The client gets no items any more, so those on their way return to their key. */
  let isGone = false;
  const finish = (reply: RespReply): void => {
    if (!stop.isStopped || reply === noReply) last = reply;
    stop.stop();
  };
  client.waiting = {
    keys: plan.keys,
    isStarting: step.command.kind === 'read',
    unblock: (error) => finish(error ?? nullArray),
    leave: (reason) => {
      // Redis answers at once if there are items, before it notices the end of the input.
      const isAnswered =
        reason === 'closing' || (reason === 'end-of-input' && clock.monotonicMs() - startMs < togetherMs);
      isGone ||= !isAnswered;
      finish(noReply);
    },
  };
  const cancel = plan.timeoutMs > 0 ? clock.after(plan.timeoutMs, () => finish(nullArray)) : undefined;
  try {
    const reply = await take(step, plan, stop, () => isGone);
    if (reply === nullArray) return last;
    if (!isGone || !plan.giveBack) {
      step.openReplyMemory().hold(bytesOf(reply));
      return reply;
    }
    // An item is returned or sent, never both. Others may have filled the cache meanwhile.
    const atomic = { mayExceed: true, receipts: [] };
    await cache.write({ type: CommandType.transaction, checks: [], writes: [plan.giveBack(reply)], atomic });
    return noReply;
  } catch (error) {
    if (last === noReply) return noReply;
    throw error;
  } finally {
    cancel?.();
    client.waiting = undefined;
  }
}

/** Returns `nullArray` if the wait has ended without items. */
async function take(step: Step, plan: WaitPlan, stop: TaskStop, isGone: () => boolean): Promise<RespReply> {
  const { command, database, remember, owner } = step;
  const { server, writer } = owner.client;
  let { args } = step;
  while (!isGone()) {
    // A read needs the leader only if this node has nothing for it.
    if (command.kind === 'read') {
      const [reply, fixed] = await step.openReplyMemory().read((admit) =>
        server.cache.readStore({ admit }, (find) => {
          const entries = entriesOf(server, find);
          return [
            runRead({ command, args, database, remember }, entries, whole),
            plan.fix?.(args, entries) ?? args,
          ] as const;
        }),
      );
      if (reply !== nullArray || stop.isStopped) return reply;
      args = fixed;
      owner.client.waiting!.isStarting = false;
    }
    // An item that is taken goes to one client, so the data limits the memory. A read goes to all that wait.
    const maxBytes = command.kind === 'read' ? freeBytes : Number.MAX_SAFE_INTEGER;
    const task: LeaderTask = {
      steps: [{ kind: 'wait', commands: [{ args, database }], watched: [], remember }],
      version: writer.version,
      maxBytes,
      isAlone: false,
      hasTexts: false,
      stop,
      fits: (bytes) => bytes <= maxBytes,
    };
    const { outcomes, revision = 0 } = await server.tasks.run(task);
    const [outcome] = outcomes;
    owner.client.revision = Math.max(owner.client.revision, revision);
    if (outcome instanceof DcacheError || outcome instanceof RespError) throw outcome;
    // The leader also ends a wait when its connection to this node breaks.
    if (outcomes.length > 0 && (outcome !== nullArray || stop.isStopped)) return outcome;
  }
  return nullArray;
}
