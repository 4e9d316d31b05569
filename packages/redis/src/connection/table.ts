import { aclCommand } from '../admin/acl.js';
import { backupCommands } from '../admin/backup-commands.js';
import { clusterCommands } from '../admin/cluster-commands.js';
import { defineCommandInfo } from '../admin/command-info.js';
import { connectionCommands } from '../admin/connection-commands.js';
import { pubsubCommands } from '../admin/pubsub.js';
import { sentinelCommands } from '../admin/sentinel-commands.js';
import { serverCommands } from '../admin/server-commands.js';
import type { RespCommand } from '../command/command.js';
import { define } from '../command/define.js';
import { dumpCommands } from '../rdb/commands.js';
import { syncCommands } from '../rdb/sync/commands.js';
import { scriptCommands } from '../scripts/commands.js';
import { functionCommands } from '../scripts/function-commands.js';
import { CommandTable } from '../syntax/command-table.js';
import { bitmapCommands } from '../types/bitmaps.js';
import { blockingCommands } from '../types/blocking-commands.js';
import { conditionalCommands } from '../types/conditional-writes.js';
import { databaseCommands } from '../types/databases.js';
import { geoCommands } from '../types/geo.js';
import { hashFieldCommands } from '../types/hash-fields.js';
import { hashCommands } from '../types/hashes.js';
import { hyperLogLogCommands } from '../types/hyperloglog-commands.js';
import { keyCommands } from '../types/keys.js';
import { listCommands } from '../types/lists.js';
import { setCommands } from '../types/sets.js';
import { sortedSetCommands } from '../types/sorted-sets.js';
import { streamClaimCommands } from '../types/stream-claims.js';
import { streamDeleteCommands } from '../types/stream-deletes.js';
import { streamGroupCommands } from '../types/stream-groups.js';
import { streamInfoCommands } from '../types/stream-info.js';
import { streamReadCommands } from '../types/stream-reads.js';
import { streamCommands } from '../types/streams.js';
import { stringCommands } from '../types/strings.js';
import { transactionCommands } from './transactions.js';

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
