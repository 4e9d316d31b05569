import {
  ByteReader,
  BytesError,
  ByteWriter,
  CollectionType,
  type Item,
  item,
  readItem,
  readScore,
  writeItem,
  writeScore,
} from '#base';
import { checkRange, indexIn } from './codec-checks.ts';
import { readExpiry, toExpireCondition, writeExpiry } from './expiry.ts';
import {
  type Bound,
  type ItemRange,
  type ItemsOperation,
  ItemsOperationType,
  itemsEvents,
  type ListEnd,
  PutRule,
} from './items-update.ts';
import { type ItemsUpdate, UpdateType } from './update.ts';

/*
 * The encoding of a collection update. `items-update.ts` explains the fields. `|` means "followed by", and `[x]` is
 * optional.
 *
 *   collection:u8 | event:u8 | bits:u8 (1 replaces, 2 newTtlMs follows) | [newTtlMs:varint] | operation:u8 | body
 *
 *   put        rules:u8 | count:varint | count x item
 *   remove     count:varint | count x member:bytes
 *   cut        bits:u8 (1 reverse, 2 outside, 4 returned) | most:varint | range
 *   insert     at:rank | count:varint | count x element:bytes
 *   replace    at:rank | element:bytes
 *   drop       element:bytes | most:varint | isReverse:u8
 *   beside     element:bytes | pivot:bytes | isAfter:u8
 *   transfer   to:bytes | member:bytes | bits:u8 (1 from the end, 2 to the end)
 *
 *   combine    how:u8 | aggregate:u8 | count:varint | count x (key:bytes | weight:f64)
 *   select     from:bytes | isReverse:u8 | offset:rank | most:rank | range
 *   sort       from:bytes | order:u8 | isDescending:u8 | offset:rank | most:rank
 *   expire     expiry | only:u8 | isReturned:u8 | count:varint | count x member:bytes
 *   putTimed   rules:u8 | hasExpiry:u8 | [expiry] | count:varint | count x (item | [expiresAtMs:varint])
 *              Each item has its own `expiresAtMs` only if there is no common `expiry`.
 *
 *   rank       2 * rank, or -2 * rank - 1 if it is negative: varint
 *   range      by:u8, followed by the fields for that kind of range:
 *     by rank             from:rank | to:rank
 *     by score or member  bounds:u8 (1 min, 2 min is open, 4 max, 8 max is open) | [min] | [max]
 *     random              count:varint | seed:varint
 *
 * An item is encoded as in `items.ts` of `#base`.
 */

/** Append only: the log stores indexes into these arrays. */
const combinations = ['union', 'intersection', 'difference'] as const;
const aggregates = ['sum', 'min', 'max'] as const;
const orders = ['number', 'text', 'none'] as const;
const rangeKinds = ['rank', 'score', 'member', 'random'] as const;
const collectionTypes: ReadonlySet<number> = new Set(Object.values(CollectionType));
const allRules = Object.values(PutRule).reduce((all, rule) => all | rule, 0);
/** The highest `rules` value of a `putTimed`, which allows only no rule (0), `absent` (1) or `present` (2). */
const maxTimedRules = PutRule.present;

// The flag bytes in the layout above. `all` is the mask of the valid bits.
const UpdateBit = { replaces: 1, hasNewTtl: 2, all: 3 } as const;
const CutBit = { reverse: 1, outside: 2, returned: 4, all: 7 } as const;
const TransferBit = { fromTail: 1, toTail: 2, all: 3 } as const;
const BoundsBit = { hasMin: 1, minIsOpen: 2, hasMax: 4, maxIsOpen: 8, all: 15 } as const;

export function writeItemsUpdate(writer: ByteWriter, update: ItemsUpdate): void {
  const { collection, event, replaces, operation, newTtlMs } = update;
  checkOperation(collection, operation);
  writer
    .u8(checkedType(collection))
    .u8(indexIn(itemsEvents, event, 'collection event'))
    .u8((replaces ? UpdateBit.replaces : 0) | (newTtlMs === undefined ? 0 : UpdateBit.hasNewTtl));
  if (newTtlMs !== undefined) writer.varint(newTtlMs);
  writer.u8(operation.type);
  switch (operation.type) {
    case ItemsOperationType.put:
      writer.u8(checkRange(operation.rules, allRules, 'put rules')).varint(operation.items.length);
      for (const item of operation.items) writeItem(writer, collection, item);
      return;
    case ItemsOperationType.remove:
      writeByteStrings(writer, operation.members);
      return;
    case ItemsOperationType.cut: {
      const { isReverse, isOutside, isReturned, most, range } = operation;
      const bits =
        CutBit.reverse * Number(isReverse) + CutBit.outside * Number(isOutside) + CutBit.returned * Number(isReturned);
      writer.u8(bits).varint(most);
      writeRange(writer, range);
      return;
    }
    case ItemsOperationType.insert:
      writeRank(writer, operation.at);
      writeByteStrings(writer, operation.elements);
      return;
    case ItemsOperationType.replace:
      writeRank(writer, operation.at);
      writer.bytes(operation.element);
      return;
    case ItemsOperationType.drop:
      writer.bytes(operation.element).varint(operation.most).u8(Number(operation.isReverse));
      return;
    case ItemsOperationType.beside:
      writer.bytes(operation.element).bytes(operation.pivot).u8(Number(operation.isAfter));
      return;
    case ItemsOperationType.transfer:
      writer.bytes(operation.to).bytes(operation.member);
      writer.u8((operation.from === 0 ? 0 : TransferBit.fromTail) | (operation.at === 0 ? 0 : TransferBit.toTail));
      return;
    case ItemsOperationType.combine: {
      const { keys, combining } = operation;
      writer.u8(indexIn(combinations, combining.how, 'combination'));
      writer.u8(indexIn(aggregates, combining.aggregate, 'aggregate')).varint(keys.length);
      for (const [at, key] of keys.entries()) writeScore(writer.bytes(key), combining.weights[at] ?? 1);
      return;
    }
    case ItemsOperationType.select:
      writer.bytes(operation.from).u8(Number(operation.isReverse));
      writeRank(writer, operation.offset);
      writeRank(writer, operation.most);
      writeRange(writer, checkedNonRandom(operation.range));
      return;
    case ItemsOperationType.sort:
      writer
        .bytes(operation.from)
        .u8(indexIn(orders, operation.order, 'order'))
        .u8(Number(operation.isDescending));
      writeRank(writer, operation.offset);
      writeRank(writer, operation.most);
      return;
    case ItemsOperationType.expire:
      writeExpiry(writer, operation.expiry);
      writer.u8(toExpireCondition(operation.only)).u8(Number(operation.isReturned));
      writeByteStrings(writer, operation.members);
      return;
    case ItemsOperationType.putTimed: {
      const { rules, expiry, items } = operation;
      writer.u8(checkRange(rules, maxTimedRules, 'put rules')).u8(Number(expiry !== undefined));
      if (expiry) writeExpiry(writer, expiry);
      writer.varint(items.length);
      for (const item of items) {
        writeItem(writer, collection, item);
        // Without a common expiry, each item's score holds its own expiry time.
        if (!expiry) writer.varint(item.score);
      }
      return;
    }
    default:
      throw new BytesError(`unknown collection operation ${(operation as ItemsOperation).type}`);
  }
}

/** Decodes a collection update. Throws a `BytesError` for anything that this version does not know. */
export function readItemsUpdate(reader: ByteReader): ItemsUpdate {
  const collection = checkedType(reader.u8());
  const event = itemsEvents[reader.u8()];
  if (event === undefined) throw new BytesError('unknown collection event');
  const bits = readBits(reader, UpdateBit.all);
  const replaces = (bits & UpdateBit.replaces) !== 0;
  const newTtlMs = (bits & UpdateBit.hasNewTtl) === 0 ? undefined : reader.varint();
  const operation = readOperation(reader, collection);
  checkOperation(collection, operation);
  const update = { type: UpdateType.items, collection, event, operation, replaces } as const;
  return newTtlMs === undefined ? update : { ...update, newTtlMs };
}

function readOperation(reader: ByteReader, collection: CollectionType): ItemsOperation {
  const type = reader.u8() as ItemsOperationType;
  switch (type) {
    case ItemsOperationType.put: {
      const rules = readBits(reader, allRules);
      return { type, items: reader.many(() => readItem(reader, collection)), rules };
    }
    case ItemsOperationType.remove:
      return { type, members: reader.many(() => reader.bytes()) };
    case ItemsOperationType.cut: {
      const bits = readBits(reader, CutBit.all);
      const most = reader.varint();
      const isReverse = (bits & CutBit.reverse) !== 0;
      const isOutside = (bits & CutBit.outside) !== 0;
      const isReturned = (bits & CutBit.returned) !== 0;
      return { type, range: readRange(reader), most, isReverse, isOutside, isReturned };
    }
    case ItemsOperationType.insert:
      return { type, at: readRank(reader), elements: reader.many(() => reader.bytes()) };
    case ItemsOperationType.replace:
      return { type, at: readRank(reader), element: reader.bytes() };
    case ItemsOperationType.drop:
      return { type, element: reader.bytes(), most: reader.varint(), isReverse: readBoolean(reader) };
    case ItemsOperationType.beside:
      return { type, element: reader.bytes(), pivot: reader.bytes(), isAfter: readBoolean(reader) };
    case ItemsOperationType.transfer: {
      const to = reader.bytes();
      const member = reader.bytes();
      const ends = readBits(reader, TransferBit.all);
      return {
        type,
        to,
        member,
        from: listEndOf(ends & TransferBit.fromTail),
        at: listEndOf(ends & TransferBit.toTail),
      };
    }
    case ItemsOperationType.combine: {
      const how = combinations[reader.u8()];
      const aggregate = aggregates[reader.u8()];
      if (!how || !aggregate) throw new BytesError('unknown set operation');
      const sources = reader.many(() => ({ key: reader.bytes(), weight: readScore(reader) }));
      const weights = sources.map(({ weight }) => weight);
      return { type, keys: sources.map(({ key }) => key), combining: { how, weights, aggregate } };
    }
    case ItemsOperationType.select: {
      const from = reader.bytes();
      const isReverse = readBoolean(reader);
      const offset = readRank(reader);
      const most = readRank(reader);
      const range = readRange(reader);
      return { type, from, range: checkedNonRandom(range), offset, most, isReverse };
    }
    case ItemsOperationType.sort: {
      const from = reader.bytes();
      const order = orders[reader.u8()];
      const isDescending = readBoolean(reader);
      if (!order) throw new BytesError('unknown sort order');
      return { type, from, order, isDescending, offset: readRank(reader), most: readRank(reader) };
    }
    case ItemsOperationType.expire: {
      const expiry = readExpiry(reader);
      const only = toExpireCondition(reader.u8());
      const isReturned = readBoolean(reader);
      return { type, members: reader.many(() => reader.bytes()), expiry, only, isReturned };
    }
    case ItemsOperationType.putTimed: {
      const rules = checkRange(reader.u8(), maxTimedRules, 'put rules');
      const expiry = readBoolean(reader) ? readExpiry(reader) : undefined;
      const readTimedItem = (): Item => {
        const decoded = readItem(reader, collection);
        return expiry ? decoded : item(decoded.member, decoded.value, reader.varint());
      };
      return { type, items: reader.many(readTimedItem), rules, expiry };
    }
    default:
      throw new BytesError(`unknown collection operation ${type as number}`);
  }
}

function checkedType(collection: number): CollectionType {
  if (!collectionTypes.has(collection)) throw new BytesError(`unknown collection type ${collection}`);
  return collection as CollectionType;
}

/** The collection types that support each operation. Unlisted operations are accepted for all types. */
const supportedTypes: Partial<Record<ItemsOperationType, readonly CollectionType[]>> = {
  [ItemsOperationType.combine]: [CollectionType.set, CollectionType.sortedSet],
  [ItemsOperationType.select]: [CollectionType.sortedSet],
  [ItemsOperationType.sort]: [CollectionType.list],
  [ItemsOperationType.expire]: [CollectionType.hash],
  [ItemsOperationType.putTimed]: [CollectionType.hash],
};

function checkOperation(collection: CollectionType, { type }: ItemsOperation): void {
  if (supportedTypes[type]?.includes(collection) === false)
    throw new BytesError(`collection type ${collection} does not support operation ${type}`);
}

function checkedNonRandom(range: ItemRange): Exclude<ItemRange, { readonly by: 'random' }> {
  if (range.by === 'random') throw new BytesError('this operation does not support a random range');
  return range;
}

/** Decodes the items in the reply to a `cut`, as views of `value`. */
export function readItems(value: Uint8Array, type: CollectionType): Item[] {
  const reader = new ByteReader(value);
  const items: Item[] = [];
  while (reader.remaining > 0) items.push(readItem(reader, type));
  return items;
}

/** Encodes items as a reply's `value`. */
export function itemsValue(items: readonly Item[], type: CollectionType): Uint8Array {
  const writer = new ByteWriter(64);
  for (const item of items) writeItem(writer, type, item);
  return writer.copy();
}

/**
 * Returns an update's approximate size, which is used to split batches. The constants are rough allowances for length
 * prefixes, scores and fixed fields.
 */
export function itemsUpdateBytes({ operation }: ItemsUpdate): number {
  switch (operation.type) {
    case ItemsOperationType.putTimed:
      return operation.items.reduce((sum, { member, value }) => sum + member.length + value.length + 16, 16);
    case ItemsOperationType.put:
      return operation.items.reduce((sum, { member, value }) => sum + member.length + value.length + 10, 8);
    case ItemsOperationType.remove:
    case ItemsOperationType.expire:
      return byteStringsSize(operation.members);
    case ItemsOperationType.insert:
      return byteStringsSize(operation.elements);
    case ItemsOperationType.replace:
    case ItemsOperationType.drop:
      return operation.element.length + 8;
    case ItemsOperationType.beside:
      return operation.element.length + operation.pivot.length + 8;
    case ItemsOperationType.transfer:
      return operation.to.length + operation.member.length + 8;
    case ItemsOperationType.combine:
      return byteStringsSize(operation.keys) + 8 * operation.keys.length;
    case ItemsOperationType.sort:
      return operation.from.length + 16;
    case ItemsOperationType.select:
    case ItemsOperationType.cut: {
      const { range } = operation;
      const sourceKeyBytes = operation.type === ItemsOperationType.select ? operation.from.length : 0;
      const boundBytes = range.by === 'member' ? (range.min?.value.length ?? 0) + (range.max?.value.length ?? 0) : 0;
      return sourceKeyBytes + boundBytes + 40;
    }
  }
}

function byteStringsSize(values: readonly Uint8Array[]): number {
  return values.reduce((sum, value) => sum + value.length + 3, 8);
}

function writeRange(writer: ByteWriter, range: ItemRange): void {
  writer.u8(indexIn(rangeKinds, range.by, 'range'));
  switch (range.by) {
    case 'rank':
      writeRank(writer, range.from);
      writeRank(writer, range.to);
      return;
    case 'score':
      return writeBounds(writer, range, (score) => writeScore(writer, score));
    case 'member':
      return writeBounds(writer, range, (member) => void writer.bytes(member));
    case 'random':
      writer.varint(range.count).varint(range.seed);
      return;
  }
}

function readRange(reader: ByteReader): ItemRange {
  const by = rangeKinds[reader.u8()];
  switch (by) {
    case 'rank':
      return { by, from: readRank(reader), to: readRank(reader) };
    case 'score':
      return { by, ...readBounds(reader, () => readScore(reader)) };
    case 'member':
      return { by, ...readBounds(reader, () => reader.bytes()) };
    case 'random':
      return { by, count: reader.varint(), seed: reader.varint() };
    default:
      throw new BytesError('unknown collection range type');
  }
}

interface Bounds<Value> {
  readonly min: Bound<Value> | undefined;
  readonly max: Bound<Value> | undefined;
}

function writeBounds<Value>(writer: ByteWriter, { min, max }: Bounds<Value>, write: (value: Value) => void): void {
  const minBits = (min ? BoundsBit.hasMin : 0) | (min?.isOpen ? BoundsBit.minIsOpen : 0);
  const maxBits = (max ? BoundsBit.hasMax : 0) | (max?.isOpen ? BoundsBit.maxIsOpen : 0);
  writer.u8(minBits | maxBits);
  if (min) write(min.value);
  if (max) write(max.value);
}

function readBounds<Value>(reader: ByteReader, read: () => Value): Bounds<Value> {
  const bits = readBits(reader, BoundsBit.all);
  const min =
    (bits & BoundsBit.hasMin) === 0 ? undefined : { value: read(), isOpen: (bits & BoundsBit.minIsOpen) !== 0 };
  const max =
    (bits & BoundsBit.hasMax) === 0 ? undefined : { value: read(), isOpen: (bits & BoundsBit.maxIsOpen) !== 0 };
  return { min, max };
}

/** Ranks are clamped to this value. No collection is this large, so clamping does not change the result. */
const maxRank = 2 ** 52 - 1;

function writeRank(writer: ByteWriter, given: number): void {
  if (!Number.isInteger(given)) throw new BytesError(`the rank ${given} is not an integer`);
  const rank = Math.max(-maxRank, Math.min(given, maxRank));
  writer.varint(rank < 0 ? -2 * rank - 1 : 2 * rank);
}

function readRank(reader: ByteReader): number {
  const encoded = reader.varint();
  return encoded % 2 === 0 ? encoded / 2 : -(encoded + 1) / 2;
}

/** Converts a masked `TransferBit` to the head (0) or tail (-1) of a list. */
function listEndOf(bit: number): ListEnd {
  return bit === 0 ? 0 : -1;
}

function writeByteStrings(writer: ByteWriter, values: readonly Uint8Array[]): void {
  writer.varint(values.length);
  for (const value of values) writer.bytes(value);
}

/** Reads a byte of flags. Throws if any bit outside `validMask` is set. */
function readBits(reader: ByteReader, validMask: number): number {
  const bits = reader.u8();
  if ((bits & ~validMask) !== 0) throw new BytesError(`unknown bits ${bits} in a collection update`);
  return bits;
}

function readBoolean(reader: ByteReader): boolean {
  return readBits(reader, 1) === 1;
}
