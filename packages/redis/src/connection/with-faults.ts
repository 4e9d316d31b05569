import type { RespReply } from '@dcache/protocol/commands';
import type { RespCommand, RespFaults } from '../command/command.js';
import { runStep } from '../execution/run-step.js';
import type { Step, StepOwner } from '../execution/step.js';
import { failTransaction } from './transaction-queue.js';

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
