import { assert } from '#base';
import {
  atTime,
  CommandType,
  CompactDelete,
  commandBytes,
  databaseOf,
  ExpireOnly,
  isLibrariesKey,
  manyWrites,
  noTtl,
  type TransactionWrite,
  type Update,
  UpdateType,
  type ValueEvent,
} from '#protocol/commands';
import { eventOf } from '../apply.ts';
import type { Stored } from '../found.ts';
import type { EntryContent } from '../keyspace.ts';
import type { ValueUpdate } from '../updates.ts';
import { mergeListUpdates } from './merged-list-ends.ts';
import { MergedPuts } from './merged-puts.ts';

/** After this many partial changes to a value, the whole value is logged instead. */
const maxPartialChanges = 16;
/** Applying a partial change costs about as much as writing this many bytes of a value. */
const partialChangeCostBytes = 1_024;
/** Maximum total size of superseded writes that are kept for keyspace notifications, in bytes. */
const maxSupersededBytes = 65_536;

/** One key's pending writes. A later write that replaces the whole key supersedes them. */
interface KeyWrites {
  /** Indexes into the list of all pending writes. */
  positions: number[];
  /** Whether the writes replace or delete the whole value, rather than only modifying it. */
  isWhole: boolean;
  /** The last write, if later puts can be merged into it. */
  puts: MergedPuts | undefined;
}

/**
 * The ordered writes of a transaction that is not in the log yet. A write that replaces a whole key supersedes all
 * earlier writes to that key. In all methods, `name` is the key as a Latin-1 string.
 */
export class PendingWrites {
  /** Superseded writes become undefined, so that the other positions stay valid. */
  readonly #writes: (TransactionWrite | undefined)[] = [];
  readonly #byKey = new Map<string, KeyWrites>();
  readonly #reportsEachWrite: boolean;
  /** The remaining part of the `maxSupersededBytes` budget. */
  #supersededBudget: number;

  /** Set `reportsEachWrite` to keep writes separate, so that each produces a keyspace notification. */
  constructor(reportsEachWrite = false) {
    this.#reportsEachWrite = reportsEachWrite;
    this.#supersededBudget = reportsEachWrite ? maxSupersededBytes : 0;
  }

  get all(): readonly TransactionWrite[] {
    return this.#writes.filter((write) => write !== undefined);
  }

  delete(name: string, key: Uint8Array): void {
    // In a large transaction, save memory by using a compact delete for a key without earlier writes. It is not tracked
    // in `#byKey`, so a later write follows it instead of superseding it.
    if (this.#writes.length >= manyWrites && !this.#byKey.has(name)) this.#writes.push(new CompactDelete(name));
    else this.#add(this.#supersede(name), { type: CommandType.delete, key });
  }

  /** Adds a write of a whole value. `event` names the command that computed it, unless that was SET. */
  set(name: string, key: Uint8Array, { value, flags, expiresAtMs }: EntryContent, event?: ValueEvent): void {
    if (event) {
      const update = { type: UpdateType.replace, value, flags, expiry: atTime(expiresAtMs), event };
      return this.#add(this.#supersede(name), { type: CommandType.update, key, update });
    }
    const keyWrites = this.#supersede(name);
    // A TTL would count from the log entry's timestamp, so set the absolute expiry time in a second write.
    this.#add(keyWrites, { type: CommandType.set, key, value, ttlMs: noTtl, flags });
    if (expiresAtMs !== 0) this.#add(keyWrites, { type: CommandType.update, key, update: expireUpdate(expiresAtMs) });
  }

  /** Adds an expiry change. `result` is the entry with its new expiry time. */
  expire(name: string, key: Uint8Array, result: Stored): void {
    if (result.collection) this.update(name, key, expireUpdate(result.expiresAtMs));
    else this.patchValue(name, key, expireUpdate(result.expiresAtMs), result);
  }

  /** Adds a partial change, or writes the whole new value (`result`) if that is cheaper. */
  patchValue(name: string, key: Uint8Array, update: ValueUpdate, result: EntryContent): void {
    const { positions, isWhole } = this.#getOrCreateWrites(name);
    // Replace a large value only once its partial changes cost about as much as rewriting it.
    const isCheaperToReplace = result.large
      ? positions.length >= Math.max(maxPartialChanges, result.large.length / partialChangeCostBytes)
      : (isWhole && !this.#reportsEachWrite) || positions.length >= maxPartialChanges;
    if (isCheaperToReplace) this.set(name, key, result, eventOf(update));
    else this.update(name, key, update);
  }

  /** Adds an update, merging it with the key's previous write if possible. */
  update(name: string, key: Uint8Array, update: Update): void {
    const keyWrites = this.#getOrCreateWrites(name);
    if (keyWrites.puts?.tryMerge(update)) return;
    if (!this.#reportsEachWrite && this.#tryMergeWithLast(keyWrites, update)) return;
    keyWrites.puts = this.#reportsEachWrite ? undefined : MergedPuts.of(update);
    this.#add(keyWrites, { type: CommandType.update, key, update: keyWrites.puts?.update ?? update });
  }

  /** Adds an update that does not depend on the key's previous content. */
  overwrite(name: string, key: Uint8Array, update: Update): void {
    this.#add(this.#supersede(name), { type: CommandType.update, key, update });
  }

  /** Adds a multi-key update. It depends on earlier writes to those keys, so they must no longer be replaced. */
  updateSeveral(names: readonly string[], key: Uint8Array, update: Update): void {
    this.#writes.push({ type: CommandType.update, key, update });
    for (const name of names) this.#byKey.delete(name);
  }

  /** Deletes all keys of a database, or of all databases. */
  clear(database: number | undefined): void {
    for (const name of this.#byKey.keys()) {
      const key = Buffer.from(name, 'latin1');
      // The hidden entry for function libraries survives a clear.
      const isCleared = database === undefined ? !isLibrariesKey(key) : databaseOf(key) === database;
      if (isCleared) this.#supersede(name);
    }
    this.#writes.push(database === undefined ? { type: CommandType.clear } : { type: CommandType.flush, database });
  }

  /** Tries to merge a list update into the key's last write. Returns whether it succeeded. */
  #tryMergeWithLast({ positions }: KeyWrites, next: Update): boolean {
    const position = positions.at(-1);
    const last = position === undefined ? undefined : this.#writes[position];
    if (last?.type !== CommandType.update) return false;
    const update = mergeListUpdates(last.update, next);
    if (update) this.#writes[position!] = { type: CommandType.update, key: last.key, update };
    return update !== undefined;
  }

  #add(keyWrites: KeyWrites, write: TransactionWrite): void {
    const position = this.#writes.push(write) - 1;
    // Pushing to an empty array allocates 17 slots, but most keys have only one write.
    if (keyWrites.positions.length === 0) keyWrites.positions = [position];
    else keyWrites.positions.push(position);
  }

  /**
   * Drops a key's pending writes, because the next write replaces the whole key. While `#supersededBudget` lasts, they
   * stay in the transaction, so that they still produce keyspace notifications.
   */
  #supersede(name: string): KeyWrites {
    const keyWrites = this.#getOrCreateWrites(name);
    for (const position of keyWrites.positions) {
      assert(this.#writes[position] !== undefined, 'a key refers to a write that was already replaced');
      // Without a budget, the write is always dropped, so skip measuring it.
      const bytes = this.#supersededBudget === 0 ? 0 : commandBytes(this.#writes[position]!);
      if (bytes < this.#supersededBudget) this.#supersededBudget -= bytes;
      else this.#writes[position] = undefined;
    }
    keyWrites.positions = [];
    keyWrites.isWhole = true;
    keyWrites.puts = undefined;
    return keyWrites;
  }

  #getOrCreateWrites(name: string): KeyWrites {
    let keyWrites = this.#byKey.get(name);
    if (!keyWrites) {
      keyWrites = { positions: [], isWhole: false, puts: undefined };
      this.#byKey.set(name, keyWrites);
    }
    return keyWrites;
  }
}

function expireUpdate(expiresAtMs: number): ValueUpdate {
  return { type: UpdateType.expire, expiry: atTime(expiresAtMs), only: ExpireOnly.always };
}
