import * as fc from 'fast-check';
import { CollectionType, type Item, item } from '#base';
import { ExpireOnly, ExpiryType } from '../expiry.ts';
import { type Bound, type ItemRange, type ItemsOperation, ItemsOperationType, itemsEvents } from '../items-update.ts';
import { type ItemsUpdate, UpdateType } from '../update.ts';

/** Creates plain objects, like the codec. */
export const record = <T>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }): fc.Arbitrary<T> =>
  fc.record(model, { noNullPrototype: true }) as fc.Arbitrary<T>;
const bytes = fc.uint8Array({ maxLength: 300 });
const many = fc.array(bytes, { maxLength: 5 });
const natural = fc.nat(Number.MAX_SAFE_INTEGER);
const rank = fc.integer({ min: -(2 ** 40), max: 2 ** 40 });
const score = fc.double({ noNaN: true });
const end = fc.constantFrom(0 as const, -1 as const);

function bound<Value>(value: fc.Arbitrary<Value>): fc.Arbitrary<Bound<Value> | undefined> {
  return fc.option(record({ value, isOpen: fc.boolean() }), { nil: undefined });
}

const range: fc.Arbitrary<ItemRange> = fc.oneof(
  record({ by: fc.constant('rank' as const), from: rank, to: rank }),
  record({ by: fc.constant('score' as const), min: bound(score), max: bound(score) }),
  record({ by: fc.constant('member' as const), min: bound(bytes), max: bound(bytes) }),
  record({ by: fc.constant('random' as const), count: natural, seed: fc.nat(0xffffffff) }),
);

function itemOf(type: CollectionType): fc.Arbitrary<Item> {
  switch (type) {
    case CollectionType.hash:
    case CollectionType.stream:
      return fc.tuple(bytes, bytes).map(([member, value]) => item(member, value));
    case CollectionType.set:
      return bytes.map((member) => item(member));
    case CollectionType.sortedSet:
      return fc.tuple(bytes, score).map(([member, one]) => item(member, undefined, one));
    case CollectionType.list:
      return bytes.map((value) => item(new Uint8Array(), value));
  }
}

const combined = record({
  type: fc.constant(ItemsOperationType.combine),
  keys: fc.constant([new Uint8Array([1]), new Uint8Array()]),
  combining: record({
    how: fc.constantFrom('union' as const, 'intersection' as const, 'difference' as const),
    weights: fc.tuple(score, score),
    aggregate: fc.constantFrom('sum' as const, 'min' as const, 'max' as const),
  }),
});

const selected = record({
  type: fc.constant(ItemsOperationType.select),
  from: bytes,
  range: range.filter(({ by }) => by !== 'random') as fc.Arbitrary<Exclude<ItemRange, { by: 'random' }>>,
  offset: rank,
  most: rank,
  isReverse: fc.boolean(),
});

const sorted = record({
  type: fc.constant(ItemsOperationType.sort),
  from: bytes,
  order: fc.constantFrom('number' as const, 'text' as const, 'none' as const),
  isDescending: fc.boolean(),
  offset: rank,
  most: rank,
});

const expiry = record({ type: fc.constantFrom(...Object.values(ExpiryType)), ms: natural });
const field = (timeMs: fc.Arbitrary<number>) => fc.tuple(bytes, bytes, timeMs).map((parts) => item(...parts));
const putTimed = { type: fc.constant(ItemsOperationType.putTimed), rules: fc.nat(2) };
const timed = [
  record({
    type: fc.constant(ItemsOperationType.expire),
    members: many,
    expiry,
    only: fc.constantFrom(...Object.values(ExpireOnly)),
    isReturned: fc.boolean(),
  }),
  record({ ...putTimed, items: fc.array(field(fc.constant(0))), expiry }),
  record({ ...putTimed, items: fc.array(field(natural)), expiry: fc.constant(undefined) }),
];

function operationOf(type: CollectionType): fc.Arbitrary<ItemsOperation> {
  return fc.oneof(
    record({
      type: fc.constant(ItemsOperationType.put),
      items: fc.array(itemOf(type), { maxLength: 5 }),
      rules: fc.nat(63),
    }),
    record({ type: fc.constant(ItemsOperationType.remove), members: many }),
    record({
      type: fc.constant(ItemsOperationType.cut),
      range,
      most: natural,
      isReverse: fc.boolean(),
      isOutside: fc.boolean(),
      isReturned: fc.boolean(),
    }),
    record({ type: fc.constant(ItemsOperationType.insert), at: rank, elements: many }),
    record({
      type: fc.constant(ItemsOperationType.drop),
      element: bytes,
      most: natural,
      isReverse: fc.boolean(),
    }),
    record({
      type: fc.constant(ItemsOperationType.beside),
      element: bytes,
      pivot: bytes,
      isAfter: fc.boolean(),
    }),
    record({ type: fc.constant(ItemsOperationType.replace), at: rank, element: bytes }),
    record({ type: fc.constant(ItemsOperationType.transfer), to: bytes, member: bytes, from: end, at: end }),
    ...(type === CollectionType.set || type === CollectionType.sortedSet ? [combined] : []),
    ...(type === CollectionType.sortedSet ? [selected] : []),
    ...(type === CollectionType.list ? [sorted] : []),
    ...(type === CollectionType.hash ? timed : []),
  );
}

/** Any change of a collection. */
export const anyItemsUpdate: fc.Arbitrary<ItemsUpdate> = fc
  .constantFrom(...Object.values(CollectionType))
  .chain((collection) =>
    fc.tuple(
      record({
        type: fc.constant(UpdateType.items),
        collection: fc.constant(collection),
        operation: operationOf(collection),
        event: fc.constantFrom(...itemsEvents),
        replaces: fc.boolean(),
      }),
      fc.option(natural, { nil: undefined }),
    ),
  )
  .map(([update, newTtlMs]) => (newTtlMs === undefined ? update : { ...update, newTtlMs }));
