import {
  type Check,
  type Command,
  CommandType,
  databaseCount,
  databaseOf,
  ItemsOperationType,
  type ItemsUpdate,
  type Reply,
  ReplyType,
  RespError,
  readItems,
  type TransactionWrite,
  type UpdateCommand,
  UpdateType,
} from '#protocol/commands';
import type { ScanEntry } from '#store';
import { applyWrite, eventOf, type KeyWrite } from '../apply.ts';
import { usedKeysOf } from '../changed-keys.ts';
import { withAbsoluteExpiry } from '../collections/fields.ts';
import { type Find, foundOf } from '../found.ts';
import { nameOf } from '../key-name.ts';
import type { EntryContent, Keyspace } from '../keyspace.ts';
import { splitListMove } from './merged-list-ends.ts';
import {
  type KeyState,
  type NeedsCheck,
  OverlayEntries,
  type OverlayMeter,
  type OverlayStore,
} from './overlay-entries.ts';
import { PendingWrites } from './pending-writes.ts';

/** A page of keys. `next` is the position of the next page, or 0 after the last one. */
export interface ScannedPage {
  readonly entries: readonly Pick<ScanEntry, 'key' | 'flags'>[];
  readonly next: number;
}

/** The changes made since a call to `Overlay.begin`. */
export interface OverlayPart {
  /** The names of the keys that were written. May contain duplicates. */
  readonly names: string[];
  /** The positions in `names` of the updates without an event, such as acknowledgements. These unblock no client. */
  quietPositions?: Set<number>;
  /** Whether a database was cleared. */
  isCleared?: boolean;
}

export interface OverlayOptions {
  /** Keeps writes separate in the log, so that each produces a keyspace notification. */
  readonly reportsEachWrite?: boolean;
  readonly meter?: OverlayMeter | undefined;
  /** By default, every key needs a check, because other writes may be applied before the transaction. */
  readonly needsCheck?: NeedsCheck | undefined;
}

const okReply: Reply = { type: ReplyType.ok, revision: 0 };

/**
 * Runs a transaction or script speculatively, before it enters the log. Commands read from `find` and see earlier
 * commands' changes. Reads become the transaction's checks and changes become its writes, so it is either applied
 * atomically or retried. Writes use `applyWrite`, just as the log does.
 */
export class Overlay implements Keyspace {
  readonly entries: OverlayEntries;
  readonly stampMs: number;
  /** A placeholder. Real revisions are assigned when the log entry is applied. */
  revision = 0;
  /** The memory limit is enforced later, when the log entry is applied. */
  readonly limiter: undefined = undefined;
  readonly #pendingWrites: PendingWrites;
  #part: OverlayPart = { names: [] };

  /** `nowMs` is log time. */
  constructor(find: Find, nowMs: number, store: OverlayStore, options: OverlayOptions = {}) {
    const { reportsEachWrite = false, meter, needsCheck = () => true } = options;
    this.entries = new OverlayEntries(find, nowMs, store, meter, needsCheck);
    this.stampMs = nowMs;
    this.#pendingWrites = new PendingWrites(reportsEachWrite);
  }

  /** Returns a database's key count including pending changes. `storedCount` is its count in the store. */
  size(database: number, storedCount: number): number {
    const isCleared = this.entries.clearedDatabases.has(database);
    let size = isCleared ? 0 : storedCount;
    for (const { key, entry, existed } of this.entries.writtenStates())
      if (databaseOf(key) === database) size += Number(entry !== undefined) - Number(existed && !isCleared);
    return size;
  }

  /** Applies pending changes to a page of scanned keys. New keys are added to the first page. */
  scan({ entries, next }: ScannedPage, cursor: number, database: number): ScannedPage {
    const isCleared = this.entries.clearedDatabases.has(database);
    if (!this.isChanged) return { entries, next };
    const withChanges = ({ key, flags }: ScannedPage['entries'][number]): ScannedPage['entries'] => {
      const state = this.entries.writtenState(nameOf(key));
      if (!state) return [{ key, flags }];
      return state.entry ? [{ key, flags: state.entry.flags }] : [];
    };
    const existingKeys = isCleared ? [] : entries.flatMap(withChanges);
    const newKeys: { readonly key: Uint8Array; readonly flags: number }[] = [];
    if (cursor === 0) {
      for (const { key, entry, existed } of this.entries.writtenStates())
        if (entry && (isCleared || !existed) && databaseOf(key) === database) newKeys.push({ key, flags: entry.flags });
    }
    return { entries: [...newKeys, ...existingKeys], next };
  }

  /**
   * Starts recording the changes of the next task, because several clients' tasks can share one overlay. The returned
   * object is updated until the next call.
   */
  begin(): OverlayPart {
    this.#part = { names: [] };
    this.entries.changedNames = this.#part.names;
    return this.#part;
  }

  get isChanged(): boolean {
    return this.entries.changeCount > 0;
  }

  /** The conditions under which the writes are valid. */
  get checks(): readonly Check[] {
    return this.entries.checks;
  }

  get writes(): readonly TransactionWrite[] {
    return this.#pendingWrites.all;
  }

  /** Looks up a key, including pending changes. This counts as a read, so it may add a check. */
  readonly find: Find = (key) => {
    this.entries.shrink();
    const stored = this.entries.borrow(key);
    return stored && foundOf(stored);
  };

  /** Applies a command to the overlay. The reply matches the one that the log would give, except for its revision. */
  apply(command: Command): Reply {
    switch (command.type) {
      case CommandType.set:
      case CommandType.delete:
      case CommandType.update:
      case CommandType.setMany:
        return this.#write(command);
      case CommandType.transaction:
        return { type: ReplyType.ok, revision: 0, results: command.writes.map((write) => this.apply(write)) };
      case CommandType.clear:
        return this.#clear(undefined);
      case CommandType.flush:
        return this.#clear(command.database);
      case CommandType.swap:
        throw new RespError('ERR SWAPDB is not supported in transactions and scripts');
      default:
        throw new Error(`a command of type ${command.type} cannot be part of a transaction`);
    }
  }

  put(key: Uint8Array, content: EntryContent): 'stored' {
    this.entries.put(key, content);
    return 'stored';
  }

  takePrepared(): undefined {
    return undefined;
  }

  /** Does nothing, because changes are reported when the log entry is applied. */
  emitChange(): void {}

  /** Applies a write to the overlay, and records it for the log if it changed anything. */
  #write(command: KeyWrite): Reply {
    const { entries } = this;
    entries.shrink();
    const changeCountBefore = entries.changeCount;
    const wasMissing = command.type === CommandType.update && !entries.borrow(command.key);
    const reply = applyWrite(this, command);
    if (entries.changeCount === changeCountBefore) return reply;
    if (command.type === CommandType.update) this.#recordUpdate(command, reply, wasMissing);
    else if (command.type !== CommandType.setMany) this.#recordWhole(entries.accessKey(command.key));
    else for (const { key } of command.sets) this.#recordWhole(entries.accessKey(key));
    return reply;
  }

  /**
   * Records an equivalent write for the log, which is unconditional and independent of the log entry's timestamp.
   * `wasMissing` is true if the key did not exist before the update.
   */
  #recordUpdate(command: UpdateCommand, reply: Reply, wasMissing: boolean): void {
    const { update } = command;
    const state = this.entries.accessKey(command.key);
    const { name, key, entry } = state;
    const pendingWrites = this.#pendingWrites;
    if (update.type === UpdateType.move) pendingWrites.updateSeveral([name, nameOf(update.to)], key, update);
    else if (update.type === UpdateType.items) this.#recordItems(state, update, reply);
    else if (!entry || wasMissing || update.type === UpdateType.add || update.type === UpdateType.replace)
      this.#recordWhole(state, eventOf(update));
    else if (update.type === UpdateType.expire) pendingWrites.expire(name, key, entry);
    else pendingWrites.patchValue(name, key, update, entry);
  }

  /** Records a collection update. A move between lists is split in two, so that each half can be merged. */
  #recordItems({ name, key, entry }: KeyState, update: ItemsUpdate, reply: Reply): void {
    if (update.event === 'quiet') {
      this.#part.quietPositions ??= new Set();
      this.#part.quietPositions.add(this.#part.names.length - 1);
    }
    const pendingWrites = this.#pendingWrites;
    const keys = usedKeysOf({ key, update });
    const halves = reply.value && splitListMove(key, update, reply.value);
    if (halves) for (const [listKey, half] of halves) pendingWrites.update(nameOf(listKey), listKey, half);
    else if (keys.length > 1) pendingWrites.updateSeveral(keys.map(nameOf), key, update);
    else if (!update.replaces)
      pendingWrites.update(name, key, withAbsoluteExpiry(withChosenItems(update, reply), this.stampMs));
    else if (entry) pendingWrites.overwrite(name, key, update);
    else pendingWrites.delete(name, key);
  }

  /** Records a key's current value as a whole, or its deletion if it no longer exists. */
  #recordWhole({ name, key, entry }: KeyState, event?: ReturnType<typeof eventOf>): void {
    if (entry) this.#pendingWrites.set(name, key, entry, event);
    else this.#pendingWrites.delete(name, key);
  }

  /** Clears one database, or all of them if `database` is undefined. */
  #clear(database: number | undefined): Reply {
    this.#part.isCleared = true;
    for (let index = 0; index < databaseCount; index++)
      if (database === undefined || index === database) this.entries.clear(index);
    this.#pendingWrites.clear(database);
    return okReply;
  }
}

/** Converts a random removal to an explicit one, because the store may order members differently from our copy. */
function withChosenItems(update: ItemsUpdate, { value }: Reply): ItemsUpdate {
  const { operation, collection } = update;
  if (operation.type !== ItemsOperationType.cut || operation.range.by !== 'random' || !value) return update;
  const members = readItems(value, collection).map(({ member }) => member);
  return { ...update, operation: { type: ItemsOperationType.remove, members } };
}
