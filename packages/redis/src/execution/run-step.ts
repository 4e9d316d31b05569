import type { RespReply } from '@dcache/protocol/commands';
import type { Arguments, RespClient, RespCommand } from '../command/command.js';
import { ClockReading, classify, Step, type StepOwner } from './step.js';
import { StepQueue } from './step-queue.js';

/**
 * Runs the step that `make` returns, outside the connection's queue. `make` may return a reply instead. Rejects with a
 * `RespError` or a `DcacheError`.
 */
export function runStep(
  client: RespClient,
  make: (owner: StepOwner) => Step | RespReply | Promise<RespReply>,
): Promise<RespReply> {
  return new Promise((resolve, reject) => {
    const ended = ({ reply, error }: Step): void => (error === undefined ? resolve(reply) : reject(error));
    const step = make({
      client,
      openReplyMemory: client.openReplyMemory,
      clockReading: () => new ClockReading(client.server),
      ended,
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
      : classify(new Step(owner, command, args, client.database, client.server.tracking.reader(client))),
  );
}
