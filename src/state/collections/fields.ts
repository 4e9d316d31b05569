/**
 * The operations for hash field expiry: `expire` changes the expiry of existing fields, and `putTimed` writes fields
 * with an expiry. A draft is a mutable hash, and `stampMs` is the current log time, the clock that all nodes share. The
 * generators yield between steps, so that long operations can be paused.
 */
import { ByteWriter, type Collection, type CollectionDraft, type Steps, TextSet, writeItem } from '#base';
import {
  atTime,
  ExpiryType,
  FieldOutcome,
  type ItemsEvent,
  type ItemsOperation,
  ItemsOperationType,
  type ItemsUpdate,
  PutRule,
} from '#protocol/commands';
import { hasExpired } from '#store';
import { nameOf } from '../key-name.ts';
import { expiresAfter } from '../keyspace.ts';
import { expiresAt, mayExpire } from '../updates.ts';
import { type FieldsOperation, type ItemsOutcome, itemsPerStep } from './items.ts';

/** The expiry time of a field that never expires. */
const noExpiry = 0;

type Expire = Extract<FieldsOperation, { readonly type: typeof ItemsOperationType.expire }>;
type PutTimed = Exclude<FieldsOperation, Expire>;

export function isFieldsOperation(operation: ItemsOperation): operation is FieldsOperation {
  return operation.type === ItemsOperationType.expire || operation.type === ItemsOperationType.putTimed;
}

/** Applies a field expiry operation deterministically, in steps. `event` is the enclosing update's event name. */
export function* applyFieldsInSteps(
  draft: CollectionDraft,
  operation: FieldsOperation,
  event: ItemsEvent,
  stampMs: number,
): Steps<ItemsOutcome> {
  if (operation.type === ItemsOperationType.expire) return yield* expire(draft, operation, stampMs);
  const effect = effectOf(operation, stampMs);
  const events = operation.expiry && effect !== 'hpersist' ? [event, effect] : [event];
  const wasWritten = yield* putTimed(draft, operation, stampMs);
  return { isChanged: wasWritten && operation.items.length > 0, replyFields: { count: Number(wasWritten) }, events };
}

/** Returns the Redis event name for an operation's effect on field expiry times. */
export function effectOf({ expiry }: FieldsOperation, stampMs: number): 'hexpire' | 'hpersist' | 'hdel' {
  if (!expiry) return 'hexpire';
  const atMs = expiresAt(expiry, noExpiry, stampMs);
  if (atMs === noExpiry) return 'hpersist';
  return hasExpired(atMs, stampMs) ? 'hdel' : 'hexpire';
}

/** Returns the relative TTL that an update sets on hash fields, or undefined if it sets none. */
export function fieldTtlMs({ operation }: ItemsUpdate): number | undefined {
  return isFieldsOperation(operation) && operation.expiry?.type === ExpiryType.after ? operation.expiry.ms : undefined;
}

/** Converts a relative field TTL to an absolute time from `stampMs`, so that applying it later does not extend it. */
export function withAbsoluteExpiry(update: ItemsUpdate, stampMs: number): ItemsUpdate {
  const ttlMs = fieldTtlMs(update);
  if (ttlMs === undefined) return update;
  const operation = { ...(update.operation as FieldsOperation), expiry: atTime(expiresAfter(stampMs, ttlMs)) };
  return { ...update, operation };
}

/** Returns the first log time after `stampMs` at which the operation's result may differ, or Infinity if none. */
export function nextEffectMs(operation: FieldsOperation, stampMs: number): number {
  const futureOrInfinity = (atMs: number): number => (atMs > stampMs ? atMs : Number.POSITIVE_INFINITY);
  const { expiry } = operation;
  // A relative TTL gives a different expiry time in every millisecond.
  if (expiry)
    return expiry.type === ExpiryType.after ? stampMs + 1 : futureOrInfinity(expiresAt(expiry, noExpiry, stampMs));
  // Without a common expiry, each item's score holds its own expiry time.
  return (operation as PutTimed).items.reduce(
    (minMs, item) => Math.min(minMs, futureOrInfinity(item.score)),
    Number.POSITIVE_INFINITY,
  );
}

/** Returns the fields on which an operation may set an expiry time. */
export function* timedFields(
  hash: Collection | undefined,
  operation: FieldsOperation,
  stampMs: number,
): Steps<readonly Uint8Array[]> {
  if (effectOf(operation, stampMs) !== 'hexpire') return [];
  if (operation.type === ItemsOperationType.putTimed) return operation.items.map(({ member }) => member);
  const fields: Uint8Array[] = [];
  yield* visitInSteps(operation.members, (member) => {
    if (hash?.has(member)) fields.push(member);
  });
  return fields;
}

function* visitInSteps<T>(all: readonly T[], visit: (element: T, at: number) => void): Steps<void> {
  for (let at = 0; at < all.length; at++) {
    if (at > 0 && at % itemsPerStep === 0) yield;
    visit(all[at]!, at);
  }
}

/**
 * Changes the expiry of existing fields. The reply has one `FieldOutcome` per field, or with `isReturned`, the fields
 * as they were before.
 */
function* expire(draft: CollectionDraft, operation: Expire, stampMs: number): Steps<ItemsOutcome> {
  const { members, expiry, only, isReturned } = operation;
  const encodedFields = isReturned ? yield* encodeFields(draft, members) : undefined;
  const expireField = (member: Uint8Array): FieldOutcome => {
    if (!draft.has(member)) return FieldOutcome.missing;
    const oldAtMs = draft.expiryOf(member);
    const atMs = expiresAt(expiry, oldAtMs, stampMs);
    if (!mayExpire(only, oldAtMs, atMs)) return FieldOutcome.unchanged;
    return setFieldExpiry(draft, member, atMs, stampMs) ? FieldOutcome.changed : FieldOutcome.deleted;
  };
  const outcomes = new Uint8Array(members.length);
  yield* visitInSteps(members, (member, at) => {
    outcomes[at] = expireField(member);
  });
  return {
    isChanged: outcomes.includes(FieldOutcome.changed) || outcomes.includes(FieldOutcome.deleted),
    replyFields: { value: encodedFields ?? outcomes },
    events: [effectOf(operation, stampMs)],
  };
}

/** Encodes the requested fields, skipping missing fields and duplicates. */
function* encodeFields(hash: Collection, fields: readonly Uint8Array[]): Steps<Uint8Array> {
  const writer = new ByteWriter(64);
  const seen = new TextSet();
  yield* visitInSteps(fields, (field) => {
    const name = nameOf(field);
    const found = seen.has(name) ? undefined : hash.find(field);
    seen.add(name);
    if (found) writeItem(writer, hash.type, found);
  });
  return writer.copy();
}

/** Writes fields with their expiry times. Returns false and writes nothing if any field violates `rules`. */
function* putTimed(draft: CollectionDraft, { items, rules, expiry }: PutTimed, stampMs: number): Steps<boolean> {
  let satisfiesRules = true;
  if (rules !== 0) {
    // The rule is either that all fields exist, or that none does.
    const mustExist = rules === PutRule.present;
    yield* visitInSteps(items, ({ member }) => {
      satisfiesRules &&= draft.has(member) === mustExist;
    });
  }
  if (!satisfiesRules) return false;
  yield* visitInSteps(items, (item) => {
    const oldAtMs = expiry?.type === ExpiryType.keep ? draft.expiryOf(item.member) : noExpiry;
    // Without a common expiry, the item's score holds its expiry time.
    const atMs = expiry ? expiresAt(expiry, oldAtMs, stampMs) : item.score;
    draft.put(item);
    if (atMs !== noExpiry) setFieldExpiry(draft, item.member, atMs, stampMs);
  });
  return true;
}

/** Sets a field's expiry time. If that time has passed, deletes the field and returns false. */
function setFieldExpiry(draft: CollectionDraft, member: Uint8Array, atMs: number, stampMs: number): boolean {
  if (hasExpired(atMs, stampMs)) return !draft.remove(member);
  draft.expire(member, atMs);
  return true;
}
