import type { RespReply } from '#protocol/commands';
import { endWith, readAlone } from './reads.ts';
import { runInSlices } from './sliced.ts';
import type { Step } from './step.ts';
import { runBlocking } from './waits.ts';
import { writeAlone } from './write-batch.ts';

/** Runs a step that cannot be grouped with others. Returns a promise if it has to wait. */
export function runAlone(step: Step): Promise<void> | undefined {
  try {
    const reply = startStep(step);
    if (reply instanceof Promise) return endWith(step, reply);
    step.end(reply);
  } catch (error) {
    step.fail(error);
  }
  return undefined;
}

/** Chooses how to run a step, and starts it. Returns its reply, or a promise of the reply. */
function startStep(step: Step): RespReply | Promise<RespReply> {
  // Some steps have their own `run` function, such as those that run on an external engine.
  if (step.run) return step.run();
  const { command, args, division, members } = step;
  const waitPlan = 'toPlan' in command ? command.toPlan?.(args) : undefined;
  // A command with a very long argument list is split into smaller commands.
  if (division) return runInSlices(step, division);
  if (waitPlan) return runBlocking(step, waitPlan);
  // A transaction gets here only if it is read-only. One that writes runs as a write batch, or as a task on the leader.
  const isTransaction = members !== undefined;
  if (isTransaction) return readAlone(step);
  return command.kind === 'write' ? writeAlone(step) : readAlone(step);
}
