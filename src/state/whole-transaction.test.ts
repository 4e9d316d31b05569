import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, utf8 } from '#base';
import {
  type Atomic,
  atomically,
  type Command,
  CommandType,
  ConditionType,
  ItemsOperationType,
  ReplyType,
  type TransactionWrite,
  UpdateType,
} from '#protocol';
import { earlierForm } from './test/earlier-form.ts';
import { del, Machine, set } from './test/state-machine.ts';

/** A full cache without eviction, with 20 entries of about 240 bytes. */
function fullMachine(): Machine {
  const machine = new Machine(5_000, 'none');
  machine.one({ type: CommandType.raise, level: 7 });
  for (let at = 0; machine.one(set(`key-${at}`, 'x'.repeat(200))).type === ReplyType.ok; at++);
  return machine;
}

/** A transaction as a script makes it: with a check of a key that it has read. */
const script = (...writes: readonly Command[]): Command => ({
  type: CommandType.transaction,
  checks: [{ key: utf8('none'), condition: { type: ConditionType.absent, revision: 0 } }],
  writes: writes as readonly TransactionWrite[],
});

test('in a full cache without eviction, a script is applied completely or not at all', () => {
  const machine = fullMachine();
  const { revision } = machine.inner;
  const refused = machine.one(script(set('large', 'x'.repeat(400)), set('small', 'x'), del('key-0')));
  assert.deepEqual(
    refused.results!.map(({ type }) => type),
    [ReplyType.full, ReplyType.full, ReplyType.full],
  );
  assert.equal(machine.inner.revision, revision);
  const applied = machine.one(script(del('key-0'), set('small', 'x'), set('large', 'x'.repeat(400))));
  assert.ok(applied.results!.every(({ type }) => type === ReplyType.ok));
  assert.deepEqual([machine.get('key-0'), machine.get('small'), machine.get('large')?.length], [undefined, 'x', 400]);
});

test('above the limit, nothing grows until there is room again', () => {
  const machine = fullMachine();
  machine.one(script(del('key-0'), set('large', 'x'.repeat(1_000))));
  const { liveBytes, maxBytes } = machine.inner.store.stats();
  assert.equal(maxBytes, 5_000);
  assert.ok(liveBytes > maxBytes);
  assert.equal(machine.one(set('more', 'x')).type, ReplyType.full);
  assert.equal(machine.one(script(set('key-1', 'x'), set('more', 'x'))).results![0]!.type, ReplyType.full);
  machine.one(script(del('large')));
  assert.equal(machine.one(set('more', 'x')).type, ReplyType.ok);
});

test('a value that is larger than the cache refuses the whole script', () => {
  const machine = fullMachine();
  const { results } = machine.one(script(set('huge', 'x'.repeat(6_000)), del('key-0')));
  assert.deepEqual(
    results!.map(({ type }) => type),
    [ReplyType.tooLarge, ReplyType.tooLarge],
  );
  assert.equal(machine.get('key-0')?.length, 200);
});

test('a transaction that reads nothing is applied completely or not at all, and independent writes are not', () => {
  const writes = [set('large', 'x'.repeat(400)), set('small', 'x'), del('key-0')] as readonly TransactionWrite[];
  const typesOf = (atomic?: Atomic, toForm = (command: Command): Command => command): readonly ReplyType[] => {
    const reply = fullMachine().one(toForm({ type: CommandType.transaction, checks: [], writes, atomic }));
    return reply.results!.map(({ type }) => type);
  };
  for (const toForm of [undefined, earlierForm]) {
    assert.deepEqual(typesOf(atomically, toForm), [ReplyType.full, ReplyType.full, ReplyType.full]);
    assert.deepEqual(typesOf({ mayExceed: true, receipts: [] }, toForm), [ReplyType.ok, ReplyType.ok, ReplyType.ok]);
  }
  assert.deepEqual(typesOf(), [ReplyType.full, ReplyType.ok, ReplyType.ok]);
});

test('a write of the wrong type does not refuse the other writes of its transaction', () => {
  const machine = fullMachine();
  const push: Command = {
    type: CommandType.update,
    key: utf8('key-0'),
    update: {
      type: UpdateType.items,
      collection: CollectionType.list,
      operation: {
        type: ItemsOperationType.cut,
        range: { by: 'rank', from: 0, to: 0 },
        most: 1,
        isReverse: false,
        isOutside: false,
        isReturned: true,
      },
      event: 'lpop',
      replaces: false,
    },
  };
  const { results } = machine.one(script(push, del('key-1')));
  assert.deepEqual(
    results!.map(({ type }) => type),
    [ReplyType.wrongType, ReplyType.ok],
  );
});
