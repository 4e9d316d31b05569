/** The operations on expiry times of the fields of a hash. */
import type { CollectionDraft, Item } from '@dcache/base';
import {
  ExpiryType,
  FieldOutcome,
  type ItemsEvent,
  type ItemsOperation,
  ItemsOperationType,
  itemsValue,
  PutRule,
} from '@dcache/protocol/commands';
import { hasExpired } from '@dcache/store';
import { nameOf } from '../key-name.js';
import { expiresAt, mayExpire } from '../updates.js';
import type { FieldsOperation, ItemsOutcome } from './items.js';

type Expire = Extract<FieldsOperation, { readonly type: typeof ItemsOperationType.expire }>;
type PutTimed = Exclude<FieldsOperation, Expire>;

export function timesFields(operation: ItemsOperation): operation is FieldsOperation {
  return operation.type === ItemsOperationType.expire || operation.type === ItemsOperationType.putTimed;
}

/** `event` is that of the update. The result depends only on the arguments. */
export function applyFields(
  draft: CollectionDraft,
  operation: FieldsOperation,
  event: ItemsEvent,
  stampMs: number,
): ItemsOutcome {
  if (operation.type === ItemsOperationType.expire) return expire(draft, operation, stampMs);
  const effect = effectOf(operation, stampMs);
  const events = operation.expiry && effect !== 'hpersist' ? [event, effect] : [event];
  const isSet = putTimed(draft, operation, stampMs);
  return { isChanged: isSet && operation.items.length > 0, said: { count: Number(isSet) }, events };
}

/** The name of what an operation does with the times, as in Redis. */
export function effectOf({ expiry }: FieldsOperation, stampMs: number): 'hexpire' | 'hpersist' | 'hdel' {
  if (!expiry) return 'hexpire';
  const atMs = expiresAt(expiry, 0, stampMs);
  return atMs === 0 ? 'hpersist' : hasExpired(atMs, stampMs) ? 'hdel' : 'hexpire';
}

function expire(draft: CollectionDraft, operation: Expire, stampMs: number): ItemsOutcome {
  const { members, expiry, only, isReturned } = operation;
  const found: readonly Item[] = isReturned
    ? [...new Map(members.map((member) => [nameOf(member), member])).values()].flatMap((one) => draft.find(one) ?? [])
    : [];
  const outcomes = Uint8Array.from(members, (member): FieldOutcome => {
    if (!draft.has(member)) return FieldOutcome.missing;
    const oldMs = draft.expiryOf(member);
    const atMs = expiresAt(expiry, oldMs, stampMs);
    if (!mayExpire(only, oldMs, atMs)) return FieldOutcome.unchanged;
    return setTime(draft, member, atMs, stampMs) ? FieldOutcome.changed : FieldOutcome.deleted;
  });
  return {
    isChanged: outcomes.includes(FieldOutcome.changed) || outcomes.includes(FieldOutcome.deleted),
    said: { value: isReturned ? itemsValue(found, draft.type) : outcomes },
    events: [effectOf(operation, stampMs)],
  };
}

/** Returns whether the rules hold. */
function putTimed(draft: CollectionDraft, { items, rules, expiry }: PutTimed, stampMs: number): boolean {
  if (rules !== 0 && items.some(({ member }) => draft.has(member) !== (rules === PutRule.present))) return false;
  for (const one of items) {
    const oldMs = expiry?.type === ExpiryType.keep ? draft.expiryOf(one.member) : 0;
    const atMs = expiry ? expiresAt(expiry, oldMs, stampMs) : one.score;
    draft.put(one);
    if (atMs !== 0) setTime(draft, one.member, atMs, stampMs);
  }
  return true;
}

/** Returns false if the time has passed. Then the field is deleted. */
function setTime(draft: CollectionDraft, member: Uint8Array, atMs: number, stampMs: number): boolean {
  if (hasExpired(atMs, stampMs)) return !draft.remove(member);
  draft.expire(member, atMs);
  return true;
}
