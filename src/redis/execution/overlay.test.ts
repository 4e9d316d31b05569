import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { CollectionType, type Item, item, utf8 } from '#base';
import { CommandType, noTtl, ReplyType, type TransactionWrite, UpdateType } from '#protocol/commands';
import { CacheContent, Overlay } from '#state';
import { Store } from '#store';
import { seedCount } from '#testing';
import { collectionUpdate, putOperation, removeOperation } from '../command/collections.ts';
import type { Entries } from '../command/command.ts';
import { commands } from '../connection/table.ts';
import { updateCommand } from '../types/strings.ts';
import { runCall } from './invoke.ts';

test('after a change of a part of a value, the log contains only this part', () => {
  const value = new Uint8Array(1_000_000);
  const overlay = new Overlay(() => ({ value, revision: 7, expiresAtMs: 0, flags: 0 }), 1_000, new Store());
  const key = utf8('bits');
  const change = (offset: number) =>
    ({ type: UpdateType.setRange, offset, bytes: Uint8Array.of(1), maxBytes: 1_048_576 }) as const;
  for (const offset of [5, 500_000]) overlay.apply(updateCommand(key, change(offset)));
  const updates = [5, 500_000].map((offset) => ({ type: CommandType.update, key, update: change(offset) }));
  assert.deepEqual(overlay.writes, updates);
  assert.equal(overlay.find(key)!.value[500_000], 1);
  overlay.apply({ type: CommandType.set, key, value: utf8('new'), ttlMs: 0, flags: 0 });
  assert.deepEqual(overlay.writes, [{ type: CommandType.set, key, value: utf8('new'), ttlMs: noTtl, flags: 0 }]);
});

test('for notifications, replaced writes stay in the log, up to their limit', () => {
  const key = utf8('k');
  const set = (length: number) =>
    ({ type: CommandType.set, key, value: new Uint8Array(length), ttlMs: noTtl, flags: 0 }) as const;
  for (const [reportsEachWrite, lengths] of [
    [true, [1, 2, 3]],
    [false, [3]],
  ] as const) {
    const overlay = new Overlay(() => undefined, 1_000, new Store(), { reportsEachWrite });
    for (const length of [1, 100_000, 2, 3]) overlay.apply({ ...set(length), ttlMs: 0 });
    assert.deepEqual(overlay.writes, lengths.map(set));
  }
});

/** An overlay over entries that do not exist, and what it would write to the log, in short. */
function fresh(): { readonly overlay: Overlay; readonly log: () => readonly string[] } {
  const store = new Store({ maxBytes: 1_048_576 });
  const overlay = new Overlay(() => undefined, 1_000, store);
  const short = (write: TransactionWrite): string => {
    if (write.type !== CommandType.update) return 'key' in write ? `${write.type} ${Buffer.from(write.key)}` : 'flush';
    const { key, update } = write;
    const what = update.type === UpdateType.items ? update.event : `update ${update.type}`;
    return `${what} ${Buffer.from(key)}`;
  };
  return { overlay, log: () => overlay.writes.map(short) };
}

const hset = (key: string, field: string): ReturnType<typeof collectionUpdate> =>
  collectionUpdate(utf8(key), CollectionType.hash, 'hset', putOperation([item(utf8(field), utf8('1'))]));

test('the log gets the changes of collections in their order, and not those that a later write replaces', () => {
  const { overlay, log } = fresh();
  for (const field of ['a', 'b']) assert.equal(overlay.apply(hset('h', field)).count, 1);
  assert.equal(overlay.find(utf8('h'))!.collection!.size, 2);
  assert.deepEqual(log(), ['hset h']);
  overlay.apply({ type: CommandType.delete, key: utf8('h') });
  overlay.apply(hset('h', 'c'));
  assert.deepEqual(log(), [`${CommandType.delete} h`, 'hset h']);
  assert.equal(overlay.find(utf8('h'))!.collection!.size, 1);
  overlay.apply({ type: CommandType.set, key: utf8('h'), value: utf8('x'), ttlMs: 0, flags: 0 });
  assert.deepEqual(log(), [`${CommandType.set} h`]);
  assert.equal(overlay.apply(hset('h', 'd')).type, ReplyType.wrongType);
});

test('consecutive items for one collection become one write, unless clients are notified of each', () => {
  const fields = Array.from({ length: 1_000 }, (_, at) => `field ${at}`);
  const written = (reportsEachWrite: boolean): readonly (readonly string[])[] => {
    const overlay = new Overlay(() => undefined, 1_000, new Store(), { reportsEachWrite });
    for (const field of fields) overlay.apply(hset('h', field));
    return overlay.writes.map((write) => {
      const { items } = (write as unknown as { update: { operation: { items: Item[] } } }).update.operation;
      return items.map(({ member }) => Buffer.from(member).toString());
    });
  };
  assert.equal(written(true).length, fields.length);
  assert.equal(written(false).length, 3, 'one write has a limited size');
  assert.deepEqual(written(false).flat(), fields);
});

test('the joined writes of lists have the effect of the single commands', async () => {
  const key = fc.constantFrom('a', 'b');
  const element = fc.nat(9).map(String);
  const end = fc.constantFrom('LEFT', 'RIGHT');
  const words = fc.oneof(
    fc.tuple(fc.constantFrom('lpush', 'rpush'), key, element, element),
    fc.tuple(fc.constantFrom('lpop', 'rpop'), key, fc.constantFrom('1', '3')),
    fc.tuple(fc.constant('lmove'), key, key, end, end),
    fc.tuple(fc.constantFrom('copy', 'rpoplpush'), key, key),
    fc.tuple(fc.constant('ltrim'), key, fc.constantFrom('0', '1'), fc.constantFrom('-1', '-2')),
  );
  const run = (all: readonly (readonly string[])[], reportsEachWrite: boolean) => {
    const content = new CacheContent({});
    const overlay = new Overlay(() => undefined, 1_000, content.store, { reportsEachWrite });
    const entries = { find: overlay.find, apply: (command) => overlay.apply(command) } as Entries;
    content.store.attempt(() => {
      for (const one of all)
        if (one[0] !== 'copy' || one[1] !== one[2])
          runCall({ command: commands.get(one[0]!)!, args: one.map(utf8), database: 0 }, entries);
    });
    const { writes } = overlay;
    content.apply({ type: CommandType.transaction, checks: [], writes });
    const lists = ['a', 'b'].map((name) => content.store.get(utf8(name))?.collection?.range(0, 1_000));
    return { lists, count: writes.length };
  };
  await fc.assert(
    fc.property(fc.array(words, { maxLength: 40, size: 'max' }), (all) => {
      assert.deepEqual(run(all, false).lists, run(all, true).lists);
    }),
    { numRuns: seedCount(300) },
  );
  const queue = [...'12345'].map((id) => ['lpush', 'a', id]).concat([...'123'].map(() => ['rpoplpush', 'a', 'b']));
  assert.equal(run(queue, false).count, 3);
});

test('items are not joined with those before another change of their key', () => {
  const { overlay, log } = fresh();
  for (const field of ['a', 'b']) overlay.apply(hset('h', field));
  overlay.apply(collectionUpdate(utf8('h'), CollectionType.hash, 'hdel', removeOperation([utf8('a')])));
  overlay.apply(hset('h', 'a'));
  overlay.apply(updateCommand(utf8('h'), { type: UpdateType.move, to: utf8('copy'), isCareful: false, keeps: true }));
  overlay.apply(hset('h', 'c'));
  assert.deepEqual(log(), ['hset h', 'hdel h', 'hset h', `update ${UpdateType.move} h`, 'hset h']);
});

test('a moved collection keeps its items, and both keys can be written again', () => {
  const { overlay, log } = fresh();
  overlay.apply(hset('a', 'x'));
  overlay.apply(updateCommand(utf8('a'), { type: UpdateType.move, to: utf8('b'), isCareful: false }));
  overlay.apply(hset('b', 'y'));
  overlay.apply(hset('a', 'z'));
  assert.deepEqual(log(), ['hset a', `update ${UpdateType.move} a`, 'hset b', 'hset a']);
  assert.deepEqual(
    ['a', 'b'].map((key) => overlay.find(utf8(key))!.collection!.size),
    [1, 2],
  );
});

test('a collection without items does not exist', () => {
  const { overlay } = fresh();
  overlay.apply(hset('h', 'a'));
  overlay.apply(collectionUpdate(utf8('h'), CollectionType.hash, 'hdel', removeOperation([utf8('a')])));
  assert.equal(overlay.find(utf8('h')), undefined);
  assert.equal(
    overlay.apply(collectionUpdate(utf8('h'), CollectionType.set, 'sadd', putOperation([item(utf8('m'))]))).count,
    1,
  );
});
