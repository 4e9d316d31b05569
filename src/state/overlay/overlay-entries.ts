/**
 * The entries of an overlay, which runs a script or transaction on top of the store without changing it (see
 * `overlay.ts`). A check is a condition that a key is still as it was read. The checks enter the log with the writes.
 */

import {
  type CollectionDraft,
  type CollectionType,
  collectionFlags,
  eagerBytes,
  noBytes,
  objectBytes,
  valueLength,
  withLarge,
} from '#base';
import { type Check, ConditionType, DcacheError, databaseOf, type Found, ifAbsent } from '#protocol/commands';
import { hasExpired, type SetMeta, type Store } from '#store';
import { type Find, type Stored, storedOf } from '../found.ts';
import { nameOf } from '../key-name.ts';
import type { DraftFactory, EntryContent, EntryTable } from '../keyspace.ts';

/** The methods of the store that an overlay uses. */
export type OverlayStore = DraftFactory & Pick<Store, 'notesTouches' | 'view'>;

/** The overlay's view of one key. */
export interface KeyState {
  readonly key: Uint8Array;
  /** The key as a Latin-1 string, for use in maps. */
  readonly name: string;
  /** Whether the key existed when it was first read. */
  readonly existed: boolean;
  /** Undefined if the key does not exist. */
  entry: Stored | undefined;
  /** The collection of `entry`, if it is a private copy. */
  draft: CollectionDraft | undefined;
  /** Whether the overlay has changed or deleted the key since its database was last cleared. */
  isWritten: boolean;
  /** Whether the key exists in the store but its access has not yet been recorded for eviction. */
  needsTouch: boolean;
  /** False if the key is absent and needs no check, in which case `shrink` can forget it. */
  readonly isRemembered: boolean;
}

/** Whether the transaction must verify that a key has not changed since it was read. */
export type NeedsCheck = (key: Uint8Array, found: Found | undefined) => boolean;

/** Counts the keys that an overlay has used. A script that rereads a forgotten absent key counts it again. */
export interface UsedKeys {
  count: number;
  /** The limit for `count`. */
  max: number;
  /** Each accessed key that exists in the store raises `max` by this much. Nonzero only for scripts. */
  bonus: number;
  /** The total number of items in these keys' collections. */
  items: number;
  /** The number of items in the largest of these collections. */
  largest: number;
}

/** Tracks an overlay's memory use in bytes. The `charge` methods throw if the limit is exceeded. */
export interface OverlayMeter {
  /** Counts retained memory. A negative value releases it. */
  chargeRetained(bytes: number): void;
  /** Counts a temporary copy. */
  chargeTemporary(bytes: number): void;
  /** Called once for each stored collection, with the memory needed to copy its items. Ignores large collections. */
  noteSmallCollection?(bytes: number): void;
}

/** Maximum number of keys in one transaction, unless a script raises it. */
const maxKeys = 100_000;
/** V8 hashes longer strings by their length alone, so a `Map` of such keys takes quadratic time. */
const maxHashedBytes = 16_383;
/** Maximum total size of the keys that are longer than `maxHashedBytes`. */
const maxLongKeyBytes = 8 * 1_048_576;

/** `shrink` does nothing until this many key states have accumulated. */
const maxRecentStates = 256;
/** The name of an absent key is remembered only up to this length. */
const maxAbsentNameBytes = 128;

/** The revision of an entry that is not in the log yet. */
const pendingRevision = -1;

/**
 * A copy-on-write view of the entries from `find`. The first read of a key may add a revision check. Collections are
 * modified in private copies, which `Store.attempt` frees.
 */
export class OverlayEntries implements EntryTable {
  /** The conditions under which the changes are valid. */
  readonly checks: Check[] = [];
  /** Key states created since the last `shrink`, by key name. */
  #recentStates = new Map<string, KeyState>();
  /** Key states that `shrink` had to keep in full. */
  #retainedStates: Map<string, KeyState> | undefined;
  /** Keys of which `shrink` kept only whether they were read or deleted. A full state takes precedence. */
  #markers: Map<string, 'read' | 'deleted'> | undefined;
  /** Absent keys removed by `shrink`, kept so that each counts once. Unused for scripts, which can read too many. */
  #absentNames: Set<string> | undefined;
  /** The number of absent keys whose names were dropped, minus the keys created since, which may be the same keys. */
  #forgottenCount = 0;
  readonly usedKeys: UsedKeys = { count: 0, max: maxKeys, bonus: 0, items: 0, largest: 0 };
  readonly clearedDatabases: Set<number> = new Set();
  /** Increases with every change, so callers can tell whether a command changed anything. */
  changeCount = 0;
  /** Each change appends its key's name here. */
  changedNames: string[] = [];
  readonly #find: Find;
  readonly #nowMs: number;
  readonly #store: OverlayStore;
  readonly #meter: OverlayMeter | undefined;
  readonly #needsCheck: NeedsCheck;
  #longKeyBytes = 0;
  /** The argument and the result of the last `accessKey` call. */
  #lastKey: Uint8Array | undefined;
  #lastState: KeyState | undefined;

  constructor(find: Find, nowMs: number, store: OverlayStore, meter: OverlayMeter | undefined, needsCheck: NeedsCheck) {
    this.#needsCheck = needsCheck;
    this.#find = find;
    this.#nowMs = nowMs;
    this.#store = store;
    this.#meter = meter;
  }

  /** Returns a key's state if it has been written. Does not count as an access to the key. */
  writtenState(name: string): KeyState | undefined {
    const state = this.#cachedState(name);
    if (state) return state.isWritten ? state : undefined;
    return this.#markers?.get(name) === 'deleted' ? deletedState(name) : undefined;
  }

  *writtenStates(): Iterable<KeyState> {
    for (const state of this.#states()) if (state.isWritten) yield state;
    for (const [name, marker] of this.#markers ?? [])
      if (marker === 'deleted' && !this.#cachedState(name)) yield deletedState(name);
  }

  /**
   * Saves memory by keeping only the names of read or deleted keys, and forgetting absent keys. This lets a script
   * delete as many keys as the store can hold (docs/design/scripts.md#from-a-script-to-a-log-entry). Call only between
   * commands, when nothing holds a `KeyState`.
   */
  shrink(): void {
    if (this.#recentStates.size < maxRecentStates) return;
    this.#markers ??= new Map();
    this.#retainedStates ??= new Map();
    for (const state of this.#recentStates.values()) {
      const { name, entry, existed, isWritten, isRemembered } = state;
      if (isWritten && !existed && this.#forgottenCount > 0) {
        // This may be a forgotten key that was already counted.
        this.#forgottenCount--;
        this.usedKeys.count--;
      }
      // The only write that a marker can represent is the deletion of a stored key.
      const needsFullState = isWritten && (entry !== undefined || !existed);
      if (needsFullState || name.length > maxHashedBytes) this.#retainedStates.set(name, state);
      else {
        if (isRemembered) this.#markers.set(name, isWritten ? 'deleted' : 'read');
        else this.#forget(name);
        // Release the value's memory, and also the name's unless a marker holds it.
        this.#meter?.chargeRetained(-valueLength(entry) - (isRemembered ? 0 : name.length));
      }
    }
    this.#recentStates = new Map();
    this.#lastKey = undefined;
  }

  /** Returns a key's state. The first access loads the key, counts it towards the limits, and may add a check. */
  accessKey(key: Uint8Array): KeyState {
    // A command often uses its key several times.
    if (key !== this.#lastKey) this.#lastState = this.#loadState(key);
    this.#lastKey = key;
    const state = this.#lastState!;
    // Record the access for eviction if the first read did not, such as when GET follows EXISTS.
    if (state.needsTouch && this.#store.notesTouches) {
      state.needsTouch = false;
      // This lookup is made only for its side effect.
      this.#store.view(key);
    }
    return state;
  }

  borrow(key: Uint8Array): Stored | undefined {
    return this.accessKey(key).entry;
  }

  /** Unlike in the store, this counts as an access, because the command's result may depend on it. */
  peekMeta(key: Uint8Array): Stored | undefined {
    return this.accessKey(key).entry;
  }

  put(key: Uint8Array, content: EntryContent): void {
    this.#meter?.chargeTemporary(eagerBytes(content));
    this.#setEntry(this.accessKey(key), content);
  }

  delete(key: Uint8Array): boolean {
    const state = this.accessKey(key);
    if (!state.entry) return false;
    this.#setEntry(state, undefined);
    return true;
  }

  expire(key: Uint8Array, { expiresAtMs = 0 }: SetMeta): boolean {
    const state = this.accessKey(key);
    const { entry, draft } = state;
    if (entry) this.#setEntry(state, entry, entry.collection, draft, expiresAtMs);
    return entry !== undefined;
  }

  edit(
    key: Uint8Array,
    type: CollectionType,
    _revision: number,
    change: (draft: CollectionDraft) => boolean,
    newExpiresAtMs = 0,
  ): void {
    const state = this.accessKey(key);
    const draft = state.draft ?? state.entry?.collection?.draft() ?? this.newDraft(type);
    if (change(draft)) this.#setDraft(state, draft, state.entry?.expiresAtMs ?? newExpiresAtMs);
  }

  assign(key: Uint8Array, draft: CollectionDraft, { expiresAtMs = 0 }: SetMeta): void {
    this.#meter?.chargeRetained(draft.bytes + draft.size * objectBytes);
    if (draft.size > 0) this.#setDraft(this.accessKey(key), draft, expiresAtMs);
  }

  /** Does nothing, because `Store.attempt` frees the collection when it finishes. */
  discard(): void {}

  move(key: Uint8Array, to: Uint8Array): void {
    const source = this.accessKey(key);
    const { entry, draft } = source;
    this.#setEntry(source, undefined);
    this.#setEntry(this.accessKey(to), entry, entry?.collection, draft);
  }

  copy(key: Uint8Array, to: Uint8Array): void {
    const { entry } = this.accessKey(key);
    // Copy the collection, so that later changes to one key do not affect the other.
    const draft = entry?.collection?.draft();
    this.#setEntry(this.accessKey(to), entry, draft, draft);
  }

  newDraft(type: CollectionType): CollectionDraft {
    return this.#store.newDraft(type);
  }

  combining(...args: Parameters<DraftFactory['combining']>): ReturnType<DraftFactory['combining']> {
    return this.#store.combining(...args);
  }

  parting(...args: Parameters<DraftFactory['parting']>): ReturnType<DraftFactory['parting']> {
    return this.#store.parting(...args);
  }

  /** Deletes all keys of a database. This supersedes earlier writes, so those keys no longer count as written. */
  clear(database: number): void {
    this.changeCount++;
    this.clearedDatabases.add(database);
    for (const state of this.#states()) {
      if (databaseOf(state.key) !== database) continue;
      state.entry = undefined;
      state.draft = undefined;
      state.isWritten = false;
    }
  }

  /** Records an absent key whose state `shrink` has dropped. For scripts and long names, only a count is kept. */
  #forget(name: string): void {
    this.#absentNames ??= new Set();
    const isScript = this.usedKeys.bonus !== 0;
    if (!isScript && name.length <= maxAbsentNameBytes) this.#absentNames.add(name);
    else this.#forgottenCount++;
  }

  #cachedState(name: string): KeyState | undefined {
    return this.#recentStates.get(name) ?? this.#retainedStates?.get(name);
  }

  *#states(): Iterable<KeyState> {
    if (this.#retainedStates) yield* this.#retainedStates.values();
    yield* this.#recentStates.values();
  }

  /** Adds a newly accessed key to `usedKeys`. Throws `too-large` if that exceeds a limit. */
  #countKey(key: Uint8Array, found: Found | undefined): void {
    const { usedKeys } = this;
    // Abort instead of returning a command error: an endless script that keeps using new keys must have no effect.
    if (usedKeys.count >= usedKeys.max)
      throw new DcacheError(
        'too-large',
        `this transaction or script may access at most ${usedKeys.max} keys, so nothing was done; split it into smaller ones`,
      );
    if (key.length > maxHashedBytes) this.#countLongKey(key);
    usedKeys.count++;
    if (found) usedKeys.max += usedKeys.bonus;
    const collection = found?.collection;
    if (!collection) return;
    usedKeys.items += collection.size;
    usedKeys.largest = Math.max(usedKeys.largest, collection.size);
    this.#meter?.noteSmallCollection?.(collection.bytes + collection.size * objectBytes);
  }

  #countLongKey({ length }: Uint8Array): void {
    if (this.#longKeyBytes + length > maxLongKeyBytes)
      throw new DcacheError(
        'too-large',
        `this transaction or script uses more than ${maxLongKeyBytes} bytes of keys that are longer than ${maxHashedBytes} bytes, so nothing was done; split it into smaller ones`,
      );
    this.#longKeyBytes += length;
  }

  /** Returns a key's state, loading it on first use. Keys in a cleared database need no revision check. */
  #loadState(key: Uint8Array): KeyState {
    const name = nameOf(key);
    const cachedState = this.#cachedState(name);
    if (cachedState) return cachedState;
    const marker = this.#markers?.get(name);
    const isWritten = marker === 'deleted';
    const isCleared = this.clearedDatabases.size > 0 && this.clearedDatabases.has(databaseOf(key));
    const found = isCleared || isWritten ? undefined : this.#find(key);
    // A key with a marker was already counted, and checked if necessary, on its first access.
    if (!marker && !this.#absentNames?.has(name)) this.#countKey(key, found);
    const hasCheck = !marker && !isCleared && this.#needsCheck(key, found);
    if (hasCheck)
      this.checks.push({
        key,
        condition: found ? { type: ConditionType.revision, revision: found.revision } : ifAbsent,
      });
    const entry = found && storedOf(found);
    this.#meter?.chargeRetained((marker ? 0 : key.length) + valueLength(entry));
    const existed = isWritten || entry !== undefined;
    const isRemembered = existed || hasCheck || marker !== undefined;
    const needsTouch = found !== undefined && !this.#store.notesTouches;
    const state = { key, name, existed, entry, draft: undefined, isWritten, needsTouch, isRemembered };
    this.#recentStates.set(name, state);
    return state;
  }

  #setDraft(state: KeyState, draft: CollectionDraft, expiresAtMs: number): void {
    const content = draft.size === 0 ? undefined : { value: noBytes, flags: collectionFlags(draft.type), expiresAtMs };
    this.#setEntry(state, content, draft, draft);
  }

  /**
   * Records a key's new content, or its deletion, for later commands to read. `draft` is the same object as
   * `collection` if that is a private copy, and undefined otherwise.
   */
  #setEntry(
    state: KeyState,
    content: EntryContent | undefined,
    collection?: Stored['collection'],
    draft?: CollectionDraft,
    expiresAtMs = content?.expiresAtMs ?? 0,
  ): void {
    const exists = content !== undefined && !hasExpired(expiresAtMs, this.#nowMs);
    this.#meter?.chargeRetained((exists ? valueLength(content) : 0) - valueLength(state.entry));
    if (!exists) state.entry = undefined;
    else if (content.large)
      state.entry = withLarge(content.large, { flags: content.flags, expiresAtMs, revision: pendingRevision });
    else
      state.entry = { value: content.value, flags: content.flags, expiresAtMs, revision: pendingRevision, collection };
    state.draft = exists ? draft : undefined;
    state.isWritten = true;
    this.changeCount++;
    this.changedNames.push(state.name);
  }
}

/** Rebuilds the state of a key that `shrink` reduced to a `deleted` marker. */
function deletedState(name: string): KeyState {
  const key = Buffer.from(name, 'latin1');
  return {
    key,
    name,
    existed: true,
    entry: undefined,
    draft: undefined,
    isWritten: true,
    needsTouch: false,
    isRemembered: true,
  };
}
