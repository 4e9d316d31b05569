import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, type Combining, type Item, item, noBytes, SeededRandom, utf8 } from '#base';
import {
  type Command,
  CommandType,
  type ItemRange,
  type ItemsOperation,
  ItemsOperationType,
  keyIn,
  type UpdateCommand,
  UpdateType,
} from '#protocol';
import { onlyInFullRun } from '#testing';
import { Machine } from '../test/state-machine.ts';
import { isDerivation } from './derived-items.ts';

const { list, sortedSet, set: members } = CollectionType;
const most = Number.MAX_SAFE_INTEGER;
const size = 3_000;

function change(collection: CollectionType, key: string, operation: ItemsOperation): UpdateCommand {
  const replaces = isDerivation(operation);
  const update = { type: UpdateType.items, collection, operation, event: 'hset', replaces } as const;
  return { type: CommandType.update, key: utf8(key), update };
}

const prepare = ({ key, update }: UpdateCommand): Command => {
  assert(update.type === UpdateType.items);
  return { type: CommandType.prepare, key, update };
};

const put = (items: readonly Item[]): ItemsOperation => ({ type: ItemsOperationType.put, items, rules: 0 });

const cut = (range: ItemRange, more: Partial<Extract<ItemsOperation, { type: 3 }>> = {}): ItemsOperation => ({
  type: ItemsOperationType.cut,
  range,
  most,
  isReverse: false,
  isOutside: false,
  isReturned: true,
  ...more,
});

const combine = (how: Combining['how'], ...keys: readonly string[]): ItemsOperation => ({
  type: ItemsOperationType.combine,
  keys: keys.map(utf8),
  combining: { how, weights: [2], aggregate: 'min' },
});

const sort = (from: string, order: 'number' | 'text' | 'none'): ItemsOperation => ({
  type: ItemsOperationType.sort,
  from: utf8(from),
  order,
  isDescending: from === 'z1',
  offset: 5,
  most: 1_500,
});

/** Updates that visit many items. */
const updates: readonly UpdateCommand[] = [
  ...(['union', 'intersection', 'difference'] as const).flatMap((how) => [
    change(members, 'to', combine(how, 's1', 's2')),
    change(sortedSet, 'to', combine(how, 'z1', 's2', 'missing')),
  ]),
  change(sortedSet, 's1', combine('union', 'z1', 'z2')),
  change(sortedSet, 'to', {
    type: ItemsOperationType.select,
    from: utf8('z1'),
    range: { by: 'rank', from: 100, to: -100 },
    offset: 5,
    most: 2_000,
    isReverse: true,
  }),
  change(members, 's1', cut({ by: 'random', count: size / 2, seed: 4 })),
  change(sortedSet, 'z1', cut({ by: 'score', min: { value: 7, isOpen: false }, max: undefined })),
  change(sortedSet, 'z1', cut({ by: 'rank', from: 0, to: -1 }, { most: size / 2, isReverse: true })),
  change(list, 'l', cut({ by: 'rank', from: 0, to: -1 }, { most: size / 2 })),
  change(list, 'l', cut({ by: 'rank', from: 10, to: size / 2 }, { isOutside: true, isReturned: false })),
  change(list, 'l', cut({ by: 'rank', from: 0, to: -1 })),
  change(list, 'l', { type: ItemsOperationType.drop, element: utf8('element 7'), most, isReverse: true }),
  change(list, 'l', { type: ItemsOperationType.drop, element: utf8('missing'), most, isReverse: false }),
  change(list, 'l', {
    type: ItemsOperationType.beside,
    element: utf8('new'),
    pivot: utf8('element 99'),
    isAfter: true,
  }),
  ...(['number', 'text', 'none'] as const).flatMap((order) =>
    ['l', 's1', 'z1', 'numbers'].map((key) => change(list, 'to', sort(key, order))),
  ),
  // The key has another type.
  change(list, 's1', cut({ by: 'rank', from: 0, to: -1 })),
  change(members, 'to', combine('union', 'l', 's1')),
];

function filled(): Machine {
  const machine = new Machine(2 ** 26);
  const many = (name: string, from: number): Item[] =>
    Array.from({ length: size }, (_, at) => item(utf8(`${name} ${from + at}`), noBytes, at % 50));
  machine.apply(
    change(members, 's1', put(many('member', 0).map(({ member }) => item(member)))),
    change(members, 's2', put(many('member', size / 2).map(({ member }) => item(member)))),
    change(sortedSet, 'z1', put(many('member', 0))),
    change(sortedSet, 'z2', put(many('member', size / 2))),
    change(list, 'l', {
      type: ItemsOperationType.insert,
      at: -1,
      elements: Array.from({ length: size }, (_, at) => utf8(`element ${at % 100}`)),
    }),
    change(list, 'numbers', {
      type: ItemsOperationType.insert,
      at: -1,
      elements: Array.from({ length: size }, (_, at) => utf8(` ${(at * 7) % 1_001}`)),
    }),
  );
  return machine;
}

const add = (key: string, text: string): Command =>
  key.startsWith('l')
    ? change(list, key, { type: ItemsOperationType.insert, at: 0, elements: [utf8(text)] })
    : change(key.startsWith('s') ? members : sortedSet, key, put([item(utf8(text))]));

test('a prepared update has the same effect as another one, also if its collections have changed since', {
  skip: onlyInFullRun,
}, () => {
  const random = new SeededRandom(11);
  for (const update of updates) {
    for (const changesSource of [false, true]) {
      const [prepared, plain] = [filled(), filled()];
      const { preparations } = prepared.inner;
      prepared.one(prepare(update));
      plain.one({ type: CommandType.touch, keys: [] });
      const both = (command: Command): void => assert.deepEqual(prepared.one(command), plain.one(command));
      for (let steps = random.below(40); steps > 0; steps--) preparations.step();
      both(add('other', 'one'));
      if (changesSource) for (const key of ['s1', 's2', 'z1', 'l']) both(add(key, 'late'));
      for (let steps = random.below(200); steps > 0; steps--) preparations.step();
      both(update);
      both(add('s1', 'later'));
      while (preparations.step());
      assert.equal(prepared.inner.stateHash(), plain.inner.stateHash());
      assert.deepEqual(prepared.bytes(), plain.bytes());
    }
  }
});

test('a prepared sort does not read a source that was replaced before its first step', () => {
  const sorting = change(list, 'to', sort('numbers', 'text'));
  const move = { type: UpdateType.move, to: utf8('numbers'), isCareful: false } as const;
  const rename: Command = { type: CommandType.update, key: utf8('l'), update: move };
  const [replaced, unchanged, plain] = [filled(), filled(), filled()];
  const countSteps = ({ inner }: Machine): number => {
    let steps = 0;
    while (inner.preparations.step()) steps++;
    return steps;
  };
  unchanged.one(prepare(sorting));
  assert(countSteps(unchanged) > size / 1_000);

  // The new source could be too large for the heap.
  replaced.one(prepare(sorting));
  assert.deepEqual(replaced.one(rename), plain.one(rename));
  assert.equal(countSteps(replaced), 1);
  assert.deepEqual(replaced.one(sorting), plain.one(sorting));
  assert.equal(replaced.inner.stateHash(), plain.inner.stateHash());
});

test('a result that no update takes is deleted, also after the store has been emptied', () => {
  const machine = filled();
  const { inner } = machine;
  const { preparations } = inner;
  const sizes = [0, 1].map(() => {
    for (const update of updates.slice(0, 8)) machine.one(prepare(update));
    while (preparations.step());
    const { allocatedBytes } = inner.store.stats();
    for (let i = 0; i < 400; i++) inner.tidy();
    return [allocatedBytes, inner.store.stats().allocatedBytes];
  });
  assert(sizes[0]![0]! > sizes[0]![1]!);
  assert.deepEqual(sizes[1], sizes[0]);

  const union = updates[0]!;
  machine.one(prepare(union));
  preparations.step();
  machine.one({ type: CommandType.clear });
  machine.one(union);
  while (preparations.step());
  assert.equal(inner.store.has(union.key), false);
});

test('a prepared sort does not read a source that was created or swapped in before its first step', () => {
  const sorting = change(list, 'to', sort('source', 'text'));
  const renameTo = (to: Uint8Array): Command => ({
    type: CommandType.update,
    key: utf8('l'),
    update: { type: UpdateType.move, to, isCareful: false },
  });
  const createSmall = change(list, 'source', { type: ItemsOperationType.insert, at: 0, elements: [utf8('one')] });
  // A swap keeps the revisions, so the new source is older than the one that it replaces.
  const swap: Command = { type: CommandType.swap, databases: [0, 1], checksKeys: true };
  for (const { before, after } of [
    { before: [], after: renameTo(utf8('source')) },
    { before: [renameTo(keyIn(1, utf8('source'))), createSmall], after: swap },
  ]) {
    const [prepared, plain] = [filled(), filled()];
    const { preparations } = prepared.inner;
    prepared.apply(...before, prepare(sorting), after);
    plain.apply(...before, after);
    assert.deepEqual([preparations.step(), preparations.step()], [true, false]);
    const reply = prepared.one(sorting);
    assert.equal(reply.count, 1_500);
    assert.deepEqual(reply, plain.one(sorting));
    assert.equal(prepared.inner.stateHash(), plain.inner.stateHash());
  }
});
