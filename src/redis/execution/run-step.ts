import type { RespReply } from '#protocol/commands';
import type { Arguments, RespClient, RespCommand } from '../command/command.ts';
import { ClockReading, prepareStep, Step, type StepOwner } from './step.ts';
import { StepQueue } from './step-queue.ts';

/**
 * Runs the step that `createStep` returns, outside the connection's queue. `createStep` may return a reply instead.
 * Rejects with a `RespError` or a `DcacheError`.
 */
export function runStep(
  client: RespClient,
  createStep: (owner: StepOwner) => Step | RespReply | Promise<RespReply>,
): Promise<RespReply> {
  return new Promise((resolve, reject) => {
    const onStepEnd = ({ reply, error }: Step): void => (error === undefined ? resolve(reply) : reject(error));
    const step = createStep({
      client,
      openReplyMemory: client.openReplyMemory,
      clockReading: () => new ClockReading(client.server),
      onStepEnd,
    });
    if (!(step instanceof Step)) return resolve(step);
    if (step.isDone) return;
    const queue: StepQueue = new StepQueue({
      onGroupEnd: () => queue.next && queue.runGroup(),
      onUnavailable: () => {},
    });
    queue.add(step);
    queue.runGroup();
  });
}

/** Runs a command through `runStep`. Keys in `args` must include their database prefix. */
export function runCommand(command: RespCommand, args: Arguments, client: RespClient): Promise<RespReply> {
  return runStep(client, (owner) =>
    command.kind === 'session'
      ? command.run(args, client)
      : prepareStep(new Step(owner, command, args, client.database, client.server.tracking.createKeyTracker(client))),
  );
}
