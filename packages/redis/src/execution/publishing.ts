import type { Arguments, RespClient, RespCommand } from '../command/command.js';

/**
 * A PUBLISH of a transaction gets this extra argument if the leader must run it, so that its message has the place of the
 * transaction among the others. A node that is alone publishes itself after the transaction.
 */
export const forLeader = (args: Arguments): Arguments => [...args, new Uint8Array()];

export function isForLeader(command: RespCommand, args: Arguments): boolean {
  return command.kind === 'session' && command.toMessage !== undefined && args.length > command.arity;
}

/** Whether a command publishes a message that must pass the leader. */
export function usesStream(command: RespCommand, { server }: RespClient): boolean {
  return command.kind === 'session' && command.toMessage !== undefined && server.publisher.usesStream;
}
