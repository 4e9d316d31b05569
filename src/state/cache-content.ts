import {
  adaptiveEvictionLevel,
  atomicOf,
  CommandType,
  type ConfigureCommand,
  collectionsLevel,
  databaseAt,
  evictionLevel,
  type FlushCommand,
  type ItemsUpdate,
  isLibrariesKey,
  type LoadCommand,
  latestLevel,
  levelOf,
  librariesKey,
  type PrepareCommand,
  type RenewCommand,
  type Reply,
  ReplyType,
  recencyEvictionLevel,
  type SalvageCommand,
  type SwapCommand,
  type TransactionCommand,
  type TransactionWrite,
  type UpdateCommand,
  UpdateType,
  type WriteObserver,
} from '#protocol/commands';
import {
  canBeFull,
  type EvictionPolicy,
  type EvictionVersion,
  isEvictionPolicy,
  type SetResult,
  Store,
  type StoreOptions,
} from '#store';
import { applyWrite, checkCondition, type KeyWrite, toEntryContent } from './apply.ts';
import type { Change, ChangeKind, ChangeListener } from './changes.ts';
import type { Prepared } from './collections/items.ts';
import { Preparations } from './collections/preparations.ts';
import { lostCollectionMessage, type WarningListener } from './damage.ts';
import { clearDatabase, keyCountOf, swapDatabases } from './database-content.ts';
import { type Find, foundOf } from './found.ts';
import { isFilledByLibraries, librariesIn, restoreLibraries } from './kept-libraries.ts';
import type { EntryContent, Keyspace } from './keyspace.ts';
import { isRefused } from './refused.ts';
import { StoreLimiter, workBudget } from './store-limiter.ts';
import { applyAllOrNothing } from './whole-transaction.ts';

/** Commands that change several entries one by one. `clear` is not listed because it replaces the store atomically. */
const multiKeyCommands: ReadonlySet<CommandType> = new Set([
  CommandType.setMany,
  CommandType.load,
  CommandType.transaction,
  CommandType.flush,
  CommandType.swap,
]);

/** Whether an update can change two entries. */
function mayChangeTwoEntries({ update: { type } }: UpdateCommand): boolean {
  return type === UpdateType.items || type === UpdateType.move;
}

/** The key of a change that affects all keys. */
const noKey: Uint8Array = new Uint8Array();
const noEventDetails: Pick<Change, 'by' | 'isTimed' | 'database'> = {};

const ok = (revision: number): Reply => ({ type: ReplyType.ok, revision });

/**
 * A renewal (`renew` or `salvage`) advances the revision to the next multiple of this number, past any revision that a
 * partitioned node has seen. At a million writes per second, this many writes take 19 hours. There is room for 130,000 renewals.
 */
export const renewalRevisionStep: number = 2 ** 36;

/** The moment, in log time, at which a cluster continued after losing its majority. */
export interface Renewal {
  readonly atMs: number;
  readonly keptKeys: boolean;
}

/**
 * The cost of expiring one hash field, where a key costs 1 and each log entry may spend `workBudget`. Part of the log
 * format: all nodes must use the same value.
 */
const fieldWork = 2;

/** The commands that change entries. */
export type ContentCommand =
  | KeyWrite
  | LoadCommand
  | ConfigureCommand
  | TransactionCommand
  | FlushCommand
  | SwapCommand
  | RenewCommand
  | SalvageCommand
  | PrepareCommand
  | { readonly type: typeof CommandType.clear };

/**
 * Holds the cache's entries, which depend only on the applied commands and their timestamps. `apply.ts` implements the
 * key writes. `CacheStateMachine` decides which commands to apply, and saves this content in snapshots.
 */
export class CacheContent implements Keyspace {
  store: Store;
  eviction: EvictionPolicy;
  /** Whether a command or a snapshot has set `eviction`. Until then, it is this node's option. */
  hasStoredPolicy = false;
  /**
   * The latest revision. Every applied write increases it by one, so no two writes have the same revision. A renewal
   * skips ahead by up to `renewalRevisionStep`.
   */
  revision = 0;
  /** The feature level: the highest `levelOf` of all applied commands. All members support it. */
  level = 1;
  /** Log time: the highest stamp applied. */
  stampMs = 0;
  /** Results of expensive collection updates that are computed ahead of their log entries. */
  readonly preparations: Preparations = new Preparations();
  readonly limiter: StoreLimiter = new StoreLimiter(this);
  #options: StoreOptions;
  #onChange: ChangeListener | undefined;
  /**
   * Called with each of a transaction's receipts, which hold the results of commands that the leader ran for other
   * nodes (see `Atomic`). Receives undefined if any write was rejected, because those results are then wrong.
   */
  onReceipt: ((content: Uint8Array | undefined) => void) | undefined;
  /**
   * Called with the value of `librariesKey` when it may have changed. This hidden entry holds the Redis function
   * libraries and stored settings, and produces no `Change`.
   */
  onLibraries: ((value: Uint8Array | undefined) => void) | undefined;
  onWarning: WarningListener = () => {};
  /** Called for each renewal that this node applies itself. A snapshot does not repeat it. */
  onRenewal: (renewal: Renewal) => void = () => {};
  /** Returns the observer to call between a transaction's writes, if any (see `WriteReceiver`). */
  observerOf: (command: TransactionCommand) => WriteObserver | undefined = () => undefined;
  /** The log index of the entry that is being applied, and the number of changes that it has made. */
  #index = 0;
  #changeCount = 0;
  /** The function libraries, saved between their eviction and `#restoreLibraries` writing them back. */
  #evictedLibraries: Uint8Array | undefined;
  /** Whether this process has warned of an evicted collection. */
  #hasWarnedOfLoss = false;

  constructor(options: StoreOptions) {
    this.#options = { ...options, groupOf: databaseAt };
    this.eviction = options.eviction ?? 'sieve';
    this.store = new Store({ ...this.#options, evictionVersion: this.#evictionVersion });
    this.#listenForRemovals();
  }

  /** Sets the feature level and switches the store to the matching eviction version. */
  setLevel(level: number): void {
    this.level = level;
    this.store.setEvictionVersion(this.#evictionVersion);
  }

  /**
   * The version of the eviction algorithms, which follows the feature level so that all nodes evict the same entries.
   * Every log starts at version 1, so only a state without a log may set the `evictionVersion` option.
   */
  get #evictionVersion(): EvictionVersion {
    if (this.level >= recencyEvictionLevel) return 4;
    if (this.#options.evictionVersion !== undefined) return this.#options.evictionVersion;
    if (this.level >= adaptiveEvictionLevel) return 3;
    return this.level >= evictionLevel ? 2 : 1;
  }

  /** Calls `Store.reseed`, and remembers the seed for any store that replaces the current one. */
  reseed(seed: number): void {
    this.#options = { ...this.#options, seed };
    this.store.reseed(seed);
  }

  get entries(): Store {
    return this.store;
  }

  /** Looks up a key for a client, and records a miss if it is absent. */
  readonly find: Find = (key) => {
    const entry = this.store.borrow(key);
    if (!entry) this.store.noteMiss(key);
    return entry && foundOf(entry);
  };

  set onChange(listener: ChangeListener | undefined) {
    this.#onChange = listener;
  }

  /**
   * Call before applying a log entry. Advances log time and removes expired entries and fields. Returns whether log
   * time advanced.
   */
  begin(index: number, stampMs: number): boolean {
    this.#index = index;
    this.#changeCount = 0;
    const isLater = stampMs > this.stampMs;
    if (isLater) this.stampMs = stampMs;
    this.limiter.wasFilledByLibraries = isFilledByLibraries(this.store);
    // If only the function libraries exceed the limit, evicting them is pointless, because they would be restored.
    const hasOnlyLibraries = this.limiter.wasFilledByLibraries && keyCountOf(this.store) === 0;
    // Run this even if log time has not advanced, because the work budget may have left expired entries behind.
    const expiredCount = this.store.advance(this.stampMs, hasOnlyLibraries ? 0 : workBudget);
    this.#restoreLibraries();
    this.#expireFields(Math.floor((workBudget - expiredCount) / fieldWork));
    return isLater;
  }

  /** Removes expired hash fields. Each affected hash gets a new revision, so transactions and client caches notice. */
  #expireFields(maxWork: number): void {
    let remainingWork = maxWork;
    while (remainingWork > 0) {
      const expired = this.store.expireFields(this.revision + 1, remainingWork);
      if (!expired) return;
      remainingWork -= expired.work;
      this.emitChange('set', expired.key, ++this.revision, { by: 'hexpired' });
      if (expired.isGone) this.emitChange('delete', expired.key, this.revision);
    }
  }

  /** Applies a command. Other threads that read the store see its changes atomically. */
  apply(command: ContentCommand): Reply {
    const { sharing } = this.#options;
    const isMultiKey =
      multiKeyCommands.has(command.type) || (command.type === CommandType.update && mayChangeTwoEntries(command));
    const reply = sharing && isMultiKey ? sharing.together(() => this.#apply(command)) : this.#apply(command);
    this.#restoreLibraries();
    return reply;
  }

  /** Raises the feature level if the command needs a higher one, and then applies the command. */
  #apply(command: ContentCommand): Reply {
    if (this.level < latestLevel && levelOf(command) > this.level) this.setLevel(levelOf(command));
    switch (command.type) {
      case CommandType.set:
      case CommandType.delete:
      case CommandType.update:
      case CommandType.setMany:
        return applyWrite(this, command);
      case CommandType.configure:
        return this.#configure(command);
      case CommandType.load:
        return this.#load(command);
      case CommandType.clear:
        return clearDatabase(this);
      case CommandType.transaction:
        return this.#transact(command);
      case CommandType.flush:
        return clearDatabase(this, command.database);
      case CommandType.swap:
        return swapDatabases(this, command);
      case CommandType.renew:
        this.store.clear();
        return this.#skipLostRevisions({ keptKeys: false });
      case CommandType.salvage:
        return this.#skipLostRevisions({ keptKeys: true });
      case CommandType.prepare:
        this.preparations.begin(this.store, command.key, command.update, this.stampMs);
        return ok(this.revision);
    }
  }

  /** Continues past every revision that lost nodes may have issued, and makes watches and near caches start over. */
  #skipLostRevisions({ keptKeys }: Pick<Renewal, 'keptKeys'>): Reply {
    this.onRenewal({ atMs: this.stampMs, keptKeys });
    this.revision += renewalRevisionStep - (this.revision % renewalRevisionStep);
    this.emitChange('replaced', noKey, this.revision);
    return ok(this.revision);
  }

  /** Restores evicted function libraries, because clients do not expect to lose functions. */
  #restoreLibraries(): void {
    const value = this.#evictedLibraries;
    if (!value) return;
    this.#evictedLibraries = undefined;
    // If writing new libraries evicted the old ones, keep the new ones.
    if (!this.store.has(librariesKey)) restoreLibraries(this.store, value, ++this.revision);
  }

  /** Stores an entry with the next revision. If that succeeds, the caller must advance `revision`. */
  put(key: Uint8Array, content: EntryContent): SetResult {
    return this.limiter.put(key, content, this.revision + 1);
  }

  takePrepared(key: Uint8Array, update: ItemsUpdate): Prepared | undefined {
    return this.preparations.take(this.store, key, update, this.stampMs);
  }

  /**
   * Applies a transaction's writes if all its checks pass, and reports its receipts. If a check fails, the reply's
   * `count` is its index.
   */
  #transact(command: TransactionCommand): Reply {
    const { checks, writes } = command;
    for (let i = 0; i < checks.length; i++) {
      const failure = checkCondition(this, checks[i]!.key, checks[i]!.condition);
      if (failure) return { ...failure, count: i };
    }
    const observe = this.observerOf(command);
    let appliedCount = 0;
    const apply = (write: TransactionWrite): Reply => {
      this.#restoreLibraries();
      observe?.(appliedCount++, this.find, this.stampMs);
      return this.#apply(write);
    };
    // Below `collectionsLevel`, each write that fits is applied on its own, because older members do the same.
    const atomic = atomicOf(command);
    const isAllOrNothing = atomic && canBeFull(this.eviction) && this.level >= collectionsLevel;
    const results = isAllOrNothing ? applyAllOrNothing(this, writes, atomic, apply) : writes.map(apply);
    observe?.(writes.length, this.find, this.stampMs);
    // The whole transaction was rejected, so there are no receipts to report.
    if (isAllOrNothing && results.length > 0 && results.every(isRefused))
      return { type: ReplyType.ok, revision: this.revision, results };
    if (atomic && atomic.receipts.length > 0) {
      const isValid = !results.some(isRefused);
      for (const content of atomic.receipts) this.onReceipt?.(isValid ? content : undefined);
    }
    return { type: ReplyType.ok, revision: this.revision, results };
  }

  /** Writes only missing keys, so that newer client writes are not overwritten. */
  #load(command: LoadCommand): Reply {
    let count = 0;
    for (const entry of command.entries) {
      if (this.store.has(entry.key) || this.put(entry.key, toEntryContent(entry, this.stampMs)) !== 'stored') continue;
      this.emitChange('set', entry.key, ++this.revision);
      count++;
    }
    return { ...ok(this.revision), count };
  }

  /**
   * Changes the memory limit or eviction policy. Unless `only` is set, a stored policy can change only while there are
   * no keys. A log from 0.6.0 or earlier starts without a snapshot, so its first policy applies even after writes.
   */
  #configure(command: ConfigureCommand): Reply {
    const { only, eviction } = command;
    if (only !== 'maxBytes') {
      const isApplied = only === 'eviction' ? this.#switchPolicy(eviction) : this.#initializePolicy(eviction);
      if (!isApplied) return { type: ReplyType.preconditionFailed, revision: this.revision };
      this.hasStoredPolicy = true;
    }
    if (only !== 'eviction') this.store.setMaxBytes(command.maxBytes, workBudget);
    return ok(++this.revision);
  }

  /** Changes the policy and keeps the entries. Returns false if the policy is unknown. */
  #switchPolicy(eviction: string): boolean {
    if (!isEvictionPolicy(eviction)) return false;
    this.eviction = eviction;
    this.store.setEviction(eviction);
    return true;
  }

  /** Sets the policy of a new cluster. Returns false if it is unknown, or if there are keys and another stored policy. */
  #initializePolicy(eviction: string): boolean {
    if (eviction === this.eviction) return true;
    if (keyCountOf(this.store) > 0) return !this.hasStoredPolicy && this.#switchPolicy(eviction);
    if (!isEvictionPolicy(eviction)) return false;
    this.eviction = eviction;
    // Treat the function libraries as evicted, so that `#restoreLibraries` copies them into the new store.
    this.#evictedLibraries = this.store.get(librariesKey)?.value;
    this.store = new Store({ ...this.#options, eviction, evictionVersion: this.#evictionVersion });
    this.store.advance(this.stampMs);
    this.#listenForRemovals();
    return true;
  }

  /** The `Change.index` of the last applied entry or snapshot: its log index plus `indexBase`. */
  get index(): number {
    return this.indexBase + this.#index;
  }

  /**
   * The offset added to the log index of each change. It grows with every renewal, so that all earlier watch positions
   * compare lower, even those from nodes with a longer log.
   */
  get indexBase(): number {
    return this.revision - (this.revision % renewalRevisionStep);
  }

  /** Reports that a snapshot at log index `index` has replaced all entries. */
  emitReplaced(index: number): void {
    this.#index = index;
    this.#changeCount = 0;
    this.emitChange('replaced', noKey, this.revision);
  }

  /** Reports a change to the listener. */
  emitChange(
    kind: ChangeKind,
    key: Uint8Array,
    revision: number,
    details?: Pick<Change, 'by' | 'isTimed' | 'database'>,
  ): void {
    const isLibraries = isLibrariesKey(key);
    if (isLibraries || kind === 'replaced') this.onLibraries?.(librariesIn(this.store));
    if (isLibraries) return;
    const place = this.#changeCount++;
    const { by, isTimed, database } = details ?? noEventDetails;
    this.#onChange?.({ index: this.index, place, kind, key, revision, by, isTimed, database });
  }

  /** Reports the current store's evictions and expirations as changes. Call this whenever the store is replaced. */
  #listenForRemovals(): void {
    this.store.onGone = (reason, key, revision, isLostCollection) => {
      if (isLostCollection && !this.#hasWarnedOfLoss) {
        this.#hasWarnedOfLoss = true;
        this.onWarning(lostCollectionMessage(key));
      }
      if (reason === 'evicted' && isLibrariesKey(key)) this.#evictedLibraries = this.store.get(librariesKey)?.value;
      else this.emitChange(reason, key, revision);
    };
  }
}
