import { type Collection, CollectionType, compareBytes, mergeSort, noBytes, type Steps } from '#base';
import { parseDouble } from '#protocol/commands';
import { orderingScores } from '#store';

/** How `SORT` orders the elements of a list, or the members of a set or sorted set. */
export interface Sorting {
  /** `none` keeps the collection's order. Sets are unordered, so their members are then sorted as text. */
  readonly order: 'number' | 'text' | 'none';
  readonly isDescending: boolean;
  readonly offset: number;
  /** Maximum number of elements. A negative number means all. */
  readonly most: number;
}

/** Returns an element's weight, the value by which it is sorted, as with `SORT … BY`. Undefined if it has none. */
type WeightOf = (element: Uint8Array) => Uint8Array | undefined;

/** The behavior that differs between the log's `sort` operation and Redis's SORT. */
export interface SortRules {
  /** Parses a weight. Returns undefined if it is not a number. */
  readonly toNumber: (text: string) => number | undefined;
  /** The collection types that `isDescending` reverses when `order` is `none`. */
  readonly reversedTypes: readonly unknown[];
}

/** Do not change these rules: existing log entries must replay with the same results. */
export const logSortRules: SortRules = { toNumber: parseLogWeight, reversedTypes: [CollectionType.sortedSet] };

/** The number of elements read per step. */
const stepItems = 1_000;

/** The types that can be sorted. */
export const sortableTypes: readonly unknown[] = [CollectionType.list, CollectionType.set, CollectionType.sortedSet];

/**
 * Sorts a collection's elements in steps, treating a missing collection as empty. Returns undefined if a numeric sort
 * finds a non-number. The result depends only on the arguments, so it is the same on all nodes.
 */
export function* sortElementsInSteps(
  collection: Collection | undefined,
  sorting: Sorting,
  { toNumber, reversedTypes }: SortRules,
  weigh?: WeightOf,
): Steps<readonly Uint8Array[] | undefined> {
  const { order, isDescending, offset, most } = sorting;
  const isReverse = order === 'none' && isDescending && reversedTypes.includes(collection?.type);
  const isSet = collection?.type === CollectionType.set;
  let elements: readonly Uint8Array[] | undefined = yield* readElements(collection, isReverse && !isSet);
  if (order !== 'none') elements = yield* orderElements(elements, sorting, toNumber, weigh);
  else if (isSet) {
    const textSorting: Sorting = { ...sorting, order: 'text', isDescending: isReverse };
    elements = yield* orderElements(elements, textSorting, toNumber);
  }
  const start = Math.max(0, offset);
  return elements?.slice(start, most < 0 ? undefined : start + most);
}

/** Reads a list's elements, or the members of a set or sorted set. */
function* readElements(collection: Collection | undefined, isReverse: boolean): Steps<readonly Uint8Array[]> {
  const { size, type } = collection ?? { size: 0 };
  // Preallocate, because growing the array would copy all of it in one long step.
  const elements = new Array<Uint8Array>(size);
  for (let at = 0; at < size; at += stepItems) {
    const items = isReverse ? collection!.range(size - 1 - at, stepItems, -1) : collection!.range(at, stepItems);
    for (const [i, { member, value }] of items.entries())
      elements[at + i] = type === CollectionType.list ? value : member;
    yield;
  }
  return elements;
}

/** Sorts elements by their weights, which default to the elements themselves. Undefined means an invalid number. */
function* orderElements(
  elements: readonly Uint8Array[],
  { order, isDescending }: Sorting,
  toNumber: SortRules['toNumber'],
  weigh?: WeightOf,
): Steps<readonly Uint8Array[] | undefined> {
  const direction = isDescending ? -1 : 1;
  if (order === 'text') {
    if (!weigh) return yield* mergeSort(elements, (a, b) => direction * compareBytes(a, b));
    const weighted: (readonly [element: Uint8Array, weight: Uint8Array])[] = [];
    for (const element of elements) {
      weighted.push([element, weigh(element) ?? noBytes]);
      if (weighted.length % stepItems === 0) yield;
    }
    // As in Redis, the order of elements with equal weights is unspecified.
    return (yield* mergeSort(weighted, ([, a], [, b]) => direction * compareBytes(a, b))).map(([element]) => element);
  }
  const scores = new Float64Array(elements.length);
  for (let at = 0; at < elements.length; at++) {
    const weight = weigh ? weigh(elements[at]!) : elements[at];
    // A missing or empty weight counts as 0.
    const score = weight?.length ? toNumber(Buffer.from(weight).toString('latin1')) : 0;
    if (score === undefined) return undefined;
    scores[at] = score;
    if (at % stepItems === 0) yield;
  }
  // The callback supplies each element's bytes, which break ties between equal scores.
  const ascending = yield* orderingScores(scores, (at, view) => {
    view.bytes = elements[at]!;
    view.end = view.bytes.length;
  });
  const ordered = new Array<Uint8Array>(elements.length);
  for (let at = 0; at < ordered.length; at++) {
    ordered[at] = elements[ascending[isDescending ? ordered.length - 1 - at : at]!]!;
    if (at % stepItems === 0) yield;
  }
  return ordered;
}

/**
 * Parses a sort weight. Unlike Redis, it rejects NUL bytes, and hexadecimal numbers whose mantissa or exponent alone is
 * out of range for a double.
 */
function parseLogWeight(element: string): number | undefined {
  const text = element.trimStart();
  // Match a hexadecimal floating-point number, such as `-0x1.8p3`.
  const [, sign, whole = '', fraction = '', power = '0'] =
    /^([+-]?)0x([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i.exec(text) ?? [];
  if (whole.length + fraction.length === 0) return parseDouble(text);
  // Each fraction digit is four bits.
  const value = Number(BigInt(`0x${whole}${fraction}`)) * 2 ** (Number(power) - 4 * fraction.length);
  // This misses a mantissa whose first nonzero digit is `e`. Keep it that way, so that old logs replay identically.
  const hasUnderflowed = value === 0 && /^0*[1-9a-df]/i.test(whole + fraction);
  if (!Number.isFinite(value) || hasUnderflowed) return undefined;
  return sign === '-' ? -value : value;
}
