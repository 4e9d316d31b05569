import type { Arguments, RespClient, RespCommand } from '../command/command.ts';

/**
 * Marks a transaction's PUBLISH to run on the leader, by appending an empty argument. This orders the message together
 * with its transaction. A single-node cluster does not use the mark, and publishes locally after the transaction.
 */
export const markForLeader = (args: Arguments): Arguments => [...args, new Uint8Array()];

/** Whether this is a publishing command with the extra argument from `markForLeader`. */
export function isMarkedForLeader(command: RespCommand, args: Arguments): boolean {
  return command.kind === 'session' && command.toMessage !== undefined && args.length > command.arity;
}

/** Whether a command publishes a message that must go through the leader. */
export function publishesThroughLeader(command: RespCommand, { server }: RespClient): boolean {
  return command.kind === 'session' && command.toMessage !== undefined && server.publisher.usesStream;
}
