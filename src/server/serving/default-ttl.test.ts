import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommandType, ItemsOperationType, noTtl, type SetCommand, UpdateType } from '#protocol';
import { withDefaultTtl } from './default-ttl.ts';

const set = (ttlMs: number): SetCommand => ({
  type: CommandType.set,
  key: new Uint8Array([1]),
  value: new Uint8Array(),
  ttlMs,
  flags: 0,
});

test('a write without a ttl gets the default, and a write with a ttl keeps its own', () => {
  assert.deepEqual(withDefaultTtl(set(0), 500), set(500));
  assert.deepEqual(withDefaultTtl(set(7), 500), set(7));
  const many = { type: CommandType.setMany, sets: [set(0), set(7)] } as const;
  assert.deepEqual(withDefaultTtl(many, 500), { ...many, sets: [set(500), set(7)] });
});

test('a write with noTtl never expires, whatever the default', () => {
  for (const defaultTtlMs of [0, 500]) {
    assert.deepEqual(withDefaultTtl(set(noTtl), defaultTtlMs), set(0));
    const many = { type: CommandType.setMany, sets: [set(noTtl), set(7)] } as const;
    assert.deepEqual(withDefaultTtl(many, defaultTtlMs), { ...many, sets: [set(0), set(7)] });
  }
});

test('a new collection gets the default', () => {
  const operation = { type: ItemsOperationType.remove, members: [] };
  const update = { type: UpdateType.items, collection: 1, operation, event: 'hdel', replaces: false } as const;
  const command = { type: CommandType.update, key: new Uint8Array([1]), update } as const;
  assert.deepEqual(withDefaultTtl(command, 500), { ...command, update: { ...update, newTtlMs: 500 } });
  assert.equal(withDefaultTtl(command, 0), command);
});

test('without a default, no command is changed; with one, only writes are', () => {
  const command = set(0);
  assert.equal(withDefaultTtl(command, 0), command);
  const remove = { type: CommandType.delete, key: new Uint8Array([1]) } as const;
  assert.equal(withDefaultTtl(remove, 500), remove);
});
