/**
 * Applies collection updates and moves to a `Keyspace`: checks types, makes room, assigns revisions and reports the
 * changes. A prepared result was computed before its update reached the log (see `preparations.ts`). A refusal is a
 * reply that is returned without applying the update.
 */

import {
  assert,
  type Collection,
  type CollectionDraft,
  CollectionType,
  collectionTypeOf,
  equalBytes,
  finish,
} from '#base';
import {
  databaseOf,
  type ItemsEvent,
  ItemsOperationType,
  type ItemsUpdate,
  type MoveUpdate,
  type Reply,
  ReplyType,
} from '#protocol/commands';
import { type EntryTable, expiresAfter, type Keyspace } from '../keyspace.ts';
import { okWith } from '../ok-with.ts';
import { deriveItemsInSteps, isDerivation } from './derived-items.ts';
import { applyFieldsInSteps, isFieldsOperation } from './fields.ts';
import {
  applyItems,
  applyTransfer,
  type Derivation,
  type ItemsOutcome,
  type Prepared,
  type Transfer,
} from './items.ts';

const notFound: Reply = { type: ReplyType.notFound, revision: 0 };
const wrongType: Reply = { type: ReplyType.wrongType, revision: 0 };

/** Applies a collection update and reports the resulting changes. */
export function updateItems(keyspace: Keyspace, key: Uint8Array, update: ItemsUpdate): Reply {
  const { entries } = keyspace;
  const { collection, operation, replaces } = update;
  // As in Redis, a missing source takes precedence over type errors.
  if (operation.type === ItemsOperationType.transfer && !entries.peekMeta(key)) return notFound;
  if (!replaces && hasOtherType(entries, key, collection)) return wrongType;
  if (operation.type === ItemsOperationType.transfer && hasOtherType(entries, operation.to, collection))
    return wrongType;
  if (isDerivation(operation)) return storeDerived(keyspace, key, update, operation);
  const prepared = keyspace.takePrepared(key, update);
  const revisionBeforeReserve = prepared && entries.peekMeta(key)?.revision;
  const refusal = keyspace.limiter?.reserveForItems(key, update, prepared?.timed);
  // Making room may have evicted the collection, which invalidates the prepared result.
  const canUsePrepared = prepared && !refusal && entries.peekMeta(key)?.revision === revisionBeforeReserve;
  if (prepared?.collection && !canUsePrepared) entries.discard(prepared.collection);
  if (refusal) return refusal;
  const wasDeleted = replaces ? entries.delete(key) : false;
  let outcome: ItemsOutcome;
  if (canUsePrepared) outcome = applyPrepared(keyspace, key, update, prepared);
  else if (operation.type === ItemsOperationType.transfer) outcome = transfer(keyspace, key, update, operation);
  else
    outcome = edit(keyspace, key, update, (draft) =>
      isFieldsOperation(operation)
        ? finish(applyFieldsInSteps(draft, operation, update.event, keyspace.stampMs))
        : applyItems(draft, operation),
    );
  if ('refusal' in outcome) return outcome.refusal;
  const { isChanged, isTargetChanged, replyFields, events } = outcome;
  if (isChanged && events) reportItemEvents(keyspace, key, ++keyspace.revision, ...events);
  else if (isChanged) commitUpdate(keyspace, key, update, isTargetChanged);
  else if (wasDeleted) keyspace.emitChange('delete', key, ++keyspace.revision);
  else return okWith(entries.peekMeta(key)?.revision ?? 0, replyFields);
  return okWith(keyspace.revision, replyFields);
}

function hasOtherType(entries: EntryTable, key: Uint8Array, type: CollectionType): boolean {
  const meta = entries.peekMeta(key);
  return meta !== undefined && collectionTypeOf(meta.flags) !== type;
}

/** Stores an update's precomputed result. */
function applyPrepared(keyspace: Keyspace, key: Uint8Array, update: ItemsUpdate, prepared: Prepared): ItemsOutcome {
  const { collection, outcome } = prepared;
  assert(collection !== undefined && outcome !== undefined, 'a prepared change must have a collection and an outcome');
  // Call `edit` even if nothing changed, because it removes the key's entry if that has expired.
  return edit(keyspace, key, update, (draft) => {
    if ('isChanged' in outcome && outcome.isChanged) draft.become(collection);
    else keyspace.entries.discard(collection);
    return outcome;
  });
}

/** Stores a collection that is derived from other keys. */
function storeDerived(keyspace: Keyspace, key: Uint8Array, update: ItemsUpdate, operation: Derivation): Reply {
  const { entries } = keyspace;
  // Returns undefined for a missing key, and null for a plain value.
  const read = (sourceKey: Uint8Array): Collection | null | undefined => {
    const found = entries.borrow(sourceKey);
    return found && (found.collection ?? null);
  };
  const prepared = keyspace.takePrepared(key, update);
  // A prepared result without a collection is a refusal.
  const derived =
    prepared?.collection ??
    prepared?.outcome ??
    finish(deriveItemsInSteps(entries, update.collection, operation, read));
  if ('refusal' in derived) return derived.refusal;
  const count = derived.size;
  const refusal = count === 0 ? undefined : keyspace.limiter?.reserveForCollection(key, derived);
  if (refusal) {
    entries.discard(derived);
    return refusal;
  }
  const wasDeleted = entries.delete(key);
  // An empty result creates no entry, so the key stays deleted.
  entries.assign(key, derived, { revision: keyspace.revision + 1, expiresAtMs: newEntryExpiryMs(keyspace, update) });
  if (count > 0) commitUpdate(keyspace, key, update);
  else if (wasDeleted) keyspace.emitChange('delete', key, ++keyspace.revision);
  return { type: ReplyType.ok, revision: count > 0 || wasDeleted ? keyspace.revision : 0, count };
}

function newEntryExpiryMs({ stampMs }: Keyspace, { newTtlMs }: ItemsUpdate): number {
  return newTtlMs === undefined ? 0 : expiresAfter(stampMs, newTtlMs);
}

/**
 * Edits a key's collection. If it changes, it gets the next revision. The destination of a transfer gets the one after
 * that, because the source is written first. `change` receives a mutable draft of the collection, which is empty if the
 * key is missing. The caller must advance `keyspace.revision`.
 */
function edit(
  keyspace: Keyspace,
  key: Uint8Array,
  update: ItemsUpdate,
  change: (draft: CollectionDraft) => ItemsOutcome,
  role: 'source' | 'destination' = 'source',
): ItemsOutcome {
  const revisionOffset = role === 'source' ? 1 : 2;
  let outcome: ItemsOutcome | undefined;
  const applyChange = (draft: CollectionDraft): boolean => {
    outcome = change(draft);
    return 'isChanged' in outcome && (role === 'source' ? outcome.isChanged : outcome.isTargetChanged === true);
  };
  keyspace.entries.edit(
    key,
    update.collection,
    keyspace.revision + revisionOffset,
    applyChange,
    newEntryExpiryMs(keyspace, update),
  );
  return outcome!;
}

function transfer(keyspace: Keyspace, key: Uint8Array, update: ItemsUpdate, operation: Transfer): ItemsOutcome {
  if (equalBytes(key, operation.to))
    return edit(keyspace, key, update, (draft) => applyTransfer(draft, draft, operation));
  return edit(keyspace, key, update, (source) =>
    edit(keyspace, operation.to, update, (target) => applyTransfer(source, target, operation), 'destination'),
  );
}

/** Renames, moves or copies an entry. */
export function moveEntry(
  keyspace: Keyspace,
  key: Uint8Array,
  { to, isCareful: refusesOverwrite, keeps: keepsSource }: MoveUpdate,
): Reply {
  const { entries } = keyspace;
  const target = entries.peekMeta(to);
  if (refusesOverwrite && target && entries.peekMeta(key))
    return { type: ReplyType.preconditionFailed, revision: target.revision };
  const refusal = keyspace.limiter?.reserveForMove(key, to, keepsSource === true);
  if (refusal) return refusal;
  // Look up the source only now, because making room may have evicted it.
  const meta = entries.peekMeta(key);
  if (!meta) return notFound;
  if (equalBytes(key, to)) return { type: ReplyType.ok, revision: meta.revision };
  keyspace.revision++;
  // Redis calls a move within one database a rename.
  const isRename = databaseOf(key) === databaseOf(to);
  if (keepsSource) entries.copy(key, to, keyspace.revision);
  else {
    entries.move(key, to, keyspace.revision);
    keyspace.emitChange('delete', key, keyspace.revision, { by: isRename ? 'rename_from' : 'move_from' });
  }
  const moveEvent = isRename ? 'rename_to' : 'move_to';
  keyspace.emitChange('set', to, keyspace.revision, { by: keepsSource ? 'copy_to' : moveEvent });
  return { type: ReplyType.ok, revision: keyspace.revision };
}

/** Advances the revision and reports an update's events in Redis's order: for a list move, the push comes first. */
function commitUpdate(
  keyspace: Keyspace,
  key: Uint8Array,
  { collection, event, operation }: ItemsUpdate,
  isTargetChanged = true,
): void {
  const revision = ++keyspace.revision;
  const isAdding = operation.type === ItemsOperationType.put || operation.type === ItemsOperationType.insert;
  // Adding cannot empty the collection, so no deletion can follow.
  if (isAdding) return keyspace.emitChange('set', key, revision, { by: event });
  if (operation.type !== ItemsOperationType.transfer) return reportItemEvents(keyspace, key, revision, event);
  const { to, from, at } = operation;
  // Moving an element within a list is one write.
  if (!equalBytes(key, to) && isTargetChanged) keyspace.revision++;
  if (collection !== CollectionType.list) {
    reportItemEvents(keyspace, key, revision, 'srem');
    if (isTargetChanged) reportItemEvents(keyspace, to, keyspace.revision, 'sadd');
  } else {
    // For both `at` and `from`, 0 is the head of the list, and any other value is its tail.
    reportItemEvents(keyspace, to, keyspace.revision, at === 0 ? 'lpush' : 'rpush');
    reportItemEvents(keyspace, key, revision, from === 0 ? 'lpop' : 'rpop');
  }
}

/** Reports events for a collection, followed by a deletion if it has become empty. */
function reportItemEvents(
  keyspace: Keyspace,
  key: Uint8Array,
  revision: number,
  ...events: readonly ItemsEvent[]
): void {
  for (const by of events) keyspace.emitChange('set', key, revision, { by });
  if (!keyspace.entries.peekMeta(key)) keyspace.emitChange('delete', key, revision);
}
