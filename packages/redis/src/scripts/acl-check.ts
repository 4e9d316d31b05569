import { RespError, type RespReply } from '@dcache/protocol/commands';
import type { Arguments, RespCommand } from '../command/command.js';
import { requiredPermission } from '../command/permissions.js';
import type { CommandTable } from '../syntax/command-table.js';

/**
 * Implements `redis.acl_check_cmd`. The caller's token is unknown, because the leader runs other nodes' scripts.
 * `isReadOnly` is used instead, since only a write token can start a script that writes.
 */
export function mayCall(args: Arguments, isReadOnly: boolean, commands: CommandTable<RespCommand>): RespReply {
  if (args.length === 0) return new RespError('ERR Please specify at least one argument for this redis lib call');
  const command = commands.lookup(args[0]!);
  if (!command) return new RespError('ERR Invalid command passed to redis.acl_check_cmd()');
  return !isReadOnly || requiredPermission(command, args) !== 'write';
}
