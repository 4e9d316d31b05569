import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, type Combining, fromUtf8, type Item, item, noBytes, utf8 } from '#base';
import {
  type Command,
  CommandType,
  type ItemRange,
  type ItemsOperation,
  ItemsOperationType,
  PutRule,
  type Reply,
  ReplyType,
  readItems,
  UpdateType,
} from '#protocol';
import type { Change } from '../changes.ts';
import { del, Machine, set } from '../test/state-machine.ts';

const { hash, list, sortedSet, set: members } = CollectionType;
const most = Number.MAX_SAFE_INTEGER;

/** The content of a key, with the scores of a sorted set. */
function contentOf(machine: Machine, key: string): readonly string[] | undefined {
  const collection = machine.inner.read(utf8(key))?.collection;
  return collection?.range(0, collection.size).map((one) => textOf(one, collection.type));
}

function textOf({ member, value, score }: Item, type: CollectionType): string {
  if (type === list) return fromUtf8(value);
  return type === members ? fromUtf8(member) : `${fromUtf8(member)}=${type === hash ? fromUtf8(value) : score}`;
}

function change(collection: CollectionType, key: string, operation: ItemsOperation, replaces = false): Command {
  const update = { type: UpdateType.items, collection, operation, event: 'hset', replaces } as const;
  return { type: CommandType.update, key: utf8(key), update };
}

const put = (items: readonly Item[], rules = 0): ItemsOperation => ({ type: ItemsOperationType.put, items, rules });
const field = (name: string, value: string): Item => item(utf8(name), utf8(value));
const scored = (name: string, score: number): Item => item(utf8(name), noBytes, score);
const push = (at: number, ...elements: string[]): ItemsOperation => ({
  type: ItemsOperationType.insert,
  at,
  elements: elements.map(utf8),
});
const cut = (range: ItemRange, more: Partial<Extract<ItemsOperation, { type: 3 }>> = {}): ItemsOperation => ({
  type: ItemsOperationType.cut,
  range,
  most,
  isReverse: false,
  isOutside: false,
  isReturned: true,
  ...more,
});
const itemsOf = ({ value }: Reply, type: CollectionType): readonly string[] =>
  readItems(value!, type).map((one) => textOf(one, type));
const letters = ['a', 'b', 'c', 'd', 'e'];

test('a put counts new members, and obeys its rules', () => {
  const machine = new Machine();
  const puts = (type: CollectionType, key: string, items: readonly Item[], rules?: number): number | undefined =>
    machine.one(change(type, key, put(items, rules))).count;
  assert.equal(puts(hash, 'h', [field('a', '1'), field('b', '2'), field('a', '3')]), 2);
  assert.equal(puts(hash, 'h', [field('a', '4')], PutRule.absent), 0);
  assert.deepEqual(contentOf(machine, 'h')?.toSorted(), ['a=3', 'b=2']);
  assert.equal(puts(members, 's', [item(utf8('a')), item(utf8('a'))]), 1);
  assert.equal(puts(sortedSet, 'z', [scored('a', 1), scored('b', 1), scored('c', 0)]), 3);
  assert.equal(puts(sortedSet, 'z', [scored('a', 5), scored('d', 1)], PutRule.present), 0);
  assert.equal(puts(sortedSet, 'z', [scored('a', 4), scored('b', 2)], PutRule.greater | PutRule.countsChanged), 1);
  assert.equal(puts(sortedSet, 'z', [scored('a', 4), scored('b', 3)], PutRule.less), 0);
  assert.deepEqual(contentOf(machine, 'z'), ['c=0', 'b=2', 'a=4']);
  assert.equal(puts(sortedSet, 'missing', [scored('a', 5)], PutRule.present), 0);
  assert.equal(machine.inner.read(utf8('missing')), undefined, 'no empty collection');
});

test('numbers in hashes and scores are added, and refused if the sum is not valid', () => {
  const machine = new Machine();
  const add = (type: CollectionType, one: Item, rules = 0): Reply =>
    machine.one(change(type, type === hash ? 'h' : 'z', put([one], PutRule.add | rules)));
  assert.equal(fromUtf8(add(hash, field('n', '5')).value!), '5');
  assert.equal(fromUtf8(add(hash, field('n', '-7')).value!), '-2');
  assert.deepEqual(add(hash, field('n', '-9223372036854775807')), {
    type: ReplyType.notInteger,
    revision: 0,
    count: 1,
  });
  machine.one(change(hash, 'h', put([field('n', 'text')])));
  assert.deepEqual(add(hash, field('n', '1')), { type: ReplyType.notInteger, revision: 0 });
  assert.deepEqual(itemsOf(add(sortedSet, scored('a', 1.5)), sortedSet), ['a=1.5']);
  assert.deepEqual(itemsOf(add(sortedSet, scored('a', 1)), sortedSet), ['a=2.5']);
  assert.equal(add(sortedSet, scored('a', -1), PutRule.greater).value, undefined);
  assert.equal(add(sortedSet, scored('b', 1), PutRule.present).value, undefined);
  add(sortedSet, scored('a', Number.POSITIVE_INFINITY));
  assert.deepEqual(add(sortedSet, scored('a', Number.NEGATIVE_INFINITY)), {
    type: ReplyType.notInteger,
    revision: 0,
    count: 2,
  });
});

test('a cut removes the selected items and returns them in its direction', () => {
  const machine = new Machine();
  const after = (type: CollectionType, range: ItemRange, more = {}): readonly [string, string] => {
    machine.one(change(type, 'k', type === list ? push(0, ...letters) : put(letters.map(scored)), true));
    const reply = machine.one(change(type, 'k', cut(range, more)));
    assert.equal(reply.count, readItems(reply.value!, type).length);
    const removed = readItems(reply.value!, type).map(({ member, value }) => fromUtf8(type === list ? value : member));
    const left = machine.inner.read(utf8('k'))?.collection?.range(0, 9) ?? [];
    return [removed.join(''), left.map(({ member, value }) => fromUtf8(type === list ? value : member)).join('')];
  };
  const all: ItemRange = { by: 'rank', from: 0, to: -1 };
  assert.deepEqual(after(list, all, { most: 2 }), ['ab', 'cde'], 'LPOP');
  assert.deepEqual(after(list, all, { most: 2, isReverse: true }), ['ed', 'abc'], 'RPOP');
  assert.deepEqual(after(list, { by: 'rank', from: 1, to: -2 }, { isOutside: true }), ['ea', 'bcd'], 'LTRIM');
  assert.deepEqual(after(list, { by: 'rank', from: 9, to: 12 }, { isOutside: true }), ['abcde', '']);
  assert.deepEqual(after(list, { by: 'rank', from: 3, to: 1 }), ['', 'abcde']);
  assert.deepEqual(after(sortedSet, all, { most: 1, isReverse: true }), ['e', 'abcd'], 'ZPOPMAX');
  const min = { value: 1, isOpen: true };
  assert.deepEqual(after(sortedSet, { by: 'score', min, max: { value: 3, isOpen: false } }), ['cd', 'abe']);
  assert.deepEqual(after(sortedSet, { by: 'score', min, max: undefined }), ['cde', 'ab']);
  const [removed, left] = after(sortedSet, { by: 'random', count: 3, seed: 5 });
  assert.deepEqual([...removed, ...left].toSorted(), letters);
  assert.equal(removed.length, 3);
  assert.equal(machine.one(change(list, 'missing', cut(all))).count, 0);
});

test('members with equal scores are cut by their bytes', () => {
  const machine = new Machine();
  machine.one(change(sortedSet, 'z', put(letters.map((name) => scored(name, 7)))));
  const [min, max] = ['a', 'c'].map((name) => ({ value: utf8(name), isOpen: name === 'a' }));
  assert.deepEqual(itemsOf(machine.one(change(sortedSet, 'z', cut({ by: 'member', min, max }))), sortedSet), [
    'b=7',
    'c=7',
  ]);
});

test('a list takes elements at any position, and replaces those that exist', () => {
  const machine = new Machine();
  assert.equal(machine.one(change(list, 'l', push(-1, 'b', 'd'))).count, 2);
  machine.one(change(list, 'l', push(0, 'a')));
  machine.one(change(list, 'l', push(2, 'c')));
  const replace = (at: number): Reply =>
    machine.one(change(list, 'l', { type: ItemsOperationType.replace, at, element: utf8('x') }));
  assert.equal(replace(-4).type, ReplyType.ok);
  assert.deepEqual(replace(4), { type: ReplyType.notFound, revision: 0, count: 4 });
  assert.deepEqual(contentOf(machine, 'l'), ['x', 'b', 'c', 'd']);
});

test('elements of a list are found by their value', () => {
  const machine = new Machine();
  const { drop, beside } = ItemsOperationType;
  machine.one(change(list, 'l', push(0, 'a', 'b', 'a', 'c', 'a')));
  const count = (operation: ItemsOperation): number | undefined => machine.one(change(list, 'l', operation)).count;
  assert.equal(count({ type: drop, element: utf8('a'), most: 2, isReverse: true }), 2);
  assert.deepEqual(contentOf(machine, 'l'), ['a', 'b', 'c']);
  assert.equal(count({ type: beside, element: utf8('x'), pivot: utf8('b'), isAfter: true }), 4);
  assert.equal(count({ type: beside, element: utf8('y'), pivot: utf8('a'), isAfter: false }), 5);
  assert.deepEqual(contentOf(machine, 'l'), ['y', 'a', 'b', 'x', 'c']);
  const missing = change(list, 'l', { type: beside, element: utf8('x'), pivot: utf8('z'), isAfter: true });
  assert.deepEqual(machine.one(missing), { type: ReplyType.notFound, revision: 0, count: 5 });
  assert.equal(count({ type: drop, element: utf8('z'), most, isReverse: false }), 0);
});

test('an item moves to another key, or within a list', () => {
  const machine = new Machine();
  const move = (type: CollectionType, key: string, to: string, member = '', from: 0 | -1 = 0): Reply =>
    machine.one(
      change(type, key, { type: ItemsOperationType.transfer, to: utf8(to), member: utf8(member), from, at: -1 }),
    );
  machine.one(change(list, 'l', push(0, 'a', 'b', 'c')));
  assert.equal(fromUtf8(move(list, 'l', 'l').value!), 'a');
  assert.equal(fromUtf8(move(list, 'l', 'other', '', -1).value!), 'a');
  assert.deepEqual([contentOf(machine, 'l'), contentOf(machine, 'other')], [['b', 'c'], ['a']]);
  machine.one(change(members, 's', put([item(utf8('m'))])));
  assert.equal(move(members, 's', 't', 'm').type, ReplyType.ok);
  assert.equal(move(members, 's', 't', 'm').type, ReplyType.notFound);
  assert.deepEqual([contentOf(machine, 's'), contentOf(machine, 't')], [undefined, ['m']]);
  assert.equal(move(members, 't', 'l', 'm').type, ReplyType.wrongType);
  machine.one(change(members, 's', put([item(utf8('m'))])));
  const { revision } = machine.inner.read(utf8('t'))!;
  assert.equal(move(members, 's', 't', 'm').type, ReplyType.ok);
  assert.equal(machine.inner.read(utf8('t'))!.revision, revision, 'a set that has the member does not change');
});

test('a value and a collection are never taken for each other', () => {
  const machine = new Machine();
  machine.apply(set('v', 'value'), change(hash, 'h', put([field('a', '1')])));
  const wrongType = { type: ReplyType.wrongType, revision: 0 };
  assert.deepEqual(machine.one(change(hash, 'v', put([field('a', '1')]))), wrongType);
  assert.deepEqual(machine.one(change(list, 'h', push(0, 'a'))), wrongType);
  const append = { type: UpdateType.append, bytes: utf8('x'), maxBytes: 100 } as const;
  assert.deepEqual(machine.one({ type: CommandType.update, key: utf8('h'), update: append }), wrongType);
  assert.throws(() => machine.get('h'), { code: 'wrong-type' });
  machine.apply(set('h', 'now a value'), change(list, 'v', push(0, 'a'), true));
  assert.equal(machine.get('h'), 'now a value');
  assert.deepEqual(contentOf(machine, 'v'), ['a']);
});

test('an entry of any type moves to another key with its time to live', () => {
  const machine = new Machine();
  const move = (key: string, to: string, isCareful: boolean, keeps = false): ReplyType =>
    machine.one({
      type: CommandType.update,
      key: utf8(key),
      update: { type: UpdateType.move, to: utf8(to), isCareful, ...(keeps ? { keeps } : {}) },
    }).type;
  machine.apply(set('v', 'value', { ttlMs: 500 }), change(list, 'l', push(0, 'a')));
  assert.equal(move('v', 'l', true), ReplyType.preconditionFailed);
  assert.equal(move('l', 'a longer key', true), ReplyType.ok);
  assert.equal(move('v', 'l', true), ReplyType.ok);
  assert.equal(move('v', 'l', false), ReplyType.notFound);
  assert.deepEqual([machine.get('l'), contentOf(machine, 'a longer key')], ['value', ['a']]);
  assert.equal(machine.inner.read(utf8('l'))?.expiresAtMs, machine.nowMs + 500);
  assert.equal(move('l', 'copy', true, true), ReplyType.ok);
  assert.deepEqual([machine.get('l'), machine.get('copy')], ['value', 'value']);
  assert.equal(machine.inner.read(utf8('copy'))?.expiresAtMs, machine.nowMs + 500);
});

test('a new collection can have a time to live, which later changes keep', () => {
  const machine = new Machine();
  const write = (newTtlMs: number): void => {
    const operation = push(0, 'a');
    const update = {
      type: UpdateType.items,
      collection: list,
      operation,
      event: 'lpush',
      replaces: false,
      newTtlMs,
    } as const;
    machine.apply({ type: CommandType.update, key: utf8('l'), update });
  };
  write(1_000);
  write(9_000);
  assert.equal(machine.inner.read(utf8('l'))?.expiresAtMs, machine.nowMs + 1_000);
  machine.nowMs += 1_000;
  machine.apply();
  assert.equal(machine.inner.read(utf8('l')), undefined);
});

test('a change reports its events and its revision, and nothing if it changes nothing', () => {
  const machine = new Machine();
  const told: string[] = [];
  machine.inner.onChange = ({ kind, by, key, revision }: Change) =>
    void told.push(`${kind} ${by ?? ''} ${fromUtf8(key)} ${revision}`);
  machine.apply(change(hash, 'h', put([field('a', '1')])), change(hash, 'h', put([field('a', '2')], PutRule.absent)));
  machine.apply(change(hash, 'h', { type: ItemsOperationType.remove, members: [utf8('a')] }), del('h'));
  machine.apply(change(list, 'l', push(0, 'a')));
  machine.one(
    change(list, 'l', { type: ItemsOperationType.transfer, to: utf8('m'), member: noBytes, from: 0, at: -1 }),
  );
  assert.deepEqual(told, [
    'set hset h 1',
    'set hset h 2',
    'delete  h 2',
    'set hset l 3',
    'set rpush m 5',
    'set lpop l 4',
    'delete  l 4',
  ]);
  assert.equal(machine.inner.revision, 5);
});

test('a combination replaces its key, whatever it contained, and may be made from it', () => {
  const machine = new Machine();
  const add = (key: string, ...names: string[]): void =>
    void machine.one(change(members, key, put(names.map((name) => item(utf8(name))))));
  const combine = (how: Combining['how'], key: string, ...from: string[]): Reply => {
    const combining = { how, weights: [], aggregate: 'sum' } as const;
    return machine.one(
      change(members, key, { type: ItemsOperationType.combine, keys: from.map(utf8), combining }, true),
    );
  };
  add('a', 'x', 'y');
  add('b', 'y', 'z');
  machine.one(set('to', 'a value'));
  assert.equal(combine('union', 'to', 'a', 'b', 'missing').count, 3);
  assert.deepEqual(contentOf(machine, 'to')?.toSorted(), ['x', 'y', 'z']);
  assert.equal(combine('difference', 'a', 'a', 'b').count, 1);
  assert.deepEqual(contentOf(machine, 'a'), ['x']);
  machine.one(set('value', '1'));
  assert.equal(combine('union', 'to', 'a', 'value').type, ReplyType.wrongType);
  assert.equal(contentOf(machine, 'to')?.length, 3, 'a refused command changes nothing');
  assert.equal(combine('intersection', 'to', 'a', 'missing').count, 0);
  assert.equal(contentOf(machine, 'to'), undefined, 'no empty collection');
});

test('a combination of sorted sets accepts a set, whose members have the score 1', () => {
  const machine = new Machine();
  machine.one(change(members, 'a', put([item(utf8('x')), item(utf8('y'))])));
  machine.one(change(sortedSet, 'b', put([scored('y', 2)])));
  const combining = { how: 'union', weights: [], aggregate: 'sum' } as const;
  const operation = { type: ItemsOperationType.combine, keys: [utf8('a'), utf8('b')], combining } as const;
  machine.one(change(sortedSet, 'to', operation, true));
  assert.deepEqual(contentOf(machine, 'to'), ['x=1', 'y=3']);
  assert.equal(machine.one(change(members, 'to', operation, true)).type, ReplyType.wrongType);
});

test('a result that does not fit is refused without eviction, and the old one stays', () => {
  const machine = new Machine(50_000, 'none');
  machine.one(change(members, 'a', put(Array.from({ length: 1_000 }, (_, at) => item(utf8(`member ${at}`))))));
  machine.one(change(members, 'to', put([item(utf8('old'))])));
  const combining = { how: 'union', weights: [], aggregate: 'sum' } as const;
  const operation = { type: ItemsOperationType.combine, keys: [utf8('a')], combining } as const;
  assert.equal(machine.one(change(members, 'to', operation, true)).type, ReplyType.full);
  assert.deepEqual(contentOf(machine, 'to'), ['old']);
  // A result can use the room of the old one.
  assert.equal(machine.one(change(members, 'a', operation, true)).count, 1_000);
});
