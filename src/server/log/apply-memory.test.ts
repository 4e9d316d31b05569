import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, collectionFlags, equalBytes, hostLimits, utf8 } from '#base';
import {
  type Command,
  CommandType,
  type ItemsOperation,
  ItemsOperationType,
  keyIn,
  type UpdateCommand,
  UpdateType,
} from '#protocol/commands';
import { ApplyMemoryCheck } from './apply-memory.ts';

const huge = utf8('huge');
const full = utf8('full');
const almostFull = utf8('almost full');
const source = utf8('source');
const other = utf8('other');
const limit = hostLimits().request.sortedElements;
const sizes = [
  [huge, limit + 1],
  [full, limit],
  [almostFull, limit - 1],
  [keyIn(1, source), limit + 1],
] as const;
const store = {
  peekMeta: () => ({ flags: collectionFlags(CollectionType.list) }),
  borrow: (key: Uint8Array) => ({ collection: { size: sizes.find(([name]) => equalBytes(name, key))?.[1] ?? 0 } }),
};

const change = (key: Uint8Array, operation: ItemsOperation): UpdateCommand => ({
  type: CommandType.update,
  key,
  update: { type: UpdateType.items, collection: CollectionType.list, event: 'rpush', operation, replaces: false },
});
const rename = (key: Uint8Array, to: Uint8Array): UpdateCommand => ({
  type: CommandType.update,
  key,
  update: { type: UpdateType.move, to, isCareful: false },
});
const combine = (how: 'union' | 'intersection', keys: Uint8Array[]): UpdateCommand =>
  change(source, { type: ItemsOperationType.combine, keys, combining: { how, weights: [], aggregate: 'sum' } });
const push = change(source, { type: ItemsOperationType.insert, at: -1, elements: [other] });
const items = [{ member: other, value: other, score: 0 }];
const put = change(source, { type: ItemsOperationType.put, items, rules: 0 });
const putTimed = change(source, { type: ItemsOperationType.putTimed, items, rules: 0, expiry: undefined });
const beside = change(source, { type: ItemsOperationType.beside, element: other, pivot: other, isAfter: true });
const transfer = change(huge, { type: ItemsOperationType.transfer, to: source, member: other, from: 0, at: 0 });
const sort = change(other, {
  type: ItemsOperationType.sort,
  from: source,
  order: 'number',
  isDescending: false,
  offset: 0,
  most: -1,
});

test('a sort is rejected only if pending entries or earlier writes of its batch can exceed the limit', () => {
  const cases: [name: string, isRejected: boolean, earlier: Command[]][] = [
    ['small writes', false, [push, transfer]],
    ['another key', false, [rename(huge, other)]],
    ['at the limit', false, [rename(full, source)]],
    ['intersection', false, [combine('intersection', [huge, full])]],
    ['other databases', false, [{ type: CommandType.swap, databases: [1, 2] }]],
    ['two renames', true, [rename(huge, other), rename(other, source)]],
    ['push', true, [rename(full, source), push]],
    ['put', true, [rename(full, source), put]],
    ['timed put', true, [rename(full, source), putTimed]],
    ['insert beside a pivot', true, [rename(full, source), beside]],
    ['a smaller replacement, which may fail', true, [rename(huge, source), rename(other, source)]],
    ['transfer', true, [rename(full, source), transfer]],
    ['union', true, [combine('union', [full, huge])]],
    ['swap', true, [{ type: CommandType.swap, databases: [0, 1] }]],
    ['transaction', true, [{ type: CommandType.transaction, checks: [], writes: [rename(huge, source)] }]],
  ];
  for (const [name, isRejected, earlier] of cases) {
    const sameBatch = new ApplyMemoryCheck(store, []);
    for (const command of earlier) sameBatch.check(command);
    for (const batch of [sameBatch, new ApplyMemoryCheck(store, [earlier])]) {
      if (isRejected) assert.throws(() => batch.check(sort), { code: 'too-large' }, name);
      else assert.doesNotThrow(() => batch.check(sort), name);
    }
  }
});

test('the preparation of a sort is checked like the sort', () => {
  const prepare = { type: CommandType.prepare, key: sort.key, update: sort.update } as Command;
  assert.doesNotThrow(() => new ApplyMemoryCheck(store, []).check(prepare));
  assert.throws(() => new ApplyMemoryCheck(store, [[rename(huge, source)]]).check(prepare), { code: 'too-large' });
});

test('an earlier write counts only once if a batch contains several sorts', () => {
  const writes = [rename(almostFull, source), push];
  const sameBatch = new ApplyMemoryCheck(store, []);
  for (const command of writes) sameBatch.check(command);
  for (const batch of [sameBatch, new ApplyMemoryCheck(store, [writes])]) {
    batch.check(sort);
    assert.doesNotThrow(() => batch.check(sort));
    batch.check(push);
    assert.throws(() => batch.check(sort), { code: 'too-large' });
  }
});
