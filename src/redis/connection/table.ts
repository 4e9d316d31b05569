import { aclCommand } from '../admin/acl.ts';
import { backupCommands } from '../admin/backup-commands.ts';
import { clusterCommands } from '../admin/cluster-commands.ts';
import { defineCommandInfo } from '../admin/command-info.ts';
import { connectionCommands } from '../admin/connection-commands.ts';
import { pubsubCommands } from '../admin/pubsub.ts';
import { sentinelCommands } from '../admin/sentinel-commands.ts';
import { serverCommands } from '../admin/server-commands.ts';
import type { RespCommand } from '../command/command.ts';
import { define } from '../command/define.ts';
import { dumpCommands } from '../rdb/commands.ts';
import { syncCommands } from '../rdb/sync/commands.ts';
import { scriptCommands } from '../scripts/commands.ts';
import { functionCommands } from '../scripts/function-commands.ts';
import { CommandTable } from '../syntax/command-table.ts';
import { bitmapCommands } from '../types/bitmaps.ts';
import { blockingCommands } from '../types/blocking-commands.ts';
import { conditionalCommands } from '../types/conditional-writes.ts';
import { databaseCommands } from '../types/databases.ts';
import { geoCommands } from '../types/geo.ts';
import { hashFieldCommands } from '../types/hash-fields.ts';
import { hashCommands } from '../types/hashes.ts';
import { hyperLogLogCommands } from '../types/hyperloglog-commands.ts';
import { keyCommands } from '../types/keys.ts';
import { listCommands } from '../types/lists.ts';
import { setCommands } from '../types/sets.ts';
import { sortedSetCommands } from '../types/sorted-sets.ts';
import { streamClaimCommands } from '../types/stream-claims.ts';
import { streamDeleteCommands } from '../types/stream-deletes.ts';
import { streamGroupCommands } from '../types/stream-groups.ts';
import { streamInfoCommands } from '../types/stream-info.ts';
import { streamReadCommands } from '../types/stream-reads.ts';
import { streamCommands } from '../types/streams.ts';
import { stringCommands } from '../types/strings.ts';
import { transactionCommands } from './transactions.ts';

/** The definition of every command. No name may occur twice. */
export const definitions: readonly RespCommand[] = [
  ...stringCommands,
  ...conditionalCommands,
  ...bitmapCommands,
  ...hyperLogLogCommands,
  ...hashCommands,
  ...hashFieldCommands,
  ...setCommands,
  ...sortedSetCommands,
  ...geoCommands,
  ...listCommands,
  ...blockingCommands,
  ...streamCommands,
  ...streamDeleteCommands,
  ...streamGroupCommands,
  ...streamClaimCommands,
  ...streamReadCommands,
  ...streamInfoCommands,
  ...keyCommands,
  ...databaseCommands,
  ...dumpCommands,
  ...transactionCommands,
  ...connectionCommands,
  ...serverCommands,
  ...backupCommands,
  ...syncCommands,
  ...clusterCommands,
  ...sentinelCommands,
  ...pubsubCommands,
  ...scriptCommands(() => commands),
  ...functionCommands(() => commands),
  ...define('server', [defineCommandInfo(() => commands), aclCommand(() => commands)]),
];

/** All commands, keyed by lowercase name. An engine may support additional subcommands. */
export const commands: CommandTable<RespCommand> = new CommandTable(definitions);
