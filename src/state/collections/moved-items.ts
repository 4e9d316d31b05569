import { type Collection, collectionTypeOf } from '#base';
import { ItemsOperationType, type ItemsUpdate } from '#protocol/commands';
import type { Store } from '#store';
import { ranksOf } from './items.ts';

/**
 * Moving this many items takes a few milliseconds. For a more expensive update, the leader first logs a `prepare`
 * command, so that each node can precompute the result in steps.
 */
export const maxUnpreparedItems = 4_000;
/** The threshold for items passed as arguments. It is higher because preparing writes them to the log twice. */
const memberThreshold = 25_000;
/** Like `memberThreshold`, for list elements, which are cheaper because they need no lookup. */
const elementThreshold = 200_000;
/** Moving an item costs as much as comparing this many elements. */
const comparisonsPerMove = 16;
/** Sorting an element costs as much as moving this many items. */
const movesPerSorted = 4;

const lengthIfAtLeast = ({ length }: readonly unknown[], min: number): number => (length < min ? 0 : length);

/**
 * Estimates the cost of a collection update, so that the leader can decide whether to prepare it. The unit is the cost
 * of moving one item. Almost all updates are cheap, and return 0 without reading the collection: those that remove at
 * most `threshold` items, and those with fewer arguments than `memberThreshold` or `elementThreshold`.
 */
export function estimateMovedItems(
  store: Pick<Store, 'get' | 'peekMeta'>,
  key: Uint8Array,
  { operation }: ItemsUpdate,
  threshold: number,
): number {
  if ('items' in operation) return lengthIfAtLeast(operation.items, memberThreshold);
  if ('members' in operation) return lengthIfAtLeast(operation.members, memberThreshold);
  if ('elements' in operation) return lengthIfAtLeast(operation.elements, elementThreshold);
  const find = (sourceKey: Uint8Array): Collection | undefined => {
    const meta = store.peekMeta(sourceKey);
    return meta && collectionTypeOf(meta.flags) !== undefined ? store.get(sourceKey)?.collection : undefined;
  };
  const sizeOf = (sourceKey: Uint8Array): number => find(sourceKey)?.size ?? 0;
  switch (operation.type) {
    case ItemsOperationType.cut: {
      const { range, most, isOutside } = operation;
      if (most <= threshold || (range.by === 'random' && range.count <= threshold)) return 0;
      const found = find(key);
      if (!found || found.size <= threshold) return 0;
      if (range.by === 'random') return Math.min(range.count, found.size);
      const [from, to] = ranksOf(found, range);
      return Math.min(most, isOutside ? found.size - (to - from) : to - from);
    }
    case ItemsOperationType.drop:
    case ItemsOperationType.beside:
      return sizeOf(key) / comparisonsPerMove;
    case ItemsOperationType.sort:
      return movesPerSorted * sizeOf(operation.from);
    case ItemsOperationType.select:
      return sizeOf(operation.from);
    case ItemsOperationType.combine: {
      const sizes = operation.keys.map(sizeOf);
      if (sizes.length === 0 || operation.combining.how === 'union') return sizes.reduce((sum, size) => sum + size, 0);
      // An intersection scans the smallest collection, and a difference scans the first.
      const isIntersection = operation.combining.how === 'intersection';
      const scannedItems = isIntersection ? sizes.reduce((min, size) => Math.min(min, size)) : sizes[0]!;
      return sizes.length * scannedItems;
    }
    default:
      return 0;
  }
}
