/**
 * Applies operations to the items of a hash, set, sorted set, list or stream. A draft is a mutable collection, and a
 * rank is an item's zero-based position. The generators yield between steps, so that long operations can be paused.
 */

import {
  ByteWriter,
  type Collection,
  type CollectionDraft,
  CollectionType,
  finish,
  type Item,
  item,
  noBytes,
  type Steps,
  utf8,
  writeItem,
} from '#base';
import {
  type ItemRange,
  type ItemsEvent,
  type ItemsOperation,
  ItemsOperationType,
  isInteger64,
  itemsValue,
  PutRule,
  parseInteger,
  type Reply,
  ReplyType,
} from '#protocol/commands';
import type { ReplyFields } from '../ok-with.ts';
import { randomRanksInSteps } from './random-ranks.ts';

/** Operations on a single key that do not depend on log time. */
export type SingleKeyOperation = Exclude<
  ItemsOperation,
  { readonly type: typeof ItemsOperationType.transfer | Derivation['type'] | FieldsOperation['type'] }
>;
/** The operations that depend on log time: see `fields.ts`. */
export type FieldsOperation = Extract<
  ItemsOperation,
  { readonly type: typeof ItemsOperationType.expire | typeof ItemsOperationType.putTimed }
>;
/** The operations that derive a collection from other keys: see `derived-items.ts`. */
export type Derivation = Extract<
  ItemsOperation,
  {
    readonly type:
      | typeof ItemsOperationType.combine
      | typeof ItemsOperationType.select
      | typeof ItemsOperationType.sort;
  }
>;
export type Transfer = Extract<ItemsOperation, { readonly type: typeof ItemsOperationType.transfer }>;
type Put = Extract<ItemsOperation, { readonly type: typeof ItemsOperationType.put }>;
type Remove = Extract<ItemsOperation, { readonly type: typeof ItemsOperationType.remove }>;
type Insert = Extract<ItemsOperation, { readonly type: typeof ItemsOperationType.insert }>;
type Drop = Extract<ItemsOperation, { readonly type: typeof ItemsOperationType.drop }>;
export type Cut = Extract<ItemsOperation, { readonly type: typeof ItemsOperationType.cut }>;
type Beside = Extract<ItemsOperation, { readonly type: typeof ItemsOperationType.beside }>;
/** Operations that can run in steps, because they may scan a large collection or have many arguments. */
export type GradualOperation = Cut | Drop | Beside | Put | Remove | Insert;

/** Work per step: the number of items read or written, and the number of elements compared. */
export const itemsPerStep = 512;
const comparisonsPerStep = 4_096;

/** The reply to an operation that failed without changing anything. */
export interface Refusal {
  readonly refusal: Reply;
}

/** The result of an operation. A `Refusal` means that nothing changed. */
export type ItemsOutcome = Refusal | AppliedOutcome;

interface AppliedOutcome {
  readonly isChanged: boolean;
  /** For a transfer, false if the destination set already contains the member. */
  readonly isTargetChanged?: boolean;
  readonly replyFields: ReplyFields;
  /** Events to report instead of the update's own event. */
  readonly events?: readonly ItemsEvent[];
}

/** An update's precomputed result (see `preparations.ts`). */
export type Prepared =
  /**
   * `collection` is not yet assigned to a key. `outcome` is omitted for a newly derived collection. `timed` lists the
   * hash fields that may get an expiry time, for which memory must be reserved (see `timedFields`).
   */
  | {
      readonly collection: CollectionDraft;
      readonly outcome?: ItemsOutcome;
      readonly timed?: readonly Uint8Array[] | undefined;
    }
  | { readonly collection?: undefined; readonly outcome: Refusal; readonly timed?: undefined };

const notInteger: Refusal = { refusal: { type: ReplyType.notInteger, revision: 0 } };
/** `count` gives the cause: 1 for a 64-bit overflow, 2 for a NaN score, and none for a non-integer value. */
const overflow: Refusal = { refusal: { type: ReplyType.notInteger, revision: 0, count: 1 } };
const notNumber: Refusal = { refusal: { type: ReplyType.notInteger, revision: 0, count: 2 } };

/** Applies an operation to a key's collection, which is empty if the key is missing. The result is deterministic. */
export function applyItems(draft: CollectionDraft, operation: SingleKeyOperation): ItemsOutcome {
  switch (operation.type) {
    case ItemsOperationType.put:
      return (operation.rules & PutRule.add) === 0 ? put(draft, operation) : increment(draft, operation);
    case ItemsOperationType.remove:
      return remove(draft, operation.members);
    case ItemsOperationType.insert:
      draft.insertAll(insertionRank(draft, operation), operation.elements);
      return { isChanged: operation.elements.length > 0, replyFields: { count: draft.size } };
    case ItemsOperationType.cut:
      return cutOne(draft, operation) ?? finish(cut(draft, operation));
    case ItemsOperationType.drop:
      return operation.most === 1 ? dropOne(draft, operation) : finish(drop(draft, operation));
    case ItemsOperationType.beside:
      return finish(insertBeside(draft, operation));
    case ItemsOperationType.replace: {
      const rank = operation.at < 0 ? draft.size + operation.at : operation.at;
      if (rank < 0 || rank >= draft.size)
        return { refusal: { type: ReplyType.notFound, revision: 0, count: draft.size } };
      draft.replace(rank, operation.element);
      return { isChanged: true, replyFields: { count: draft.size } };
    }
  }
}

/** Whether `applyItemsInSteps` supports an operation. An increment (`PutRule.add`) changes only one item. */
export function isGradual(operation: ItemsOperation): operation is GradualOperation {
  const { cut, drop, beside, put, remove, insert } = ItemsOperationType;
  if (operation.type === put) return (operation.rules & PutRule.add) === 0;
  return [cut, drop, beside, remove, insert].some((type) => type === operation.type);
}

/** Incremental version of `applyItems`. Do not use the draft until all steps have finished. */
export function applyItemsInSteps(draft: CollectionDraft, operation: GradualOperation): Steps<ItemsOutcome> {
  switch (operation.type) {
    case ItemsOperationType.put:
      return inSlices(operation.items, (items) => put(draft, { ...operation, items }));
    case ItemsOperationType.remove:
      return inSlices(operation.members, (members) => remove(draft, members));
    case ItemsOperationType.insert:
      return insertInSteps(draft, operation);
    case ItemsOperationType.cut:
      return cut(draft, operation);
    case ItemsOperationType.drop:
      return drop(draft, operation);
    case ItemsOperationType.beside:
      return insertBeside(draft, operation);
  }
}

/**
 * Moves a set member or a list element. For lists, `operation.from` and `operation.at` select the end to pop from and
 * to push to, where 0 is the head. `source` and `target` can be the same object.
 */
export function applyTransfer(source: CollectionDraft, target: CollectionDraft, operation: Transfer): ItemsOutcome {
  const isList = source.type === CollectionType.list;
  const rank = operation.from === 0 ? 0 : source.size - 1;
  const movedItem = isList ? source.at(rank) : source.find(operation.member);
  if (!movedItem) return { refusal: { type: ReplyType.notFound, revision: 0 } };
  let isTargetChanged = isList;
  if (isList) {
    source.removeAt(rank, 1);
    target.insert(operation.at === 0 ? 0 : target.size, movedItem.value);
  } else if (source !== target) {
    source.remove(movedItem.member);
    isTargetChanged = !target.has(movedItem.member);
    if (isTargetChanged) target.put(movedItem);
  }
  const replyFields = { count: target.size, value: movedItem.value };
  return { isChanged: isList || source !== target, isTargetChanged, replyFields };
}

/** Converts a range to ranks. `from` is inclusive and `to` is exclusive. */
export function ranksOf(
  collection: Collection,
  range: Exclude<ItemRange, { by: 'random' }>,
): [from: number, to: number] {
  const { size } = collection;
  switch (range.by) {
    case 'rank': {
      // As in Redis, both requested ranks are inclusive, and negative ranks count from the end.
      const from = Math.max(0, range.from < 0 ? size + range.from : range.from);
      const to = Math.min(size, (range.to < 0 ? size + range.to : range.to) + 1);
      const clampedFrom = Math.min(from, size);
      return [clampedFrom, Math.max(clampedFrom, to)];
    }
    // The second argument of `countBelow` and `countBefore` also counts the items that equal the bound.
    case 'score': {
      const from = range.min ? collection.countBelow(range.min.value, range.min.isOpen) : 0;
      return [from, Math.max(from, range.max ? collection.countBelow(range.max.value, !range.max.isOpen) : size)];
    }
    case 'member': {
      const from = range.min ? collection.countBefore(range.min.value, range.min.isOpen) : 0;
      return [from, Math.max(from, range.max ? collection.countBefore(range.max.value, !range.max.isOpen) : size)];
    }
  }
}

/** Applies an operation slice by slice and sums the counts. The operation must treat items independently. */
function* inSlices<T>(all: readonly T[], apply: (slice: readonly T[]) => AppliedOutcome): Steps<ItemsOutcome> {
  let isChanged = false;
  let count = 0;
  for (let at = 0; at < all.length; at += itemsPerStep) {
    const part = apply(all.slice(at, at + itemsPerStep));
    isChanged ||= part.isChanged;
    count += part.replyFields.count!;
    yield;
  }
  return { isChanged, replyFields: { count } };
}

/** The rank of the first inserted element. A negative `at` counts from the end, so -1 appends. */
function insertionRank({ size }: Collection, { at }: Insert): number {
  return Math.min(Math.max(0, at < 0 ? size + 1 + at : at), size);
}

function* insertInSteps(draft: CollectionDraft, operation: Insert): Steps<ItemsOutcome> {
  const { elements } = operation;
  const rank = insertionRank(draft, operation);
  for (let at = 0; at < elements.length; at += itemsPerStep) {
    draft.insertAll(rank + at, elements.slice(at, at + itemsPerStep));
    yield;
  }
  return { isChanged: elements.length > 0, replyFields: { count: draft.size } };
}

function remove(draft: CollectionDraft, members: readonly Uint8Array[]): AppliedOutcome {
  let count = 0;
  for (const member of members) if (draft.remove(member)) count++;
  return { isChanged: count > 0, replyFields: { count } };
}

/**
 * Adds or overwrites the items that `rules`, a bit set of `PutRule`, allows. Counts the added items, and with
 * `countsChanged`, also the overwritten ones.
 */
function put(draft: CollectionDraft, { items, rules }: Put): AppliedOutcome {
  const isSorted = draft.type === CollectionType.sortedSet;
  const isSet = draft.type === CollectionType.set;
  // Sets always check membership, because adding an existing member is not a change.
  const needsLookup = rules !== 0 || isSet;
  let addedCount = 0;
  let changedCount = 0;
  for (const entry of items) {
    const old = isSorted ? draft.find(entry.member) : undefined;
    const isKnownMember = isSorted ? old !== undefined : needsLookup && draft.has(entry.member);
    if (!rulesAllow(rules, isKnownMember ? old?.score : 'missing', entry.score)) continue;
    if (isSet && isKnownMember) continue;
    if (old && old.score === entry.score) continue;
    // `draft.put` returns whether the member is new.
    if (draft.put(entry)) addedCount++;
    else changedCount++;
  }
  const count = (rules & PutRule.countsChanged) === 0 ? addedCount : addedCount + changedCount;
  return { isChanged: addedCount + changedCount > 0, replyFields: { count } };
}

/** Whether the rules of a `put` allow a new score. `old` is undefined if the type has no scores. */
function rulesAllow(rules: number, old: number | 'missing' | undefined, score: number): boolean {
  if (old === 'missing') return (rules & PutRule.present) === 0;
  if ((rules & PutRule.absent) !== 0) return false;
  if (old === undefined) return true;
  return ((rules & PutRule.greater) === 0 || score > old) && ((rules & PutRule.less) === 0 || score < old);
}

/** Increments a hash field or sorted set score, preserving the field's expiry time. */
function increment(draft: CollectionDraft, { items, rules }: Put): ItemsOutcome {
  const entry = items[0];
  if (!entry) return { isChanged: false, replyFields: { count: 0 } };
  const old = draft.find(entry.member);
  const isHash = draft.type === CollectionType.hash;
  const sum = isHash ? incrementedField(old, entry) : incrementedScore(old, entry);
  if ('refusal' in sum) return sum;
  const oldScore = isHash ? undefined : old?.score;
  if (!rulesAllow(rules, old ? oldScore : 'missing', sum.score)) return { isChanged: false, replyFields: { count: 0 } };
  const isChanged = isHash || old?.score !== sum.score;
  const expiresAtMs = draft.expiryOf(entry.member);
  if (isChanged) draft.put(sum);
  if (expiresAtMs !== 0) draft.expire(entry.member, expiresAtMs);
  return { isChanged, replyFields: { count: old ? 0 : 1, value: isHash ? sum.value : itemsValue([sum], draft.type) } };
}

function incrementedField(old: Item | undefined, { member, value }: Item): Item | Refusal {
  const before = old ? parseInteger(old.value) : 0n;
  const amount = parseInteger(value);
  if (before === undefined || amount === undefined) return notInteger;
  const sum = before + amount;
  return isInteger64(sum) ? item(member, utf8(String(sum))) : overflow;
}

function incrementedScore(old: Item | undefined, { member, score }: Item): Item | Refusal {
  const sum = (old?.score ?? 0) + score;
  return Number.isNaN(sum) ? notNumber : item(member, noBytes, sum);
}

/** Searches for `element` from `rank` in the direction `step`, and returns the rank of the first match. */
function* find(draft: CollectionDraft, element: Uint8Array, rank: number, step: 1 | -1): Steps<number | undefined> {
  for (; rank >= 0 && rank < draft.size; rank += step * comparisonsPerStep) {
    const found = draft.search(element, rank, step, comparisonsPerStep);
    if (found !== undefined) return found;
    yield;
  }
  return undefined;
}

/** Inserts an element before or after the first occurrence of `pivot`, searching from the head of the list. */
function* insertBeside(draft: CollectionDraft, { element, pivot, isAfter }: Beside): Steps<ItemsOutcome> {
  const rank = yield* find(draft, pivot, 0, 1);
  if (rank === undefined) return { refusal: { type: ReplyType.notFound, revision: 0, count: draft.size } };
  draft.insert(isAfter ? rank + 1 : rank, element);
  return { isChanged: true, replyFields: { count: draft.size } };
}

/** Fast path for removing one element, as job queues do. A generator would cost more than the removal. */
function dropOne(draft: CollectionDraft, { element, isReverse }: Drop): ItemsOutcome {
  const rank = draft.search(element, isReverse ? draft.size - 1 : 0, isReverse ? -1 : 1);
  if (rank !== undefined) draft.removeAt(rank, 1);
  return { isChanged: rank !== undefined, replyFields: { count: Number(rank !== undefined) } };
}

/** Fast path for `cut`, like `dropOne`. Returns undefined unless the operation removes exactly one item. */
function cutOne(
  draft: CollectionDraft,
  { range, most: maxCount, isOutside, isReverse, isReturned }: Cut,
): ItemsOutcome | undefined {
  if (maxCount !== 1 || isOutside || range.by === 'random') return undefined;
  const [from, to] = ranksOf(draft, range);
  if (from === to) return undefined;
  const rank = isReverse ? to - 1 : from;
  const replyFields = isReturned ? { count: 1, value: itemsValue(draft.range(rank, 1), draft.type) } : { count: 1 };
  draft.removeAt(rank, 1);
  return { isChanged: true, replyFields };
}

/** Removes up to `maxCount` occurrences of an element from a list. */
function* drop(draft: CollectionDraft, { element, most: maxCount, isReverse }: Drop): Steps<ItemsOutcome> {
  const ranks: number[] = [];
  const step = isReverse ? -1 : 1;
  for (let from = isReverse ? draft.size - 1 : 0; ranks.length < maxCount; from += step) {
    const found = yield* find(draft, element, from, step);
    if (found === undefined) break;
    ranks.push(found);
    from = found;
    if (ranks.length % itemsPerStep === 0) yield;
  }
  yield* draft.removingEach(isReverse ? ranks.reverse() : ranks);
  return { isChanged: ranks.length > 0, replyFields: { count: ranks.length } };
}

/** Removes a range of items, the items outside a range, or a random selection. */
function* cut(draft: CollectionDraft, operation: Cut): Steps<ItemsOutcome> {
  const { range, most: maxCount, isOutside, isReturned } = operation;
  const writer = isReturned ? new ByteWriter(64) : undefined;
  const emit = writer && ((entry: Item): void => writeItem(writer, draft.type, entry));
  let count: number;
  if (range.by !== 'random') {
    const [from, to] = ranksOf(draft, range);
    if (isOutside) {
      // Remove the tail first, so that the ranks of the head stay valid.
      count = yield* cutRanks(draft, operation, to, draft.size, maxCount, emit);
      count += yield* cutRanks(draft, operation, 0, from, maxCount - count, emit);
    } else count = yield* cutRanks(draft, operation, from, to, maxCount, emit);
  } else if (range.count >= draft.size) count = yield* cutRanks(draft, operation, 0, draft.size, maxCount, emit);
  else {
    const ranks = yield* randomRanksInSteps(draft.size, Math.min(range.count, maxCount), range.seed);
    yield* draft.removingEach(ranks, emit);
    count = ranks.length;
  }
  return { isChanged: count > 0, replyFields: writer ? { count, value: writer.copy() } : { count } };
}

/**
 * Removes up to `maxCount` items from one end of a rank range, and returns the number removed. `emit` receives each
 * item before its removal.
 */
function* cutRanks(
  draft: CollectionDraft,
  { isReverse }: Cut,
  from: number,
  to: number,
  maxCount: number,
  emit: ((entry: Item) => void) | undefined,
): Steps<number> {
  const length = Math.min(maxCount, to - from);
  if (length <= 0) return 0;
  if (emit) {
    // Read in chunks to limit the number of live objects.
    for (let emitted = 0; emitted < length; emitted += itemsPerStep) {
      const count = Math.min(itemsPerStep, length - emitted);
      const chunk = isReverse ? draft.range(to - 1 - emitted, count, -1) : draft.range(from + emitted, count);
      for (const entry of chunk) emit(entry);
      if (emitted + count < length) yield;
    }
  }
  yield* draft.removingAt(isReverse ? to - length : from, length);
  return length;
}
