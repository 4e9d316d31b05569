/** Feature levels: which version can read a command of the log. */

import { type Command, CommandType, type EntryWrite } from './command.js';
import { databaseOf, isLibrariesKey } from './database.js';
import { ItemsOperationType } from './items-update.js';
import { type Update, UpdateType } from './update.js';

/** Feature level for commands with another database than 0. An earlier version would mix the databases. */
export const databasesLevel = 5;
/** Feature level for `RenewCommand`. */
export const renewalLevel = 6;
/** Feature level for collections, moved entries, named changes and functions. */
export const collectionsLevel = 7;
/**
 * Feature level for `TransactionCommand.atomic`, `SwapCommand.checksKeys`, `ConfigureCommand.only`, `UpdateCommand.newTtlMs` and expiring
 * fields. It is that of version 0.3.0.
 */
export const atomicLevel = 8;
/** @deprecated All supported peers have it. Feature level of nodes that answer a `timeRequest` of another node. */
export const timeProbeLevel = 9;
/** Feature level for `SealCommand`. */
const sealLevel = 9;
/** @deprecated All supported peers have it. Feature level of nodes that take part in the leader's stream of pub/sub messages. It is that of version 0.6.0. */
export const messageStreamLevel = 10;
/** Feature level from which the store evicts by version 2 of its policies. It is that of version 0.8.0. */
export const evictionLevel = 11;
/** Feature level for `TouchCommand.missedBytes`. It is that of version 0.9.0. */
export const missesLevel = 12;
/** Feature level from which the store evicts by version 3 of its policies. Version 0.10.0 has this level. */
export const adaptiveEvictionLevel = 13;
/** Feature level from which the store evicts by version 4 of its policies. Version 0.11.0 has this level. */
export const recencyEvictionLevel = 14;
/** Feature level for a `SetManyCommand` within a transaction. Version 0.11.0 has this level. */
const nestedSetManyLevel = 14;
/** The highest feature level that this version knows. */
export const latestLevel: number = 14;

/** The feature level for a key that a command writes. `first` is that of a key of database 0. */
function levelOfKey(key: Uint8Array, first: number): number {
  if (databaseOf(key) === 0) return first;
  return isLibrariesKey(key) ? collectionsLevel : databasesLevel;
}

export function timesFields(update: Update): boolean {
  if (update.type !== UpdateType.items) return false;
  return update.operation.type === ItemsOperationType.expire || update.operation.type === ItemsOperationType.putTimed;
}

function levelOfEntries(entries: readonly EntryWrite[]): number {
  return entries.reduce((level, { key }) => Math.max(level, levelOfKey(key, 1)), 1);
}

/** The feature level that every member must have before this command can be in the log. */
export function levelOf(command: Command): number {
  switch (command.type) {
    case CommandType.set:
    case CommandType.delete:
      return levelOfKey(command.key, 1);
    case CommandType.update: {
      if (command.newTtlMs !== undefined || timesFields(command.update)) return atomicLevel;
      const { type } = command.update;
      if (type === UpdateType.items || type === UpdateType.move || 'event' in command.update) return collectionsLevel;
      return levelOfKey(command.key, 2);
    }
    case CommandType.setMany:
      return levelOfEntries(command.sets);
    case CommandType.load:
      return levelOfEntries(command.entries);
    case CommandType.transaction:
      if (command.writes.some(({ type }) => type === CommandType.setMany)) return nestedSetManyLevel;
      return command.atomic ? atomicLevel : command.writes.reduce((level, write) => Math.max(level, levelOf(write)), 2);
    case CommandType.flush:
      return databasesLevel;
    case CommandType.swap:
      return command.checksKeys ? atomicLevel : databasesLevel;
    case CommandType.configure:
      return command.only || command.eviction === 'volatile' ? atomicLevel : 1;
    case CommandType.touch:
      return command.missedBytes === undefined ? 1 : missesLevel;
    case CommandType.renew:
      return renewalLevel;
    case CommandType.raise:
      return Math.max(command.level, collectionsLevel);
    case CommandType.seal:
      return sealLevel;
    case CommandType.prepare:
      return collectionsLevel;
    default:
      return 1;
  }
}
