import type { RespReply } from '#protocol/commands';
import type { RespCommand, RespFaults } from '../command/command.ts';
import { runStep } from '../execution/run-step.ts';
import type { Step, StepOwner } from '../execution/step.ts';
import { failTransaction } from './transaction-queue.ts';

/** Runs a command through `dispatch`, injecting any faults that a test has configured. */
export function runWithFaults(
  faults: RespFaults,
  command: RespCommand | undefined,
  { client }: StepOwner,
  dispatch: (owner: StepOwner) => RespReply | Promise<RespReply> | Step,
  disconnect: () => void,
): RespReply | Promise<RespReply> {
  let hasRun = false;
  const run = (): Promise<RespReply> => {
    hasRun = true;
    return runStep(client, dispatch);
  };
  try {
    return faults.run(command?.name ?? '', run, disconnect);
  } catch (error) {
    // A fault injected before the command ran fails the transaction, like any other rejection.
    throw hasRun || !client.transaction ? error : failTransaction(client, command, error);
  }
}
