import type { RespReply } from '@dcache/protocol/commands';
import type { RespClient, RespCommand } from '../command/command.js';
import { refusedIn } from './transaction-queue.js';

/** Runs a command with the faults that a test has asked for. */
export function runWithFaults(
  command: RespCommand | undefined,
  client: RespClient,
  run: () => RespReply | Promise<RespReply>,
  disconnect: () => void,
): RespReply | Promise<RespReply> {
  const { faults } = client.server;
  // Clients send the commands of this group by themselves when they connect.
  if (!faults || command?.group === 'connection') return run();
  let hasRun = false;
  const noted = (): RespReply | Promise<RespReply> => {
    hasRun = true;
    return run();
  };
  try {
    return faults.run(command?.name ?? '', noted, disconnect);
  } catch (error) {
    // Otherwise, the same happens as if the server had refused the command.
    throw hasRun || !client.transaction ? error : refusedIn(client, command, error);
  }
}
