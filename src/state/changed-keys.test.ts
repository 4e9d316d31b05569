import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, fromUtf8, noBytes, utf8 } from '#base';
import { CommandType, ItemsOperationType, type Update, type UpdateCommand, UpdateType } from '#protocol';
import { changedKeysOf } from './changed-keys.ts';

const to = utf8('to');
const update = (what: Update): UpdateCommand => ({ type: CommandType.update, key: utf8('from'), update: what });
const transfer = update({
  type: UpdateType.items,
  collection: CollectionType.list,
  operation: { type: ItemsOperationType.transfer, to, member: noBytes, from: 0, at: -1 },
  event: 'lpop',
  replaces: false,
});

test('what moves changes both keys, also in a transaction', () => {
  for (const command of [transfer, update({ type: UpdateType.move, to, isCareful: false })])
    for (const one of [command, { type: CommandType.transaction, checks: [], writes: [command] } as const]) {
      const keys = changedKeysOf(one);
      assert.ok(keys !== 'all');
      assert.deepEqual(keys.map(fromUtf8), ['from', 'to']);
    }
});
