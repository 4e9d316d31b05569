import { type CollectionDraft, CollectionType, collectionFlags, finish, noBytes, objectBytes } from '@dcache/base';
import {
  type Check,
  type Command,
  CommandType,
  type Condition,
  ConditionType,
  databaseCount,
  databaseOf,
  type EntryWrite,
  ExpireOnly,
  type Found,
  hasTypePrefix,
  ItemsOperationType,
  type ItemsUpdate,
  type MoveUpdate,
  type Reply,
  ReplyType,
  RespError,
  splitTyped,
  type TransactionWrite,
  typedValue,
  type Update,
  UpdateType,
  type ValueEvent,
} from '@dcache/protocol/commands';
import { hasExpired, type Store } from '@dcache/store';
import type { Find } from '../../group/router.js';
import { derivingItems, isDerivation } from '../../state/derived-items.js';
import { FoundCollection } from '../../state/found-collection.js';
import { applyItems, type Derivation, type OwnOperation, type Transfer } from '../../state/items.js';
import { nameOf } from '../../state/key-name.js';
import { okWith } from '../../state/ok-with.js';
import { applyUpdate, type Written } from '../../state/updates.js';
import { Allowance } from './allowance.js';
import type { ScannedPage } from './cache.js';
import { cut } from './collections.js';
import { atTime } from './expiry-arguments.js';
import { eventOf, PendingWrites } from './pending-writes.js';

/** An entry after the commands that have run. */
interface Held extends Written {
  readonly revision: number;
  /** A collection instead of the value. */
  readonly collection: Found['collection'];
}

/** What the commands have done with one key. */
interface KeyState {
  readonly key: Uint8Array;
  readonly name: string;
  /** Whether the key existed when it was first read. */
  readonly wasThere: boolean;
  /** Undefined if the key does not exist. */
  held: Held | undefined;
  /** The collection of `held`, if it is a private copy. */
  draft: CollectionDraft | undefined;
  isWritten: boolean;
}

/** The changes since a call of `Overlay.begin`. */
export interface OverlayPart {
  /** The names of the keys that were written. They can occur several times. */
  readonly names: string[];
  /** Whether a database was cleared. */
  isCleared?: boolean;
}

/** The methods of the store that return private collections. */
type Drafts = Pick<Store, 'newDraft' | 'combining' | 'parting'>;

/** Maximum number of keys in one transaction. All are checked at once, and no other client is served meanwhile. */
const mostKeys = 100_000;

/** The revision of an entry that is not in the log yet. */
const pending = -1;

const done: Reply = { type: ReplyType.ok, revision: 0 };
const doneOnce: Reply = { type: ReplyType.ok, revision: 0, count: 1 };
const missing: Reply = { type: ReplyType.notFound, revision: 0 };
const wrongType: Reply = { type: ReplyType.wrongType, revision: 0 };

const absent: Condition = { type: ConditionType.absent, revision: 0 };

/**
 * Runs the commands of a transaction or script before they are in the log. Commands read from `find` and see the
 * changes of earlier ones. Each key that they read becomes a check of the transaction, and each change a write. So they
 * are applied atomically, or run again. Collections are changed in private copies, which `Store.attempt` deletes.
 */
export class Overlay {
  readonly #find: Find;
  readonly #nowMs: number;
  readonly #store: Drafts;
  /** By the names of the keys. */
  readonly #keys = new Map<string, KeyState>();
  readonly #checks: Check[] = [];
  #lastKey: Uint8Array | undefined;
  #last: KeyState | undefined;
  #isChanged = false;
  readonly #log: PendingWrites;
  readonly #cleared = new Set<number>();
  #part: OverlayPart = { names: [] };

  /** `nowMs` is log time. `tellsEach`: see `PendingWrites`. */
  constructor(find: Find, nowMs: number, store: Drafts, tellsEach = false) {
    this.#log = new PendingWrites(tellsEach);
    this.#find = find;
    this.#nowMs = nowMs;
    this.#store = store;
  }

  /** The number of entries of a database that had `before` of them. */
  size(database: number, before: number): number {
    const isCleared = this.#cleared.has(database);
    let size = isCleared ? 0 : before;
    for (const { key, isWritten, held, wasThere } of this.#keys.values())
      if (isWritten && databaseOf(key) === database)
        size += Number(held !== undefined) - Number(wasThere && !isCleared);
    return size;
  }

  /** A page of the keys of a database, including the changes. New keys are in the first page. */
  scan({ entries, next }: ScannedPage, place: number, database: number): ScannedPage {
    const isCleared = this.#cleared.has(database);
    if (!this.#isChanged) return { entries, next };
    const now = ({ key, flags }: ScannedPage['entries'][number]): ScannedPage['entries'] => {
      const state = this.#keys.get(nameOf(key));
      if (!state?.isWritten) return [{ key, flags }];
      return state.held ? [{ key, flags: state.held.flags }] : [];
    };
    const kept = isCleared ? [] : entries.flatMap(now);
    const added: { readonly key: Uint8Array; readonly flags: number }[] = [];
    for (const { key, held, wasThere } of place === 0 ? this.#keys.values() : [])
      if (held && (isCleared || !wasThere) && databaseOf(key) === database) added.push({ key, flags: held.flags });
    return { entries: [...added, ...kept], next };
  }

  /** Begins to record changes for one of several jobs. The result contains those that follow, up to the next call. */
  begin(): OverlayPart {
    this.#part = { names: [] };
    return this.#part;
  }

  get isChanged(): boolean {
    return this.#isChanged;
  }

  /** The conditions under which the writes are valid. */
  get checks(): readonly Check[] {
    return this.#checks;
  }

  get writes(): readonly TransactionWrite[] {
    return this.#log.all;
  }

  readonly find: Find = (key) => {
    const { held } = this.#read(key);
    if (!held) return undefined;
    if (held.collection) return new FoundCollection(held.collection, held);
    const { value, flags, revision, expiresAtMs } = held;
    if (hasTypePrefix(flags)) return { ...splitTyped(value), revision, expiresAtMs, flags };
    return { value, revision, expiresAtMs, flags };
  };

  /** Returns the reply that the log would give. */
  apply(command: Command): Reply {
    switch (command.type) {
      case CommandType.set: {
        const state = this.#read(command.key);
        return failed(state, command.condition) ?? this.#set(state, this.#written(command));
      }
      case CommandType.delete: {
        const state = this.#read(command.key);
        return failed(state, command.condition) ?? (state.held ? this.#delete(state) : missing);
      }
      case CommandType.update: {
        const state = this.#read(command.key);
        return failed(state, command.condition) ?? this.#update(state, command.update);
      }
      case CommandType.setMany: {
        const failures = command.sets.map(({ key, condition }) => failed(this.#read(key), condition));
        const at = failures.findIndex((one) => one !== undefined);
        if (at !== -1) return { ...failures[at]!, count: at };
        for (const set of command.sets) this.#set(this.#read(set.key), this.#written(set));
        return done;
      }
      case CommandType.transaction:
        return { type: ReplyType.ok, revision: 0, results: command.writes.map((write) => this.apply(write)) };
      case CommandType.clear:
        for (let database = 0; database < databaseCount; database++) this.#clear(database);
        this.#log.clear(undefined);
        return done;
      case CommandType.flush:
        this.#clear(command.database);
        this.#log.clear(command.database);
        return done;
      case CommandType.swap:
        throw new RespError('ERR SWAPDB is not supported in transactions and scripts');
      default:
        throw new Error(`a command of type ${command.type} cannot be part of a transaction`);
    }
  }

  #written({ value, flags, ttlMs }: EntryWrite): Written {
    return { value, flags, expiresAtMs: ttlMs && this.#nowMs + ttlMs };
  }

  #update(state: KeyState, update: Update): Reply {
    if (update.type === UpdateType.move) return this.#move(state, update);
    if (update.type === UpdateType.items) {
      const { operation } = update;
      if (isDerivation(operation)) return this.#derive(state, update, operation);
      return operation.type === ItemsOperationType.transfer
        ? this.#transfer(state, update, operation)
        : this.#changeItems(state, update, operation);
    }
    const { name, key, held } = state;
    const outcome = applyUpdate(held, update, this.#nowMs);
    if ('refusal' in outcome) return outcome.refusal;
    if ('write' in outcome) {
      const { write, said } = outcome;
      Allowance.current?.copy(write.value.length);
      if (update.type !== UpdateType.setRange && update.type !== UpdateType.append)
        this.#set(state, write, eventOf(update));
      else if (this.#hold(state, write)) this.#log.change(name, key, update, write);
      return okWith(0, said);
    }
    const { expiresAtMs } = outcome;
    const { value, flags, collection } = held!;
    const after = { value, flags, expiresAtMs };
    const change = { type: UpdateType.expire, expiry: atTime(expiresAtMs), only: ExpireOnly.always };
    if (!this.#hold(state, after, collection)) this.#log.delete(name, key);
    else if (collection) this.#log.update(name, key, change);
    else this.#log.change(name, key, change, after);
    return doneOnce;
  }

  /** `operation` is that of `update`. */
  #changeItems(state: KeyState, update: ItemsUpdate, operation: OwnOperation): Reply {
    const { collection: type, replaces } = update;
    const { name, key, held } = state;
    if (held && !replaces && held.collection?.type !== type) return wrongType;
    const draft = (!replaces && (state.draft ?? held?.collection?.draft())) || this.#store.newDraft(type);
    const outcome = applyItems(draft, operation);
    if ('refusal' in outcome) return outcome.refusal;
    if (!outcome.isChanged && !(replaces && held)) return okWith(0, outcome.said);
    const expiresAtMs = replaces ? 0 : (held?.expiresAtMs ?? 0);
    const after = draft.size === 0 ? undefined : { value: noBytes, flags: collectionFlags(type), expiresAtMs };
    const isThere = this.#hold(state, after, draft);
    if (isThere) state.draft = draft;
    if (!replaces) this.#log.update(name, key, update);
    else if (isThere) this.#log.renew(name, key, update);
    else this.#log.delete(name, key);
    return okWith(0, outcome.said);
  }

  /** The log gets the items, not their origin: a later command of the transaction can replace the original collections. */
  #derive(state: KeyState, update: ItemsUpdate, derivation: Derivation): Reply {
    const read = (one: Uint8Array): Held['collection'] | null => {
      const { held } = this.#read(one);
      return held && (held.collection ?? null);
    };
    const derived = finish(derivingItems(this.#store, update.collection, derivation, read));
    if ('refusal' in derived) return derived.refusal;
    Allowance.current?.keep(derived.bytes + derived.size * objectBytes);
    const items = derived.range(0, derived.size);
    const operation: OwnOperation =
      update.collection === CollectionType.list
        ? { type: ItemsOperationType.insert, at: 0, elements: items.map(({ value }) => value) }
        : { type: ItemsOperationType.put, items, rules: 0 };
    return this.#changeItems(state, { ...update, operation }, operation);
  }

  /** Moves an item in two steps, because the log contains the changes of each key in their order. */
  #transfer(source: KeyState, update: ItemsUpdate, { to, member, from, at }: Transfer): Reply {
    const { collection: type } = update;
    if (!source.held) return missing;
    const target = this.#read(to);
    const { collection } = source.held;
    if (collection?.type !== type || (target.held && target.held.collection?.type !== type)) return wrongType;
    const isList = type === CollectionType.list;
    const moved = isList ? collection.at(from === 0 ? 0 : collection.size - 1) : collection.find(member);
    if (!moved) return missing;
    const change = (one: KeyState, event: ItemsUpdate['event'], operation: OwnOperation): Reply =>
      this.#changeItems(
        one,
        { type: UpdateType.items, collection: type, event, operation, replaces: false },
        operation,
      );
    if (isList) {
      change(
        source,
        from === 0 ? 'lpop' : 'rpop',
        cut({ by: 'rank', from: 0, to: -1 }, { most: 1, isReverse: from !== 0 }),
      );
      change(target, at === 0 ? 'lpush' : 'rpush', { type: ItemsOperationType.insert, at, elements: [moved.value] });
    } else {
      change(source, 'srem', { type: ItemsOperationType.remove, members: [member] });
      change(target, 'sadd', { type: ItemsOperationType.put, items: [moved], rules: 0 });
    }
    return { type: ReplyType.ok, revision: 0, value: moved.value };
  }

  #move(source: KeyState, update: MoveUpdate): Reply {
    const { isCareful, keeps } = update;
    const { held } = source;
    if (!held) return missing;
    const target = this.#read(update.to);
    if (isCareful && target.held) return { type: ReplyType.preconditionFailed, revision: target.held.revision };
    if (source === target) return done;
    // Later changes of one copy must not change the other one.
    const draft = keeps ? held.collection?.draft() : source.draft;
    if (!keeps) this.#hold(source, undefined);
    if (this.#hold(target, held, draft ?? held.collection)) target.draft = draft;
    this.#log.move(source.name, source.key, target.name, update);
    return done;
  }

  #set(state: KeyState, value: Written, event?: ValueEvent): Reply {
    if (this.#hold(state, value)) this.#log.set(state.name, state.key, value, event);
    else this.#log.delete(state.name, state.key);
    return done;
  }

  #delete(state: KeyState): Reply {
    this.#hold(state, undefined);
    this.#log.delete(state.name, state.key);
    return done;
  }

  #clear(database: number): void {
    this.#isChanged = true;
    this.#part.isCleared = true;
    this.#cleared.add(database);
    for (const state of this.#keys.values()) {
      if (databaseOf(state.key) !== database) continue;
      state.held = undefined;
      state.draft = undefined;
      state.isWritten = false;
    }
  }

  #read(key: Uint8Array): KeyState {
    // A command often uses its key several times.
    if (key !== this.#lastKey) this.#last = this.#stateOf(key);
    this.#lastKey = key;
    return this.#last!;
  }

  /** The first read of a key adds its check, unless its database was cleared. */
  #stateOf(key: Uint8Array): KeyState {
    const name = nameOf(key);
    const known = this.#keys.get(name);
    if (known) return known;
    if (this.#keys.size >= mostKeys)
      throw new RespError(`ERR a transaction or script reads and writes at most ${mostKeys} keys; divide it`);
    let found: Found | undefined;
    if (this.#cleared.size === 0 || !this.#cleared.has(databaseOf(key))) {
      found = this.#find(key);
      this.#checks.push({
        key,
        condition: found ? { type: ConditionType.revision, revision: found.revision } : absent,
      });
    }
    const held = found && stored(found);
    Allowance.current?.keep(held?.value.length ?? 0);
    const state = { key, name, wasThere: held !== undefined, held, draft: undefined, isWritten: false };
    this.#keys.set(name, state);
    return state;
  }

  /** Changes what later commands see. Returns false if the key does not exist afterwards. */
  #hold(state: KeyState, written: Written | undefined, collection?: Held['collection']): boolean {
    const isThere = written !== undefined && !hasExpired(written.expiresAtMs, this.#nowMs);
    Allowance.current?.keep((isThere ? written.value.length : 0) - (state.held?.value.length ?? 0));
    state.held = isThere
      ? { value: written.value, flags: written.flags, expiresAtMs: written.expiresAtMs, revision: pending, collection }
      : undefined;
    // The draft is outdated if the key now has another collection, such as that of a renamed key.
    if (state.held?.collection !== state.draft) state.draft = undefined;
    state.isWritten = true;
    this.#isChanged = true;
    this.#part.names.push(state.name);
    return isThere;
  }
}

/** The reply if a condition does not hold. */
function failed({ held }: KeyState, condition: Condition | undefined): Reply | undefined {
  if (!condition) return undefined;
  const { type, revision } = condition;
  const holds =
    type === ConditionType.absent
      ? !held
      : type === ConditionType.present
        ? held !== undefined
        : held?.revision === revision;
  return holds ? undefined : { type: ReplyType.preconditionFailed, revision: held?.revision ?? 0 };
}

/** A found entry as the store keeps it. The value may begin with the media type. */
function stored(found: Found): Held {
  const { collection, flags, expiresAtMs, revision } = found;
  const value = collection
    ? noBytes
    : hasTypePrefix(flags)
      ? typedValue(found.contentType, found.value).value
      : found.value;
  return { value, flags, expiresAtMs, revision, collection };
}
