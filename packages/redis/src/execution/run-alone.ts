import type { RespReply } from '@dcache/protocol/commands';
import { endWith, readAlone } from './reads.js';
import { runInSlices } from './sliced.js';
import type { Step } from './step.js';
import { runBlocking } from './waits.js';
import { writeAlone } from './write-batch.js';

/** Runs a step that cannot be grouped with others. Returns a promise if it has to wait. */
export function runAlone(step: Step): Promise<void> | undefined {
  const { command, args, members } = step;
  try {
    const waitPlan = step.run || !('toPlan' in command) ? undefined : command.toPlan?.(args);
    let reply: RespReply | Promise<RespReply>;
    if (step.run) reply = step.run();
    else if (step.division) reply = runInSlices(step, step.division);
    else if (waitPlan) reply = runBlocking(step, waitPlan);
    else reply = command.kind === 'write' && !members ? writeAlone(step) : readAlone(step);
    if (reply instanceof Promise) return endWith(step, reply);
    step.end(reply);
  } catch (error) {
    step.fail(error);
  }
  return undefined;
}
