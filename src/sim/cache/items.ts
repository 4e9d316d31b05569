import { CollectionType, type Item, item, utf8 } from '#base';
import {
  CommandType,
  type ItemRange,
  type ItemsOperation,
  ItemsOperationType,
  type ItemsUpdate,
  PutRule,
  type UpdateCommand,
  UpdateType,
} from '#protocol';
import type { Scheduler } from '../scheduler.ts';

/** A random change of a collection. Most changes concern a few keys, whose collections then become large. */
export function itemsUpdateOf(scheduler: Scheduler, anyKey: () => Uint8Array): UpdateCommand {
  const collection = scheduler.pick(Object.values(CollectionType));
  const keyOf = (): Uint8Array =>
    scheduler.chance(0.1) ? anyKey() : utf8(`collection ${collection} ${scheduler.below(2)}`);
  return { type: CommandType.update, key: keyOf(), update: randomItemsUpdate(scheduler, collection, keyOf) };
}

function randomItemsUpdate(scheduler: Scheduler, collection: CollectionType, keyOf: () => Uint8Array): ItemsUpdate {
  const isList = collection === CollectionType.list;
  const operation = isList ? listOperation(scheduler, keyOf) : memberOperation(scheduler, collection, keyOf);
  return { type: UpdateType.items, collection, operation, event: 'hset', replaces: scheduler.chance(0.02) };
}

function listOperation(scheduler: Scheduler, keyOf: () => Uint8Array): ItemsOperation {
  const at = scheduler.pick([0, -1] as const);
  const element = utf8('e'.repeat(scheduler.below(40)));
  const sorting = { order: scheduler.pick(['text', 'none'] as const), isDescending: scheduler.chance(0.5) };
  const elements = Array.from({ length: 1 + scheduler.below(100) }, () => element);
  return scheduler.pick<ItemsOperation>([
    { type: ItemsOperationType.insert, at, elements },
    { type: ItemsOperationType.insert, at: scheduler.below(10), elements },
    { type: ItemsOperationType.drop, element, most: scheduler.below(5), isReverse: scheduler.chance(0.5) },
    { type: ItemsOperationType.beside, element, pivot: element, isAfter: scheduler.chance(0.5) },
    { type: ItemsOperationType.replace, at: scheduler.below(20) - 10, element },
    cutOf(scheduler, { by: 'rank', from: scheduler.below(10), to: scheduler.below(20) - 10 }),
    { type: ItemsOperationType.transfer, to: keyOf(), member: utf8(''), from: at, at: scheduler.pick([0, -1]) },
    { type: ItemsOperationType.sort, from: keyOf(), ...sorting, offset: scheduler.below(9), most: scheduler.below(90) },
  ]);
}

function memberOperation(scheduler: Scheduler, type: CollectionType, keyOf: () => Uint8Array): ItemsOperation {
  const member = (): Uint8Array => utf8(`m${scheduler.below(400)}`);
  const itemOf = (): Item =>
    type === CollectionType.sortedSet
      ? item(member(), undefined, scheduler.below(50))
      : item(member(), type === CollectionType.hash ? utf8(String(scheduler.below(1_000))) : undefined);
  const isSorted = type === CollectionType.sortedSet;
  if (scheduler.chance(0.1) && (isSorted || type === CollectionType.set)) return derivation(scheduler, isSorted, keyOf);
  const bound = { value: scheduler.below(50), isOpen: scheduler.chance(0.5) };
  return scheduler.pick<ItemsOperation>([
    { type: ItemsOperationType.put, items: Array.from({ length: 1 + scheduler.below(200) }, itemOf), rules: 0 },
    {
      type: ItemsOperationType.put,
      items: [itemOf()],
      rules: scheduler.pick([
        PutRule.absent,
        PutRule.present,
        PutRule.greater,
        type === CollectionType.set ? 0 : PutRule.add,
      ]),
    },
    { type: ItemsOperationType.remove, members: Array.from({ length: 1 + scheduler.below(10) }, member) },
    cutOf(scheduler, { by: 'random', count: scheduler.below(10), seed: scheduler.below(1_000_000) }),
    cutOf(scheduler, isSorted ? { by: 'score', min: bound, max: undefined } : { by: 'rank', from: 0, to: 3 }),
    { type: ItemsOperationType.transfer, to: keyOf(), member: member(), from: 0, at: 0 },
  ]);
}

function cutOf(scheduler: Scheduler, range: ItemRange): ItemsOperation {
  const [isReverse, isReturned] = [scheduler.chance(0.5), scheduler.chance(0.5)];
  const most = scheduler.pick([1, 5, Number.MAX_SAFE_INTEGER]);
  return { type: ItemsOperationType.cut, range, most, isReverse, isOutside: scheduler.chance(0.1), isReturned };
}

/** Creates a collection from those of other keys. */
function derivation(scheduler: Scheduler, isSorted: boolean, keyOf: () => Uint8Array): ItemsOperation {
  const how = scheduler.pick(['union', 'intersection', 'difference'] as const);
  const combining = { how, weights: [2, 1], aggregate: scheduler.pick(['sum', 'min', 'max'] as const) };
  const combine = { type: ItemsOperationType.combine, keys: [keyOf(), keyOf()], combining } as const;
  if (!isSorted || scheduler.chance(0.5)) return combine;
  const range = { by: 'rank', from: scheduler.below(10), to: -1 - scheduler.below(10) } as const;
  const [offset, most] = [scheduler.below(100), scheduler.below(300) - 1];
  return { type: ItemsOperationType.select, from: keyOf(), range, offset, most, isReverse: scheduler.chance(0.5) };
}
