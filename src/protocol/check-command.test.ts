import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, item, utf8 } from '#base';
import { checkCommand } from './check-command.ts';
import { type Command, CommandType, type TransactionWrite } from './command.ts';
import { typedValue } from './content-type.ts';
import { keepExpiry } from './expiry.ts';
import { type ItemsOperation, ItemsOperationType } from './items-update.ts';
import { type Update, UpdateType } from './update.ts';

const limits = { maxKeyBytes: 10, maxValueBytes: 20 };
const short = utf8('k');
const update = (update: Update, key = short): TransactionWrite => ({ type: CommandType.update, key, update });
const change = (collection: CollectionType, operation: ItemsOperation): TransactionWrite =>
  update({ type: UpdateType.items, collection, operation, event: 'quiet', replaces: false });

/** Every way in which a write creates this key. */
function writesOfKey(key: Uint8Array): readonly TransactionWrite[] {
  return [
    { type: CommandType.set, key, value: short, ttlMs: 0, flags: 0 },
    update({ type: UpdateType.add, amount: 1n, expiry: keepExpiry }, key),
    update({ type: UpdateType.move, to: key, isCareful: false }),
    change(CollectionType.list, { type: ItemsOperationType.transfer, to: key, member: short, from: 0, at: 0 }),
  ];
}

function writesOfValue(value: Uint8Array): readonly TransactionWrite[] {
  return [
    { type: CommandType.set, key: short, value, ttlMs: 0, flags: 0 },
    { type: CommandType.set, key: short, ttlMs: 0, ...typedValue('a/rare-type', value) },
    update({ type: UpdateType.replace, value, flags: 0, expiry: keepExpiry }),
    change(CollectionType.set, { type: ItemsOperationType.put, items: [item(value)], rules: 0 }),
    change(CollectionType.hash, { type: ItemsOperationType.put, items: [item(short, value)], rules: 0 }),
    change(CollectionType.list, { type: ItemsOperationType.insert, at: 0, elements: [short, value] }),
    change(CollectionType.list, { type: ItemsOperationType.replace, at: 0, element: value }),
    change(CollectionType.list, { type: ItemsOperationType.beside, element: value, pivot: short, isAfter: true }),
  ];
}

function inAllCommands(write: TransactionWrite): readonly Command[] {
  const commands: Command[] = [write, { type: CommandType.transaction, checks: [], writes: [write] }];
  if (write.type !== CommandType.set) return commands;
  return [...commands, { type: CommandType.setMany, sets: [write] }, { type: CommandType.load, entries: [write] }];
}

test('no command creates a key or value above its limit, and each can reach the limit', () => {
  for (const [writesOf, max] of [
    [writesOfKey, limits.maxKeyBytes],
    [writesOfValue, limits.maxValueBytes],
  ] as const) {
    for (const command of writesOf(new Uint8Array(max)).flatMap(inAllCommands)) checkCommand(command, limits);
    for (const command of writesOf(new Uint8Array(max + 1)).flatMap(inAllCommands))
      assert.throws(() => checkCommand(command, limits), { code: 'too-large', message: /has \d+ bytes; at most/ });
  }
});

test('a key above the limit can be deleted', () => {
  checkCommand({ type: CommandType.delete, key: new Uint8Array(100) }, limits);
});

test('an update cannot make the nodes allocate more than the largest value', () => {
  const growing = update({ type: UpdateType.setRange, offset: 2 ** 40, bytes: short, maxBytes: 2 ** 41 });
  for (const command of inAllCommands(growing))
    assert.throws(() => checkCommand(command, limits), { code: 'too-large' });
});
