/*
 * Applies each kind of write to a `Keyspace`. The result depends only on the arguments. A log written by any earlier
 * version must still produce the same state. Each change advances `keyspace.revision`, which becomes the key's
 * revision. `stampMs` is log time, the clock that all nodes share.
 */

import { assert } from '#base';
import {
  CommandType,
  type Condition,
  ConditionType,
  type DeleteCommand,
  type EntryWrite,
  type Reply,
  ReplyType,
  type SetCommand,
  type SetManyCommand,
  type UpdateCommand,
  UpdateType,
  type ValueEvent,
} from '#protocol/commands';
import { hasExpired } from '#store';
import { moveEntry, updateItems } from './collections/apply-items.ts';
import { type EntryContent, expiresAfter, type Keyspace } from './keyspace.ts';
import { okWith } from './ok-with.ts';
import { toRefusal } from './refused.ts';
import { applyUpdate, isOverwrite, type ValueUpdate } from './updates.ts';

/** Commands that write explicitly named keys. */
export type KeyWrite = SetCommand | DeleteCommand | UpdateCommand | SetManyCommand;

const ok = (revision: number): Reply => ({ type: ReplyType.ok, revision });
const notFound: Reply = { type: ReplyType.notFound, revision: 0 };
/** The change details of a write that also sets a TTL. */
const ttlDetails = { isTimed: true } as const;

/** Applies a write if its condition holds, and reports the changes that it makes. */
export function applyWrite(keyspace: Keyspace, command: KeyWrite): Reply {
  if (command.type === CommandType.setMany) return setMany(keyspace, command.sets);
  const { key } = command;
  const failure = checkCondition(keyspace, key, command.condition);
  if (failure) return failure;
  if (command.type === CommandType.set) return set(keyspace, command);
  if (command.type === CommandType.delete) {
    if (!keyspace.entries.delete(key)) return notFound;
    keyspace.emitChange('delete', key, ++keyspace.revision);
    return ok(keyspace.revision);
  }
  const { update } = command;
  if (update.type === UpdateType.items) return updateItems(keyspace, key, update);
  if (update.type === UpdateType.move) return moveEntry(keyspace, key, update);
  return updateValue(keyspace, key, update, command.newTtlMs);
}

/** Whether a condition holds for an entry. Pass revision 0 for a missing key. */
export function conditionHolds({ type, revision: required }: Condition, revision: number): boolean {
  if (type === ConditionType.revision) return revision === required;
  return (revision === 0) === (type === ConditionType.absent);
}

/** Returns the failure reply if the condition does not hold, or undefined if the write may proceed. */
export function checkCondition(
  { entries }: Keyspace,
  key: Uint8Array,
  condition: Condition | undefined,
): Reply | undefined {
  if (!condition) return undefined;
  const revision = entries.peekMeta(key)?.revision ?? 0;
  return conditionHolds(condition, revision) ? undefined : { type: ReplyType.preconditionFailed, revision };
}

/** Converts a write to an entry's content. Its TTL counts from the log time `stampMs`. */
export function toEntryContent({ value, ttlMs, flags }: EntryWrite, stampMs: number): EntryContent {
  return { value, flags, expiresAtMs: ttlMs === 0 ? 0 : expiresAfter(stampMs, ttlMs) };
}

/** Returns the Redis keyspace event name for a value update, or undefined to use the default name. */
export function eventOf(update: ValueUpdate): ValueEvent | undefined {
  switch (update.type) {
    case UpdateType.add:
      return 'incrby';
    case UpdateType.append:
      return 'append';
    case UpdateType.setRange:
      return update.event ?? 'setrange';
    case UpdateType.replace:
      return update.event;
    case UpdateType.expire:
      return undefined;
  }
}

function set(keyspace: Keyspace, entry: EntryWrite): Reply {
  const result = keyspace.put(entry.key, toEntryContent(entry, keyspace.stampMs));
  if (result !== 'stored') return toRefusal(result);
  keyspace.emitChange('set', entry.key, ++keyspace.revision, entry.ttlMs === 0 ? undefined : ttlDetails);
  return ok(keyspace.revision);
}

/**
 * Writes all entries or none. All conditions and the total size are checked before anything is written. If one entry
 * causes the failure, the reply's `count` is its index.
 */
function setMany(keyspace: Keyspace, sets: readonly EntryWrite[]): Reply {
  const { limiter } = keyspace;
  const tooLargeAt = limiter?.firstTooLarge(sets);
  for (let at = 0; at < sets.length; at++) {
    const failure = checkCondition(keyspace, sets[at]!.key, sets[at]!.condition);
    if (failure) return { ...failure, count: at };
    if (at === tooLargeAt) return { type: ReplyType.tooLarge, revision: 0, count: at };
  }
  const refusal = limiter?.reserveForAll(sets);
  if (refusal) return refusal;
  for (const entry of sets) {
    const { type } = set(keyspace, entry);
    if (type !== ReplyType.ok) assert(false, `a set that passed the capacity check returned reply type ${type}`);
  }
  return ok(keyspace.revision);
}

/** Updates a string value or an entry's expiry. `newTtlMs` is the TTL for a key that the update creates. */
function updateValue(keyspace: Keyspace, key: Uint8Array, update: ValueUpdate, newTtlMs: number | undefined): Reply {
  const { entries, stampMs } = keyspace;
  const entry = isOverwrite(update) ? undefined : entries.borrow(key);
  const newExpiresAtMs = newTtlMs === undefined ? 0 : expiresAfter(stampMs, newTtlMs);
  const outcome = applyUpdate(entry, update, stampMs, newExpiresAtMs);
  if ('refusal' in outcome) return outcome.refusal;
  if ('write' in outcome) {
    const result = keyspace.put(key, outcome.write);
    if (result !== 'stored') return toRefusal(result);
    const { expiresAtMs } = outcome.write;
    const hasEventName = 'event' in update && update.event !== undefined;
    // Report that a TTL was set, unless the update names its own event.
    const isTimed = !hasEventName && 'expiry' in update && update.expiry.ms !== 0 && expiresAtMs !== 0;
    keyspace.emitChange('set', key, ++keyspace.revision, { by: eventOf(update), isTimed });
    // The expiry time has already passed, so the store did not keep the entry.
    if (hasExpired(expiresAtMs, stampMs)) keyspace.emitChange('expired', key, keyspace.revision);
    return okWith(keyspace.revision, outcome.replyFields);
  }
  // Only the expiry changes. A time in the past deletes the entry, and 0 removes its TTL.
  const { expiresAtMs } = outcome;
  entries.expire(key, { revision: ++keyspace.revision, expiresAtMs });
  const kind = hasExpired(expiresAtMs, stampMs) ? 'delete' : 'expire';
  keyspace.emitChange(kind, key, keyspace.revision, { by: expiresAtMs === 0 ? 'persist' : undefined });
  return okWith(keyspace.revision, { count: 1 });
}
