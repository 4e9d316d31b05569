import { CollectionType, equalBytes } from '@dcache/base';
import { ItemsOperationType, type ItemsUpdate, type Update, UpdateType } from '@dcache/protocol/commands';
import type { Cut } from '../collections/items.js';

/** Limits for a merged write: bytes added, and number of elements removed. */
const maxBytes = 8_192;
const maxRemoved = 256;
/** Counted for each pushed element in addition to its length, which also limits the number of elements. */
const elementOverheadBytes = 64;

const allRanks = { by: 'rank', from: 0, to: -1 } as const;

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
 * Returns undefined for other updates.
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
  return [
    [to, { type, collection, event: at === 0 ? 'lpush' : 'rpush', operation: push, replaces: false }],
    [
      key,
      {
        type,
        collection,
        event: from === 0 ? 'lpop' : 'rpop',
        operation: popOperation(1, from !== 0),
        replaces: false,
      },
    ],
  ];
}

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
  // Position 0 is the list's head, and -1 is its tail.
  if (next.at !== at || (at !== 0 && at !== -1)) return undefined;
  let bytes = 0;
  for (const { elements } of [first, next])
    for (const element of elements) bytes += element.length + elementOverheadBytes;
  if (bytes > maxBytes) return undefined;
  return { type, at, elements: at === 0 ? next.elements.concat(first.elements) : first.elements.concat(next.elements) };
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
  return range.by === 'rank' && range.from === 0 && range.to === -1 ? operation : undefined;
}
