import {
  type Collection,
  type CollectionDraft,
  CollectionType,
  collectionTypeOf,
  equalBytes,
  finish,
  type Item,
  item,
  noBytes,
} from '@dcache/base';
import {
  databaseOf,
  type ItemsEvent,
  type ItemsOperation,
  ItemsOperationType,
  type ItemsUpdate,
  type MoveUpdate,
  PutRule,
  type Reply,
  ReplyType,
} from '@dcache/protocol/commands';
import type { SetResult, Store } from '@dcache/store';
import type { Change, ChangeKind } from './changes.js';
import { derivingItems, isDerivation } from './derived-items.js';
import { applyItems, applyTransfer, type Derivation, type ItemsOutcome, type Transfer } from './items.js';
import { okWith } from './ok-with.js';
import type { Preparations } from './preparations.js';
import { refused } from './refused.js';

/** The parts of `CacheContent` that changes of collections use. */
export interface ContentHost {
  readonly store: Store;
  readonly preparations: Preparations;
  revision: number;
  /** Log time. */
  readonly stampMs: number;
  makeRoom(growth: number): SetResult;
  tell(kind: ChangeKind, key: Uint8Array, revision: number, more?: Pick<Change, 'by'>): void;
}

const notFound: Reply = { type: ReplyType.notFound, revision: 0 };
const wrongType: Reply = { type: ReplyType.wrongType, revision: 0 };

/** Applies a change of a collection, and reports what has changed. */
export function updateItems(host: ContentHost, key: Uint8Array, update: ItemsUpdate): Reply {
  const { store } = host;
  const { collection, operation, replaces } = update;
  // As in Redis, the types count only if there is something to move.
  if (operation.type === ItemsOperationType.transfer && !store.has(key)) return notFound;
  const target = operation.type === ItemsOperationType.transfer ? operation.to : key;
  if (!replaces && hasOtherType(store, key, collection)) return wrongType;
  if (operation.type === ItemsOperationType.transfer && hasOtherType(store, target, collection)) return wrongType;
  if (isDerivation(operation)) return storeDerived(host, key, update, operation);
  const added = addedBy(store, key, operation);
  if (added.length > 0) {
    const room = host.makeRoom(store.growthOf(target, collection, added));
    if (room !== 'stored') return refused(room);
  }
  const isGone = replaces && store.delete(key);
  const outcome =
    operation.type === ItemsOperationType.transfer
      ? transfer(host, key, update, operation)
      : (applyPrepared(host, key, update) ?? edit(host, key, update, (draft) => applyItems(draft, operation)));
  if ('refusal' in outcome) return outcome.refusal;
  const { isChanged, isTargetChanged, said } = outcome;
  if (isChanged) tellChanged(host, key, update, isTargetChanged);
  else if (isGone) host.tell('delete', key, ++host.revision);
  else return okWith(store.peekMeta(key)?.revision ?? 0, said);
  return okWith(host.revision, said);
}

function hasOtherType(store: Store, key: Uint8Array, type: CollectionType): boolean {
  const meta = store.peekMeta(key);
  return meta !== undefined && collectionTypeOf(meta.flags) !== type;
}

/** Stores the result of an update if it was computed before. */
function applyPrepared(host: ContentHost, key: Uint8Array, update: ItemsUpdate): ItemsOutcome | undefined {
  const prepared = host.preparations.take(host.store, key, update);
  if (!prepared?.collection || !prepared.outcome) return undefined;
  const { collection, outcome } = prepared;
  if (!('isChanged' in outcome && outcome.isChanged)) {
    host.store.discard(collection);
    return outcome;
  }
  return edit(host, key, update, (draft) => {
    draft.become(collection);
    return outcome;
  });
}

/** Stores a collection that is created from those of other keys. */
function storeDerived(host: ContentHost, key: Uint8Array, update: ItemsUpdate, operation: Derivation): Reply {
  const { store } = host;
  const read = (one: Uint8Array): Collection | null | undefined => {
    const found = store.get(one);
    return found && (found.collection ?? null);
  };
  const prepared = host.preparations.take(store, key, update);
  const derived =
    prepared?.collection ?? prepared?.outcome ?? finish(derivingItems(store, update.collection, operation, read));
  if ('refusal' in derived) return derived.refusal;
  const count = derived.size;
  const room = count === 0 ? 'stored' : makeRoomFor(host, key, store.growthOfNew(key, derived));
  if (room !== 'stored') {
    store.discard(derived);
    return refused(room);
  }
  const isGone = store.delete(key);
  store.assign(key, derived, { revision: host.revision + 1, expiresAtMs: expiresAt(host, update) });
  if (count > 0) tellChanged(host, key, update);
  else if (isGone) host.tell('delete', key, ++host.revision);
  return { type: ReplyType.ok, revision: count > 0 || isGone ? host.revision : 0, count };
}

/** Makes room for a new entry of a key. The entry that it replaces gives its own room. */
function makeRoomFor(host: ContentHost, key: Uint8Array, bytes: number): SetResult {
  const { store } = host;
  if (bytes > store.stats().maxBytes) return 'too-large';
  const oldBytes = store.sizeOf(key);
  const room = host.makeRoom(Math.max(0, bytes - oldBytes));
  // The old entry may have been evicted, and its room used.
  return room === 'stored' && oldBytes > 0 && !store.has(key) ? host.makeRoom(bytes) : room;
}

function expiresAt({ stampMs }: ContentHost, { newTtlMs }: ItemsUpdate): number {
  return newTtlMs === undefined ? 0 : Math.min(stampMs + newTtlMs, Number.MAX_SAFE_INTEGER);
}

/** Changes the collection of a key. `writes` is the number of revisions that the whole update has used then. */
function edit(
  host: ContentHost,
  key: Uint8Array,
  update: ItemsUpdate,
  change: (draft: CollectionDraft) => ItemsOutcome,
  writes: 1 | 2 = 1,
): ItemsOutcome {
  let outcome: ItemsOutcome | undefined;
  const hasChanged = (draft: CollectionDraft): boolean => {
    outcome = change(draft);
    return 'isChanged' in outcome && (writes === 1 ? outcome.isChanged : outcome.isTargetChanged === true);
  };
  host.store.edit(key, update.collection, host.revision + writes, hasChanged, expiresAt(host, update));
  return outcome!;
}

function transfer(host: ContentHost, key: Uint8Array, update: ItemsUpdate, operation: Transfer): ItemsOutcome {
  if (equalBytes(key, operation.to)) return edit(host, key, update, (draft) => applyTransfer(draft, draft, operation));
  return edit(host, key, update, (source) =>
    edit(host, operation.to, update, (target) => applyTransfer(source, target, operation), 2),
  );
}

/** Gives an entry another key, or copies it. */
export function moveEntry(host: ContentHost, key: Uint8Array, { to, isCareful, keeps }: MoveUpdate): Reply {
  const { store } = host;
  const target = store.peekMeta(to);
  if (isCareful && target && store.has(key)) return { type: ReplyType.preconditionFailed, revision: target.revision };
  const room = host.makeRoom(Math.max(0, to.length - key.length) + (keeps ? store.sizeOf(key) : 0));
  if (room !== 'stored') return refused(room);
  const meta = store.peekMeta(key);
  if (!meta) return notFound;
  if (equalBytes(key, to)) return { type: ReplyType.ok, revision: meta.revision };
  host.revision++;
  const isRename = databaseOf(key) === databaseOf(to);
  if (keeps) store.copy(key, to, host.revision);
  else {
    store.move(key, to, host.revision);
    host.tell('delete', key, host.revision, { by: isRename ? 'rename_from' : 'move_from' });
  }
  host.tell('set', to, host.revision, { by: keeps ? 'copy_to' : isRename ? 'rename_to' : 'move_to' });
  return { type: ReplyType.ok, revision: host.revision };
}

/** The items that an operation can add to the collection of its key, or of the other key of a transfer. */
function addedBy(store: Store, key: Uint8Array, operation: ItemsOperation): readonly Item[] {
  switch (operation.type) {
    case ItemsOperationType.put:
      return (operation.rules & PutRule.add) === 0
        ? operation.items
        : operation.items.map(({ member }) => item(member, longest));
    case ItemsOperationType.insert:
      return operation.elements.map((element) => item(noBytes, element));
    case ItemsOperationType.replace:
    case ItemsOperationType.beside:
      return [item(noBytes, operation.element)];
    case ItemsOperationType.transfer: {
      const source = store.get(key)?.collection;
      if (source?.type !== CollectionType.list) return [item(operation.member)];
      const moved = source?.at(operation.from === 0 ? 0 : source.size - 1);
      return moved ? [moved] : [];
    }
    case ItemsOperationType.remove:
    case ItemsOperationType.cut:
    case ItemsOperationType.drop:
    case ItemsOperationType.combine:
    case ItemsOperationType.select:
    case ItemsOperationType.sort:
      return [];
  }
}

/** Stands for a decimal integer of 64 bits, which has at most this length. */
const longest = new Uint8Array(20);

/** Reports a change, in the order of Redis: an element is in its new list before it leaves the old one. */
function tellChanged(
  host: ContentHost,
  key: Uint8Array,
  { collection, event, operation }: ItemsUpdate,
  isTargetChanged = true,
): void {
  const revision = ++host.revision;
  const isAdding = operation.type === ItemsOperationType.put || operation.type === ItemsOperationType.insert;
  if (isAdding) return host.tell('set', key, revision, { by: event });
  if (operation.type !== ItemsOperationType.transfer) return tellItems(host, key, revision, event);
  const { to, from, at } = operation;
  // Moving an element within a list is one write.
  if (!equalBytes(key, to) && isTargetChanged) host.revision++;
  if (collection !== CollectionType.list) {
    tellItems(host, key, revision, 'srem');
    if (isTargetChanged) tellItems(host, to, host.revision, 'sadd');
  } else {
    tellItems(host, to, host.revision, at === 0 ? 'lpush' : 'rpush');
    tellItems(host, key, revision, from === 0 ? 'lpop' : 'rpop');
  }
}

function tellItems(host: ContentHost, key: Uint8Array, revision: number, by: ItemsEvent): void {
  host.tell('set', key, revision, { by });
  if (!host.store.has(key)) host.tell('delete', key, revision);
}
