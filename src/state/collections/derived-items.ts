import { type Collection, type CollectionDraft, CollectionType, type Steps } from '#base';
import { type ItemsOperation, ItemsOperationType, ReplyType } from '#protocol/commands';
import type { Store } from '#store';
import { type Derivation, type Refusal, ranksOf } from './items.ts';
import { logSortRules, sortableTypes, sortElementsInSteps } from './sorted-elements.ts';

/** Whether an operation builds its collection from other keys. */
export function isDerivation(operation: ItemsOperation): operation is Derivation {
  const { type } = operation;
  return type === ItemsOperationType.combine || type === ItemsOperationType.select || type === ItemsOperationType.sort;
}

/** Returns a key's collection, undefined if the key is missing, or null if it holds a plain value. */
type Read = (key: Uint8Array) => Collection | undefined | null;

/** The number of elements added to a list per step. */
const stepItems = 200;

const wrongType: Refusal = { refusal: { type: ReplyType.wrongType, revision: 0 } };
/** `count` 3 means that a numeric sort found an element that is not a number. */
const notNumber: Refusal = { refusal: { type: ReplyType.notInteger, revision: 0, count: 3 } };

/**
 * Combines, selects from or sorts collections, yielding regularly so that the caller can pause. Returns an error reply
 * (`Refusal`), or a new collection that the caller must assign to a key or discard (see `Store.combining`).
 */
export function* deriveItemsInSteps(
  store: Pick<Store, 'combining' | 'parting' | 'newDraft'>,
  type: CollectionType,
  operation: Derivation,
  read: Read,
): Steps<CollectionDraft | Refusal> {
  const isCombine = operation.type === ItemsOperationType.combine;
  const sources = (isCombine ? operation.keys : [operation.from]).map(read);
  const isSort = operation.type === ItemsOperationType.sort;
  const allowedTypes = sourceTypesOf(operation, type);
  // A missing key counts as an empty collection. A plain value (null) has no type, so it is rejected.
  if (!sources.every((candidate) => candidate === undefined || allowedTypes.includes(candidate?.type)))
    return wrongType;
  const collections = sources as readonly (Collection | undefined)[];
  if (isCombine) return yield* store.combining(type, collections, operation.combining);
  const source = collections[0];
  if (isSort) {
    const elements = yield* sortElementsInSteps(source, operation, logSortRules);
    return elements ? yield* buildList(store, elements) : notNumber;
  }
  if (!source) return store.newDraft(type);
  const { at, count, step } = limitRanks(selectedRanks(source, operation), operation);
  // `parting` copies an ascending range of ranks, but a reverse selection starts at its highest rank.
  const lowestRank = step === 1 ? at : at - count + 1;
  return yield* store.parting(source, lowestRank, count);
}

/** Returns the collection types from which an operation can derive a collection of `type`. */
function sourceTypesOf(operation: Derivation, type: CollectionType): readonly unknown[] {
  if (operation.type === ItemsOperationType.sort) return sortableTypes;
  const acceptsSets = operation.type === ItemsOperationType.combine && type === CollectionType.sortedSet;
  return acceptsSets ? [CollectionType.set, type] : [type];
}

function* buildList(store: Pick<Store, 'newDraft'>, elements: readonly Uint8Array[]): Steps<CollectionDraft> {
  const list = store.newDraft(CollectionType.list);
  for (let at = 0; at < elements.length; at += stepItems) {
    list.insertAll(at, elements.slice(at, at + stepItems));
    yield;
  }
  return list;
}

/** Returns the half-open rank range of a selection. With `isReverse`, the requested ranks count from the end. */
export function selectedRanks(
  collection: Collection,
  { range, isReverse }: Pick<Extract<Derivation, { readonly range: unknown }>, 'range' | 'isReverse'>,
): [from: number, to: number] {
  const [from, to] = ranksOf(collection, range);
  return isReverse && range.by === 'rank' ? [collection.size - to, collection.size - from] : [from, to];
}

/**
 * Applies an offset and a limit (`most`) to a range of ranks, which are item positions. A negative limit means no
 * limit. Returns the first rank to read, the number of items, and the direction.
 */
export function limitRanks(
  [from, to]: readonly [number, number],
  { offset, most, isReverse }: { readonly offset: number; readonly most: number; readonly isReverse: boolean },
): { readonly at: number; readonly count: number; readonly step: 1 | -1 } {
  const size = to - from;
  const availableCount = offset < 0 || offset >= size ? 0 : size - offset;
  const at = isReverse ? to - 1 - offset : from + offset;
  return { at, count: most < 0 ? availableCount : Math.min(most, availableCount), step: isReverse ? -1 : 1 };
}
