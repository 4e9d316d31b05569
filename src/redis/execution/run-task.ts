import { DcacheError, type JobResult, RespError, type StepOutcome } from '#protocol/commands';
import type { Arguments, RespServer } from '../command/command.ts';
import type { LeaderTask, TrackedStep } from '../command/leader-task.ts';
import { replyMemoryBytes } from '../node/reply-bytes.ts';
import { textOf } from '../syntax/arguments.ts';
import type { Step } from './step.ts';
import { roundResultOf } from './task-step.ts';

/** A task's replies need a memory reservation only if they exceed this size. */
export const unreservedBytes = 65_536;

/** The upper limit for `TaskHints.replyBytes`. */
const maxHintBytes = 2 ** 26;
/** A retry reserves extra memory. With the exact size, a task that reads a growing key could be retried forever. */
const retryHeadroomFactor = 1.25;

/** Estimates based on a connection's recent tasks. */
export interface TaskHints {
  /** Expected reply size for the next task, based on recent large replies. */
  replyBytes: number;
}

/** Runs steps on the leader, finishing at least one. A rejection applies to all unfinished steps. */
export async function runTask(steps: readonly Step[], hints: TaskHints): Promise<void> {
  const first = steps[0]!;
  const { client } = first.owner;
  const { server } = client;
  // Whether to send script sources instead of digests. Set once the leader reports an unknown digest.
  let sendsScriptSources = false;
  const hasReservedHint = hints.replyBytes > unreservedBytes && first.openReplyMemory().tryReserve(hints.replyBytes);
  let maxBytes = hasReservedHint ? hints.replyBytes : unreservedBytes;
  // Halve the estimate for each task, so that one large reply stops affecting later reservations.
  hints.replyBytes >>= 1;
  let { caller } = first;
  while (!first.isDone) {
    // Defined for a client that tracks keys with NOLOOP. Its task runs alone, so that its changes can be identified.
    const endTracking = server.tracking.beginWrite(client);
    const task: LeaderTask = {
      steps: steps.map((step) => toTaskStep(step, sendsScriptSources)),
      version: client.writer.version,
      maxBytes,
      isAlone: endTracking !== undefined,
      hasTexts: sendsScriptSources,
      tryReserve: (bytes) => bytes <= maxBytes || first.openReplyMemory().tryReserve(bytes),
    };
    let result: JobResult | undefined;
    try {
      result = await server.tasks.run(task, caller);
      client.revision = Math.max(client.revision, result.revision ?? 0);
      const totalReplyBytes = applyOutcomes(steps, task, result);
      // Let the next task reserve twice as much as this task needed.
      if (totalReplyBytes > unreservedBytes / 2)
        hints.replyBytes = Math.max(hints.replyBytes, Math.min(2 * totalReplyBytes, maxHintBytes));
    } finally {
      endTracking?.(result?.revisions ?? []);
    }
    // A command that runs in rounds must not stop halfway.
    if (result.outcomes.length > 0) caller = undefined;
    sendsScriptSources ||= result.lacksScript === true;
    if (first.isDone || !result.neededBytes) continue;
    // The replies did not fit, so retry with a larger reservation.
    maxBytes = Math.max(Math.ceil(retryHeadroomFactor * result.neededBytes), 2 * maxBytes);
    // Nothing is read here: `read` only waits, by repeating the callback until `admit` can reserve the memory.
    await first.openReplyMemory().read(async (admit) => admit(maxBytes));
  }
}

/** Passes each outcome to its step, and returns the total size of the replies. */
function applyOutcomes(steps: readonly Step[], task: LeaderTask, { outcomes }: JobResult): number {
  let totalReplyBytes = 0;
  for (let at = 0; at < outcomes.length; at++) {
    const outcome = outcomes[at];
    const round = roundResultOf(task.steps[at]!, outcome);
    if (round) {
      // A command that removes many items runs in rounds, and `step.reply` accumulates their counts. An unfinished
      // command is always the last one that ran.
      const step = steps[at]!;
      step.reply = Number(step.reply ?? 0) + round.count;
      if (round.isFinished) step.end(step.reply);
    } else {
      if (!(outcome instanceof DcacheError)) totalReplyBytes += replyMemoryBytes(outcome);
      endWithOutcome(steps[at]!, outcome);
    }
  }
  return totalReplyBytes;
}

/** Ends a step with the leader's reply, or fails it with the leader's error. */
export function endWithOutcome(step: Step, outcome: StepOutcome): void {
  if (outcome instanceof DcacheError || outcome instanceof RespError) step.fail(outcome);
  else step.end(outcome);
}

function toTaskStep(
  { requested, args, database, members, watched, trackKeys, owner }: Step,
  sendsScriptSources: boolean,
): TrackedStep {
  const { server } = owner.client;
  const toTaskCommand = (step: Pick<Step, 'requested' | 'args' | 'database'>): TrackedStep['commands'][number] => ({
    database: step.database,
    args:
      sendsScriptSources && step.requested.name.startsWith('evalsha') ? withScriptSource(step.args, server) : step.args,
  });
  if (members) return { kind: 'transaction', commands: members.map(toTaskCommand), watched, trackKeys };
  // A `part` step runs one round of a command that removes many items.
  const runsInRounds = requested.kind === 'change' && requested.runRound && (requested.hasRounds?.(args) ?? true);
  const kind = runsInRounds ? 'part' : 'single';
  return { kind, commands: [toTaskCommand({ requested, args, database })], watched, trackKeys };
}

/**
 * Turns EVALSHA into EVAL. A restarted leader has lost its scripts, but the client relies on a script that this node
 * has confirmed. The name keeps any mark of the client's role.
 */
function withScriptSource(args: Arguments, { scripts }: RespServer): Arguments {
  const script = scripts.get(textOf(args[1]!));
  return script ? [Buffer.from(textOf(args[0]!).replace(/sha/i, '')), script.text, ...args.slice(2)] : args;
}
