import {
  databaseOf,
  databasePrefixBytes,
  isKeyOf,
  keyIn,
  keyWithoutDatabase,
  librariesKey,
  maxLimits,
  type Reply,
  ReplyType,
  type SwapCommand,
} from '#protocol/commands';
import { canBeFull, type EvictionPolicy, type Store } from '#store';
import type { Change, ChangeKind } from './changes.ts';
import { damageMessage, type WarningListener } from './damage.ts';
import { restoreLibraries } from './kept-libraries.ts';

/** Maximum total entries in two swapped databases, because a swap blocks all nodes. Part of the log format. */
export const maxSwappedEntries = 100_000;

/** The parts of `CacheContent` needed to clear or swap databases. */
interface DatabaseHost {
  readonly store: Store;
  readonly eviction: EvictionPolicy;
  revision: number;
  readonly onWarning: WarningListener;
  emitChange(kind: ChangeKind, key: Uint8Array, revision: number, details?: Pick<Change, 'database'>): void;
}

const noKey = new Uint8Array();
const ok = ({ revision }: DatabaseHost): Reply => ({ type: ReplyType.ok, revision });

/** Returns the number of entries, excluding the hidden entry for function libraries. */
export function keyCountOf(store: Store): number {
  return store.stats().entries - Number(store.has(librariesKey));
}

/** Deletes the entries of one database or all databases. Keeps the function libraries. */
export function clearDatabase(host: DatabaseHost, database?: number): Reply {
  const { store } = host;
  const entryCount = database === undefined ? 0 : store.countOf(database).entries;
  // Clearing the whole store is much faster, and is equivalent if all other databases are empty.
  if (database === undefined || entryCount === keyCountOf(store)) {
    const libraries = store.get(librariesKey)?.value;
    store.clear();
    if (libraries) restoreLibraries(store, libraries, host.revision + 1);
  } else if (entryCount > 0) store.deleteGroup(database); // The store calls a database a group.
  host.emitChange('clear', noKey, ++host.revision, { database });
  return ok(host);
}

/**
 * Exchanges the entries of two databases. With `checksKeys`, fails and returns the offending key if a key would be
 * invalid in its new database. Only logs from earlier versions contain swaps without `checksKeys`.
 */
export function swapDatabases(host: DatabaseHost, { databases, checksKeys }: SwapCommand): Reply {
  const { store } = host;
  const [first, second] = databases;
  if (first === second) return ok(host);
  const firstCount = store.countOf(first).entries;
  const secondCount = store.countOf(second).entries;
  if (firstCount + secondCount > maxSwappedEntries) return { type: ReplyType.tooLarge, revision: 0 };
  if (canBeFull(host.eviction) && databases.includes(0)) {
    // Only keys in database 0 are unprefixed, so swapping with that database changes key sizes. The longer keys must
    // fit alongside `keptBytes`, the memory that eviction cannot free.
    const addedPrefixCount = first === 0 ? firstCount - secondCount : secondCount - firstCount;
    if (addedPrefixCount > 0 && store.keptBytes() + addedPrefixCount * databasePrefixBytes > store.stats().maxBytes)
      return { type: ReplyType.full, revision: 0 };
  }
  const invalidKey = databases.includes(0) ? store.findKey(databases, cannotBeSwapped) : undefined;
  if (invalidKey && checksKeys) return { type: ReplyType.preconditionFailed, revision: 0, value: invalidKey };
  store.exchange(databases, (storedKey) => {
    const database = databaseOf(storedKey) === first ? second : first;
    const key = keyWithoutDatabase(storedKey);
    // Without `checksKeys`, a key can end up in a third database. Later writes in old logs depend on this behavior.
    return isKeyOf(database, key) ? keyIn(database, key) : key;
  });
  // A key that ended up in a third database may collide with a key that was already there.
  if (invalidKey) store.deleteDuplicates((damage) => host.onWarning(damageMessage(damage)));
  // Report the lower database, so that a swap with database 0 reaches the watches, which cover only that database.
  host.emitChange('replaced', noKey, ++host.revision, { database: Math.min(first, second) });
  return ok(host);
}

/**
 * Whether moving a key into or out of database 0 would make it invalid: it would be too long with a database prefix, or
 * its own first bytes would be mistaken for such a prefix.
 */
function cannotBeSwapped(storedKey: Uint8Array): boolean {
  if (databaseOf(storedKey) === 0) return storedKey.length + databasePrefixBytes > maxLimits.maxKeyBytes;
  return !isKeyOf(0, keyWithoutDatabase(storedKey));
}
