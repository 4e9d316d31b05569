import { CollectionType, equalBytes } from '#base';
import { ItemsOperationType, type ItemsUpdate, type Update, UpdateType } from '#protocol/commands';
import type { Cut } from '../collections/items.ts';

/** Limits for a merged write: bytes added, and number of elements removed. */
const maxBytes = 8_192;
const maxRemoved = 256;
/** Counted for each pushed element in addition to its length, which also limits the number of elements. */
const elementOverheadBytes = 64;

/** The positions of a list's two ends. */
const head = 0;
const tail = -1;

const allRanks = { by: 'rank', from: head, to: tail } as const;

/**
 * Merges two consecutive pushes, or two consecutive pops, at the same end of a list. Returns undefined for other
 * updates. This speeds up job queues, because each logged write reads and stores its whole entry.
 */
export function mergeListUpdates(first: Update, next: Update): ItemsUpdate | undefined {
  if (!isPlainListUpdate(first) || !isPlainListUpdate(next) || first.event !== next.event) return undefined;
  const operation = mergePushes(first, next) ?? mergePops(first, next);
  return (
    operation && { type: first.type, collection: first.collection, event: first.event, operation, replaces: false }
  );
}

/**
 * Splits a move between lists into a push and a pop, in event order, so that each can be merged with adjacent writes.
 * `element` is the element that was moved. Returns undefined for other updates.
 */
export function splitListMove(
  key: Uint8Array,
  update: ItemsUpdate,
  element: Uint8Array,
): readonly (readonly [key: Uint8Array, update: ItemsUpdate])[] | undefined {
  const { type, collection, operation } = update;
  if (operation.type !== ItemsOperationType.transfer || !isPlainListUpdate(update) || equalBytes(key, operation.to))
    return undefined;
  const { to, from, at } = operation;
  const push = { type: ItemsOperationType.insert, at, elements: [element] };
  const pop = popOperation(1, from !== head);
  return [
    [to, { type, collection, event: at === head ? 'lpush' : 'rpush', operation: push, replaces: false }],
    [key, { type, collection, event: from === head ? 'lpop' : 'rpop', operation: pop, replaces: false }],
  ];
}

/** Builds an operation that pops up to `maxCount` elements from the head, or with `isReverse`, from the tail. */
function popOperation(maxCount: number, isReverse: boolean): Cut {
  return {
    type: ItemsOperationType.cut,
    range: allRanks,
    most: maxCount,
    isReverse,
    isOutside: false,
    isReturned: false,
  };
}

/** Whether an update changes a list without replacing it or giving it a TTL. */
function isPlainListUpdate(update: Update): update is ItemsUpdate {
  if (update.type !== UpdateType.items) return false;
  return update.collection === CollectionType.list && !update.replaces && update.newTtlMs === undefined;
}

function mergePushes(
  { operation: first }: ItemsUpdate,
  { operation: next }: ItemsUpdate,
): ItemsUpdate['operation'] | undefined {
  if (first.type !== ItemsOperationType.insert || next.type !== ItemsOperationType.insert) return undefined;
  const { type, at } = first;
  if (next.at !== at || (at !== head && at !== tail)) return undefined;
  let bytes = 0;
  for (const { elements } of [first, next])
    for (const element of elements) bytes += element.length + elementOverheadBytes;
  if (bytes > maxBytes) return undefined;
  return {
    type,
    at,
    elements: at === head ? next.elements.concat(first.elements) : first.elements.concat(next.elements),
  };
}

function mergePops(first: ItemsUpdate, next: ItemsUpdate): ItemsUpdate['operation'] | undefined {
  const firstPop = popOf(first);
  const nextPop = popOf(next);
  if (!firstPop || !nextPop || firstPop.isReverse !== nextPop.isReverse) return undefined;
  const maxCount = firstPop.most + nextPop.most;
  return maxCount > maxRemoved ? undefined : popOperation(maxCount, firstPop.isReverse);
}

/** Returns the update's operation if it pops from one end of a list. */
function popOf({ operation }: ItemsUpdate): Cut | undefined {
  if (operation.type !== ItemsOperationType.cut || operation.isOutside) return undefined;
  const { range } = operation;
  return range.by === 'rank' && range.from === head && range.to === tail ? operation : undefined;
}
