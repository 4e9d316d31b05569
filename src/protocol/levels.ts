/**
 * Feature levels keep a command out of the log until every member is running a version that can read it. The state
 * machine also stores the highest level that it has applied, and its behavior depends on that level. Old logs are
 * applied again, so never remove or renumber a level.
 */

import { type Command, CommandType, type EntryWrite } from './command.ts';
import { databaseOf, isLibrariesKey } from './database.ts';
import { ItemsOperationType } from './items-update.ts';
import { type Update, UpdateType } from './update.ts';

/** The feature level that every version has. */
const initialLevel = 1;
/** Feature level for `UpdateCommand` and `TransactionCommand`. */
const updatesLevel = 2;
/** Feature level for databases other than 0. Earlier versions would mix the databases up. */
export const databasesLevel = 5;
/** Feature level for `RenewCommand`. */
export const renewalLevel = 6;
/** Feature level for collections, moved entries, updates with an event name and functions. */
export const collectionsLevel = 7;
/**
 * Feature level of version 0.3.0. It adds `TransactionCommand.atomic`, `SwapCommand.checksKeys`,
 * `ConfigureCommand.only`, `UpdateCommand.newTtlMs` and hash field expiry.
 */
export const atomicLevel = 8;
/** Feature level for `SealCommand`. */
const sealLevel = 9;
/** Feature level for version 2 of the eviction policies (release 0.8.0). */
export const evictionLevel = 11;
/** Feature level for `TouchCommand.missedBytes` (release 0.9.0). */
export const missesLevel = 12;
/** Feature level for version 3 of the eviction policies (release 0.10.0). */
export const adaptiveEvictionLevel = 13;
/** Feature level for version 4 of the eviction policies (release 0.11.0). */
export const recencyEvictionLevel = 14;
/** Feature level for a `SetManyCommand` within a transaction. Version 0.11.0 has this level. */
const nestedSetManyLevel = 14;
/** Feature level for `SalvageCommand` (release 0.14.0). */
const salvageLevel = 15;
/** From this feature level on, `SalvageCommand` also keeps the idempotency keys (release 0.15.0). */
export const idempotentSalvageLevel = 16;
/** The highest feature level that this version knows. */
export const latestLevel: number = 16;

/** Returns the feature level needed to write a key. `baseLevel` is the level needed in database 0. */
function levelOfKey(key: Uint8Array, baseLevel: number): number {
  if (databaseOf(key) === 0) return baseLevel;
  return isLibrariesKey(key) ? collectionsLevel : databasesLevel;
}

/** Whether an update sets or removes the expiry of hash fields. */
export function setsFieldExpiry(update: Update): boolean {
  if (update.type !== UpdateType.items) return false;
  return update.operation.type === ItemsOperationType.expire || update.operation.type === ItemsOperationType.putTimed;
}

function levelOfEntries(entries: readonly EntryWrite[]): number {
  return entries.reduce((level, { key }) => Math.max(level, levelOfKey(key, initialLevel)), initialLevel);
}

/** The feature level that every member must have before this command can be in the log. */
export function levelOf(command: Command): number {
  switch (command.type) {
    case CommandType.set:
    case CommandType.delete:
      return levelOfKey(command.key, initialLevel);
    case CommandType.update: {
      if (command.newTtlMs !== undefined || setsFieldExpiry(command.update)) return atomicLevel;
      const { type } = command.update;
      if (type === UpdateType.items || type === UpdateType.move || 'event' in command.update) return collectionsLevel;
      return levelOfKey(command.key, updatesLevel);
    }
    case CommandType.setMany:
      return levelOfEntries(command.sets);
    case CommandType.load:
      return levelOfEntries(command.entries);
    case CommandType.transaction:
      if (command.writes.some(({ type }) => type === CommandType.setMany)) return nestedSetManyLevel;
      return command.atomic
        ? atomicLevel
        : command.writes.reduce((level, write) => Math.max(level, levelOf(write)), updatesLevel);
    case CommandType.flush:
      return databasesLevel;
    case CommandType.swap:
      return command.checksKeys ? atomicLevel : databasesLevel;
    case CommandType.configure:
      return command.only || command.eviction === 'volatile' ? atomicLevel : initialLevel;
    case CommandType.touch:
      return command.missedBytes === undefined ? initialLevel : missesLevel;
    case CommandType.renew:
      return renewalLevel;
    case CommandType.salvage:
      return salvageLevel;
    case CommandType.raise:
      // Members must support both the level being raised to and the `raise` command itself.
      return Math.max(command.level, collectionsLevel);
    case CommandType.seal:
      return sealLevel;
    case CommandType.prepare:
      return collectionsLevel;
    default:
      return initialLevel;
  }
}
