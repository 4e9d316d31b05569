import { assert } from '@dcache/base';
import {
  atomicOf,
  CommandType,
  type Condition,
  ConditionType,
  type ConfigureCommand,
  collectionsLevel,
  type DeleteCommand,
  databaseAt,
  type EntryWrite,
  type FlushCommand,
  isLibrariesKey,
  type LoadCommand,
  latestLevel,
  levelOf,
  librariesKey,
  maxLimits,
  type PrepareCommand,
  type RenewCommand,
  type Reply,
  ReplyType,
  type SetCommand,
  type SetManyCommand,
  type SwapCommand,
  type TransactionCommand,
  type TransactionWrite,
  type UpdateCommand,
  UpdateType,
} from '@dcache/protocol/commands';
import {
  ENTRY_OVERHEAD_BYTES,
  type EvictionPolicy,
  hasExpired,
  isEvictionPolicy,
  type SetResult,
  Store,
  type StoreOptions,
} from '@dcache/store';
import type { Change, ChangeKind, ChangeListener } from './changes.js';
import { moveEntry, updateItems } from './collection-content.js';
import type { WarningListener } from './damage.js';
import { clearDatabase, keyCountOf, swapDatabases } from './database-content.js';
import { isFilledByLibraries, keepLibraries } from './kept-libraries.js';
import { nameOf } from './key-name.js';
import { okWith } from './ok-with.js';
import { Preparations } from './preparations.js';
import { isRefused, refused } from './refused.js';
import { applyUpdate, isOverwrite, type Written } from './updates.js';
import { applyWhole } from './whole-transaction.js';

/**
 * Maximum number of entries that one log entry expires, or evicts after a limit was lowered. This takes a few
 * milliseconds. Reads do not see the remaining expired entries, and later log entries remove them. This number is part
 * of the format: with another one, the states of nodes would differ.
 */
export const workBudget = 2_000;

/** The commands that change several entries. `clear` replaces the whole store at once. */
const changesMany: ReadonlySet<CommandType> = new Set([
  CommandType.setMany,
  CommandType.load,
  CommandType.transaction,
  CommandType.flush,
  CommandType.swap,
]);

/** Whether an update can change two entries. */
function movesSomething({ update: { type } }: UpdateCommand): boolean {
  return type === UpdateType.items || type === UpdateType.move;
}

const ok = (revision: number): Reply => ({ type: ReplyType.ok, revision });
const notFound: Reply = { type: ReplyType.notFound, revision: 0 };

/**
 * How far the revision increases when the state is removed. A node that was cut off lacks fewer writes than this: at a
 * million a second, they would take 19 hours. There is room for 130,000 such steps.
 */
export const renewedBy: number = 2 ** 36;

/** The commands that change entries. */
export type ContentCommand =
  | SetCommand
  | DeleteCommand
  | SetManyCommand
  | LoadCommand
  | ConfigureCommand
  | UpdateCommand
  | TransactionCommand
  | FlushCommand
  | SwapCommand
  | RenewCommand
  | PrepareCommand
  | { readonly type: typeof CommandType.clear };

/**
 * The entries, and the effect of each command on them: a pure function of the commands and their stamps.
 * `CacheStateMachine` decides which commands are applied, and saves this content in snapshots.
 */
export class CacheContent {
  store: Store;
  eviction: EvictionPolicy;
  /** Invariant: every applied write increases it by one, so no two writes have the same revision. */
  revision = 0;
  /** The highest `levelOf` of all applied commands. All members support it. */
  level = 1;
  /** Log time: the highest stamp applied. */
  stampMs = 0;
  readonly preparations: Preparations = new Preparations();
  readonly #options: StoreOptions;
  #onChange: ChangeListener | undefined;
  /**
   * Called with the content of each receipt: see `Atomic`. Undefined if some of the writes were refused, so that the
   * results in the receipt are wrong.
   */
  onReceipt: ((content: Uint8Array | undefined) => void) | undefined;
  onWarning: WarningListener = () => {};
  /** The log index of the entry that is being applied, and the number of changes that it has made. */
  #index = 0;
  #place = 0;
  /** The libraries of functions, if the store has just evicted them. */
  #evictedLibraries: Uint8Array | undefined;
  /** `isFilledByLibraries` at the start of the log entry. It saves each write a search. */
  #wasFilled = false;

  constructor(options: StoreOptions) {
    this.#options = { ...options, groupOf: databaseAt };
    this.eviction = options.eviction ?? 'sieve';
    this.store = new Store(this.#options);
    this.#listen();
  }

  set onChange(listener: ChangeListener | undefined) {
    this.#onChange = listener;
  }

  /**
   * Starts to apply a log entry: log time passes, and expired entries are removed. Returns whether log time has
   * advanced.
   */
  begin(index: number, stampMs: number): boolean {
    this.#index = index;
    this.#place = 0;
    const isLater = stampMs > this.stampMs;
    if (isLater) this.stampMs = stampMs;
    this.#wasFilled = isFilledByLibraries(this.store);
    const hasOnlyLibraries = this.#wasFilled && keyCountOf(this.store) === 0;
    // Also needed for an equal stamp, because the work budget may have left expired entries.
    this.store.advance(this.stampMs, hasOnlyLibraries ? 0 : workBudget);
    this.#keepLibraries();
    return isLater;
  }

  /** Other threads that read the store see all changes of a command at once. */
  apply(command: ContentCommand): Reply {
    const { sharing } = this.#options;
    const isMany = changesMany.has(command.type) || (command.type === CommandType.update && movesSomething(command));
    const reply = sharing && isMany ? sharing.together(() => this.#apply(command)) : this.#apply(command);
    this.#keepLibraries();
    return reply;
  }

  #apply(command: ContentCommand): Reply {
    if (this.level < latestLevel) this.level = Math.max(this.level, levelOf(command));
    switch (command.type) {
      case CommandType.set:
        return this.#set(command);
      case CommandType.delete:
        return this.#delete(command);
      case CommandType.configure:
        return this.#configure(command);
      case CommandType.setMany:
        return this.#setMany(command);
      case CommandType.load:
        return this.#load(command);
      case CommandType.clear:
        return clearDatabase(this);
      case CommandType.update:
        return this.#update(command);
      case CommandType.transaction:
        return this.#transact(command);
      case CommandType.flush:
        return clearDatabase(this, command.database);
      case CommandType.swap:
        return swapDatabases(this, command);
      case CommandType.renew:
        this.store.clear();
        this.revision += renewedBy - (this.revision % renewedBy);
        this.tell('replaced', noKey, this.revision);
        return ok(this.revision);
      case CommandType.prepare:
        this.preparations.begin(this.store, command.key, command.update);
        return ok(this.revision);
    }
  }

  /** Writes the libraries again after their eviction, because clients do not expect to lose functions. */
  #keepLibraries(): void {
    const value = this.#evictedLibraries;
    if (!value) return;
    this.#evictedLibraries = undefined;
    // A write of the libraries can have evicted the old ones.
    if (!this.store.has(librariesKey)) keepLibraries(this.store, value, ++this.revision);
  }

  #isFilled(): boolean {
    return this.#wasFilled && isFilledByLibraries(this.store);
  }

  #update(command: UpdateCommand): Reply {
    const { key, update, condition } = command;
    const failed = this.#failedCondition(key, condition);
    if (failed) return failed;
    if (update.type === UpdateType.items) return updateItems(this, key, update);
    if (update.type === UpdateType.move) return moveEntry(this, key, update);
    const outcome = applyUpdate(isOverwrite(update) ? undefined : this.store.get(key), update, this.stampMs);
    if ('refusal' in outcome) return outcome.refusal;
    if ('write' in outcome) {
      const result = this.#putWithRoom(key, outcome.write);
      if (result !== 'stored') return refused(result);
      const { expiresAtMs } = outcome.write;
      const event = 'event' in update ? update.event : undefined;
      const isTimed = !event && 'expiry' in update && update.expiry.ms !== 0 && expiresAtMs !== 0;
      this.tell('set', key, ++this.revision, { by: event ?? updateNames[update.type], isTimed });
      // The store has not kept it.
      if (hasExpired(expiresAtMs, this.stampMs)) this.tell('expired', key, this.revision);
      return okWith(this.revision, outcome.said);
    }
    const { expiresAtMs } = outcome;
    this.store.expire(key, { revision: ++this.revision, expiresAtMs });
    const isOver = hasExpired(expiresAtMs, this.stampMs);
    this.tell(isOver ? 'delete' : 'expire', key, this.revision, {
      by: expiresAtMs === 0 ? 'persist' : undefined,
    });
    return okWith(this.revision, { count: 1 });
  }

  #transact(command: TransactionCommand): Reply {
    const { checks, writes } = command;
    for (let i = 0; i < checks.length; i++) {
      const failed = this.#failedCondition(checks[i]!.key, checks[i]!.condition);
      if (failed) return { ...failed, count: i };
    }
    const apply = (write: TransactionWrite): Reply => {
      this.#keepLibraries();
      return this.#apply(write);
    };
    // Earlier versions apply each write that fits, and nodes of one cluster must agree.
    const atomic = atomicOf(command);
    const isWhole = atomic && this.eviction === 'none' && this.level >= collectionsLevel;
    const results = isWhole ? applyWhole(this, writes, atomic, apply) : writes.map(apply);
    // Nothing was done.
    if (isWhole && results.length > 0 && results.every(isRefused))
      return { type: ReplyType.ok, revision: this.revision, results };
    if (atomic && atomic.receipts.length > 0) {
      const isValid = !results.some(isRefused);
      for (const content of atomic.receipts) this.onReceipt?.(isValid ? content : undefined);
    }
    return { type: ReplyType.ok, revision: this.revision, results };
  }

  #set(command: SetCommand): Reply {
    const failed = this.#failedCondition(command.key, command.condition);
    if (failed) return failed;
    const result = this.#putWithRoom(command.key, this.#written(command));
    if (result !== 'stored') return refused(result);
    this.tell('set', command.key, ++this.revision, command.ttlMs === 0 ? undefined : timed);
    return ok(this.revision);
  }

  /**
   * Writes an entry. Without eviction, expired entries are removed before the cache counts as full, because readers no
   * longer see them.
   */
  #putWithRoom(key: Uint8Array, written: Written): SetResult {
    for (;;) {
      const result = this.#put(key, written);
      if (result !== 'full' || !this.#expireMore()) return result;
    }
  }

  /** Evicts entries until `growth` more bytes fit. As `#putWithRoom`, removes expired entries first. */
  makeRoom(growth: number): SetResult {
    if (growth > 0 && this.#isFilled()) return 'full';
    for (;;) {
      const result = this.store.makeRoom(growth);
      if (result !== 'full' || !this.#expireMore()) return result;
    }
  }

  /** Removes some expired entries. Returns false if there are none. */
  #expireMore(): boolean {
    const dueMs = this.store.nextExpiryMs();
    if (dueMs === undefined || dueMs > this.stampMs) return false;
    this.store.advance(this.stampMs, workBudget);
    return true;
  }

  #put(key: Uint8Array, { value, expiresAtMs, flags }: Written): SetResult {
    if (this.#isFilled() && !isLibrariesKey(key)) return 'full';
    return this.store.set(key, value, { revision: this.revision + 1, expiresAtMs, flags });
  }

  #written({ value, ttlMs, flags }: EntryWrite): Written {
    const expiresAtMs = ttlMs === 0 ? 0 : Math.min(this.stampMs + ttlMs, Number.MAX_SAFE_INTEGER);
    return { value, flags, expiresAtMs };
  }

  /** Writes all entries or none. It writes nothing before it has checked all conditions and the total size. */
  #setMany(command: SetManyCommand): Reply {
    const { sets } = command;
    const { liveBytes, maxBytes } = this.store.stats();
    let newBytes = 0;
    let oldBytes = 0;
    const counted = this.eviction === 'none' ? new Set<string>() : undefined;
    for (let i = 0; i < sets.length; i++) {
      const { key, value, condition } = sets[i]!;
      const failed = this.#failedCondition(key, condition);
      if (failed) return { ...failed, count: i };
      newBytes += key.length + value.length + ENTRY_OVERHEAD_BYTES;
      // If they did not fit together, the last one would evict the first.
      if (newBytes > maxBytes || key.length > maxLimits.maxKeyBytes)
        return { type: ReplyType.tooLarge, revision: 0, count: i };
      if (!counted) continue;
      const name = nameOf(key);
      if (!counted.has(name)) oldBytes += this.store.sizeOf(key);
      counted.add(name);
    }
    if (this.#isFilled()) return { type: ReplyType.full, revision: 0, count: 0 };
    if (this.eviction === 'none') {
      if (liveBytes - oldBytes + newBytes > maxBytes && this.#expireMore()) return this.#setMany(command);
      if (liveBytes - oldBytes + newBytes > maxBytes) return { type: ReplyType.full, revision: 0, count: 0 };
      // The old entries are deleted first, because one value may grow by the memory that another one frees.
      for (const { key } of sets) this.store.delete(key);
    }
    for (const set of sets) {
      const result = this.#put(set.key, this.#written(set));
      if (result !== 'stored') assert(false, `a set that was seen to fit was ${result}`);
      this.tell('set', set.key, ++this.revision, set.ttlMs === 0 ? undefined : timed);
    }
    return ok(this.revision);
  }

  /** Writes only missing keys, so that it does not overwrite newer writes of clients. */
  #load(command: LoadCommand): Reply {
    let count = 0;
    for (const entry of command.entries) {
      if (this.store.has(entry.key) || this.#putWithRoom(entry.key, this.#written(entry)) !== 'stored') continue;
      this.tell('set', entry.key, ++this.revision);
      count++;
    }
    return { ...ok(this.revision), count };
  }

  /** The eviction policy cannot change while there are entries, because their order is part of the replicated state. */
  #configure(command: ConfigureCommand): Reply {
    if (command.eviction !== this.eviction) {
      if (keyCountOf(this.store) > 0 || !isEvictionPolicy(command.eviction))
        return { type: ReplyType.preconditionFailed, revision: this.revision };
      this.eviction = command.eviction;
      this.#evictedLibraries = this.store.get(librariesKey)?.value;
      this.store = new Store({ ...this.#options, eviction: command.eviction });
      this.store.advance(this.stampMs);
      this.#listen();
    }
    this.store.setMaxBytes(command.maxBytes, workBudget);
    return ok(++this.revision);
  }

  #delete(command: DeleteCommand): Reply {
    const failed = this.#failedCondition(command.key, command.condition);
    if (failed) return failed;
    if (!this.store.delete(command.key)) return notFound;
    this.tell('delete', command.key, ++this.revision);
    return ok(this.revision);
  }

  #failedCondition(key: Uint8Array, condition: Condition | undefined): Reply | undefined {
    if (!condition) return undefined;
    const revision = this.store.peekMeta(key)?.revision ?? 0;
    const holds =
      condition.type === ConditionType.absent
        ? revision === 0
        : condition.type === ConditionType.present
          ? revision !== 0
          : revision === condition.revision;
    return holds ? undefined : { type: ReplyType.preconditionFailed, revision };
  }

  /** The log index of the last applied entry, or of the snapshot, for changes: see `indexBase`. */
  get index(): number {
    return this.indexBase + this.#index;
  }

  /**
   * What is added to the log index of changes. It increases with each `renew`, so that all positions of watches from
   * before are lower, also those from nodes that had more of the log than this one.
   */
  get indexBase(): number {
    return this.revision - (this.revision % renewedBy);
  }

  /** A snapshot at log index `index` has replaced all entries. */
  replaced(index: number): void {
    this.#index = index;
    this.#place = 0;
    this.tell('replaced', noKey, this.revision);
  }

  /** Reports a change to the listener. */
  tell(kind: ChangeKind, key: Uint8Array, revision: number, more?: Pick<Change, 'by' | 'isTimed' | 'database'>): void {
    if (isLibrariesKey(key)) return;
    const place = this.#place++;
    const { by, isTimed, database } = more ?? untold;
    this.#onChange?.({ index: this.index, place, kind, key, revision, by, isTimed, database });
  }

  #listen(): void {
    this.store.onGone = (why, key, revision) => {
      if (why === 'evicted' && isLibrariesKey(key)) this.#evictedLibraries = this.store.get(librariesKey)?.value;
      else this.tell(why, key, revision);
    };
  }
}

const noKey: Uint8Array = new Uint8Array();
const timed = { isTimed: true } as const;
const untold: Pick<Change, 'by' | 'isTimed' | 'database'> = {};

const updateNames: Partial<Record<UpdateType, Change['by']>> = {
  [UpdateType.add]: 'incrby',
  [UpdateType.append]: 'append',
  [UpdateType.setRange]: 'setrange',
};
