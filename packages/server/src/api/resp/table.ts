import { aclCommand } from './acl.js';
import { bitmapCommands } from './bitmaps.js';
import { clusterCommands } from './cluster-commands.js';
import { commandCommand } from './command-info.js';
import { CommandTable } from './command-table.js';
import { connectionCommands } from './connection-commands.js';
import { databaseCommands } from './databases.js';
import { define } from './define.js';
import type { RespCommand } from './definition.js';
import { dumpCommands } from './dump/commands.js';
import { geoCommands } from './geo.js';
import { hashCommands } from './hashes.js';
import { hyperLogLogCommands } from './hyperloglog-commands.js';
import { keyCommands } from './keys.js';
import { listCommands } from './lists.js';
import { pubsubCommands } from './pubsub.js';
import { scriptCommands } from './script/commands.js';
import { functionCommands } from './script/function-commands.js';
import { sentinelCommands } from './sentinel-commands.js';
import { serverCommands } from './server-commands.js';
import { setCommands } from './sets.js';
import { sortedSetCommands } from './sorted-sets.js';
import { streamGroupCommands } from './stream-groups.js';
import { streamInfoCommands } from './stream-info.js';
import { streamReadCommands } from './stream-reads.js';
import { streamCommands } from './streams.js';
import { stringCommands } from './strings.js';
import { syncCommands } from './sync/commands.js';
import { transactionCommands } from './transactions.js';
import { waitingCommands } from './waiting-commands.js';

/** The definition of every command. No name may occur twice. */
export const definitions: readonly RespCommand[] = [
  ...stringCommands,
  ...bitmapCommands,
  ...hyperLogLogCommands,
  ...hashCommands,
  ...setCommands,
  ...sortedSetCommands,
  ...geoCommands,
  ...listCommands,
  ...waitingCommands,
  ...streamCommands,
  ...streamGroupCommands,
  ...streamReadCommands,
  ...streamInfoCommands,
  ...keyCommands,
  ...databaseCommands,
  ...dumpCommands,
  ...transactionCommands,
  ...connectionCommands,
  ...serverCommands,
  ...syncCommands,
  ...clusterCommands,
  ...sentinelCommands,
  ...pubsubCommands,
  ...scriptCommands(() => commands),
  ...functionCommands(() => commands),
  ...define('server', [commandCommand(() => commands), aclCommand(() => commands)]),
];

/** Every command, by its name in lower case. An engine can have more subcommands. */
export const commands: CommandTable<RespCommand> = new CommandTable(definitions);
