import { RespError, type RespReply } from '@dcache/protocol/commands';
import type { Arguments, RespCommand } from '../command/command.js';
import { rightOf } from '../command/rights.js';
import type { CommandTable } from '../syntax/command-table.js';

/**
 * Implements `redis.acl_check_cmd`. The token is not known here, because the leader can run the scripts of other nodes. But only a
 * token that may write can start a script that may write.
 */
export function mayCall(args: Arguments, isReadOnly: boolean, commands: CommandTable<RespCommand>): RespReply {
  if (args.length === 0) return new RespError('ERR Please specify at least one argument for this redis lib call');
  const command = commands.named(args[0]!);
  if (!command) return new RespError('ERR Invalid command passed to redis.acl_check_cmd()');
  return !isReadOnly || rightOf(command, args) !== 'write';
}
