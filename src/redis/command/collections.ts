import { type Collection, type CollectionType, collectionNames, collectionTypeOf, type Item, noBytes } from '#base';
import {
  CommandType,
  type Condition,
  type ItemFormat,
  type ItemRange,
  type ItemsEvent,
  type ItemsOperation,
  ItemsOperationType,
  type ItemsShape,
  type Reply,
  RespItems,
  readItems,
  type UpdateCommand,
  UpdateType,
} from '#protocol/commands';
import { throwIfRejected, wrongType } from '../syntax/arguments.ts';
import type { Entries } from './command.ts';

/*
 * Helpers that the collection commands share: looking up a collection, building its writes, and reading the replies.
 */

type Cut = Extract<ItemsOperation, { readonly type: typeof ItemsOperationType.cut }>;

/** The type of an entry with these flags, as TYPE returns it. */
export function typeName(flags: number): string {
  const type = collectionTypeOf(flags);
  return type === undefined ? 'string' : collectionNames[type];
}

/** Returns a key's collection, or undefined if the key is missing. Throws a `RespError` if it has the wrong type. */
export function findCollection(
  { find }: Pick<Entries, 'find'>,
  key: Uint8Array,
  type: CollectionType,
): Collection | undefined {
  const found = find(key);
  if (found && found.collection?.type !== type) throw wrongType();
  return found?.collection;
}

/** Returns `findCollection` bound to one collection type. */
export function collectionFinder(
  type: CollectionType,
): (entries: Pick<Entries, 'find'>, key: Uint8Array | undefined) => Collection | undefined {
  return (entries, key) => findCollection(entries, key!, type);
}

/** Builds the log command that updates a collection. If `replaces` is set, the old value is deleted first. */
export function collectionUpdate(
  key: Uint8Array,
  collection: CollectionType,
  event: ItemsEvent,
  operation: ItemsOperation,
  { replaces = false, condition }: { readonly replaces?: boolean; readonly condition?: Condition } = {},
): UpdateCommand {
  const update = { type: UpdateType.items, collection, event, operation, replaces } as const;
  return { type: CommandType.update, key, update, condition, session: undefined, idempotency: undefined };
}

/** Builds an operation that adds or updates items. `rules` is a bit set of `PutRule`. */
export function putOperation(items: readonly Item[], rules = 0): ItemsOperation {
  return { type: ItemsOperationType.put, items, rules };
}

/** Builds an operation that removes the items with these members. */
export function removeOperation(members: readonly Uint8Array[]): ItemsOperation {
  return { type: ItemsOperationType.remove, members };
}

type CutOptions = Partial<Pick<Cut, 'isReverse' | 'isOutside' | 'isReturned'>> & { readonly maxCount?: number };

/**
 * Builds an operation that removes up to `maxCount` items of a range, or the items outside it if `isOutside` is set. If
 * `isReturned` is set, the reply includes them.
 */
export function cutOperation(range: ItemRange, options: CutOptions = {}): Cut {
  const { maxCount = Number.MAX_SAFE_INTEGER, isReverse = false, isOutside = false, isReturned = false } = options;
  return { type: ItemsOperationType.cut, range, most: maxCount, isReverse, isOutside, isReturned };
}

/** The range of all items. The rank -1 is the last item. */
export const allRanks: ItemRange = { by: 'rank', from: 0, to: -1 };

/** Selects distinct random items. The seed is logged, so all nodes select the same items. */
export function randomRange(count: number): ItemRange {
  return { by: 'random', count, seed: Math.floor(Math.random() * 2 ** 32) };
}

/** Returns a write's reply, or throws if the write was rejected. */
export function checkAccepted(reply: Reply | undefined): Reply {
  throwIfRejected(reply!);
  return reply!;
}

/** Returns the count in a write's reply. Throws a `RespError` if the write was rejected. */
export function unwrapCount(reply: Reply | undefined): number {
  return checkAccepted(reply).count ?? 0;
}

/** Decodes the items in a write's reply. Throws a `RespError` if the write was rejected. */
export function unwrapItems(reply: Reply | undefined, type: CollectionType): readonly Item[] {
  return readItems(checkAccepted(reply).value ?? noBytes, type);
}

/** Returns the items that a pop has removed as a reply. Throws a `RespError` if the write was rejected. */
export function poppedItems(
  reply: Reply | undefined,
  type: CollectionType,
  shape: ItemsShape,
  format: ItemFormat,
): RespItems {
  const { count = 0, value } = checkAccepted(reply);
  return new RespItems(shape, format, type, count, value ? [value] : []);
}
