import { CollectionType, equalBytes } from '@dcache/base';
import { ItemsOperationType, type ItemsUpdate, type Update, UpdateType } from '@dcache/protocol/commands';
import type { Cut } from '../collections/items.js';

/** Limits for one write: the size of the added elements in bytes, and the number of removed ones. */
const maxBytes = 8_192;
const maxRemoved = 256;

const allRanks = { by: 'rank', from: 0, to: -1 } as const;

/**
 * Merges two consecutive changes of a list that add elements at the same end, or remove them there. Each write of the log reads and
 * stores its whole entry, and a queue does this for each job. Returns undefined for any other changes.
 */
export function mergedAtEnd(first: Update, next: Update): ItemsUpdate | undefined {
  if (!isOfList(first) || !isOfList(next) || first.event !== next.event) return undefined;
  const operation = added(first, next) ?? removed(first, next);
  return (
    operation && { type: first.type, collection: first.collection, event: first.event, operation, replaces: false }
  );
}

/**
 * The move of `element` to another list as two changes with their keys, which can be merged with others. They are in the order of their
 * events. Undefined for any other update.
 */
export function popAndPush(
  key: Uint8Array,
  update: ItemsUpdate,
  element: Uint8Array,
): readonly (readonly [key: Uint8Array, update: ItemsUpdate])[] | undefined {
  const { type, collection, operation } = update;
  if (operation.type !== ItemsOperationType.transfer || !isOfList(update) || equalBytes(key, operation.to))
    return undefined;
  const { to, from, at } = operation;
  const push = { type: ItemsOperationType.insert, at, elements: [element] };
  return [
    [to, { type, collection, event: at === 0 ? 'lpush' : 'rpush', operation: push, replaces: false }],
    [
      key,
      { type, collection, event: from === 0 ? 'lpop' : 'rpop', operation: popping(1, from !== 0), replaces: false },
    ],
  ];
}

function popping(most: number, isReverse: boolean): Cut {
  return { type: ItemsOperationType.cut, range: allRanks, most, isReverse, isOutside: false, isReturned: false };
}

function isOfList(update: Update): update is ItemsUpdate {
  if (update.type !== UpdateType.items) return false;
  return update.collection === CollectionType.list && !update.replaces && update.newTtlMs === undefined;
}

function added(
  { operation: first }: ItemsUpdate,
  { operation: next }: ItemsUpdate,
): ItemsUpdate['operation'] | undefined {
  if (first.type !== ItemsOperationType.insert || next.type !== ItemsOperationType.insert) return undefined;
  const { type, at } = first;
  if (next.at !== at || (at !== 0 && at !== -1)) return undefined;
  let bytes = 0;
  for (const { elements } of [first, next]) for (const element of elements) bytes += element.length + 64;
  if (bytes > maxBytes) return undefined;
  return { type, at, elements: at === 0 ? next.elements.concat(first.elements) : first.elements.concat(next.elements) };
}

function removed(first: ItemsUpdate, next: ItemsUpdate): ItemsUpdate['operation'] | undefined {
  const [before, after] = [popOf(first), popOf(next)];
  if (!before || !after || before.isReverse !== after.isReverse) return undefined;
  const most = before.most + after.most;
  return most > maxRemoved ? undefined : popping(most, before.isReverse);
}

/** The operation of an update that removes elements from an end. */
function popOf({ operation }: ItemsUpdate): Cut | undefined {
  if (operation.type !== ItemsOperationType.cut || operation.isOutside) return undefined;
  const { range } = operation;
  return range.by === 'rank' && range.from === 0 && range.to === -1 ? operation : undefined;
}
