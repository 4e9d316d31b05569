import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { type Command, CommandType, keyIn, ReplyType } from '#protocol';
import type { Change } from './changes.ts';
import { cut, Machine, ok, set } from './test/state-machine.ts';

const setIn = (database: number, key: string, value: string, ttlMs = 0): Command => ({
  ...(set(key, value, { ttlMs }) as Command & { type: 1 }),
  key: keyIn(database, utf8(key)),
});

function valueIn({ inner }: Machine, database: number, key: string): string | undefined {
  const found = inner.read(keyIn(database, utf8(key)));
  return found && Buffer.from(found.value).toString();
}

test('clearing a database does not change the others', () => {
  const machine = new Machine();
  machine.apply(set('a', '0'), setIn(1, 'a', '1'), setIn(2, 'a', '2'));
  machine.one({ type: CommandType.flush, database: 0 });
  assert.deepEqual(
    [0, 1, 2].map((database) => valueIn(machine, database, 'a')),
    [undefined, '1', '2'],
  );
  machine.one({ type: CommandType.flush, database: 2 });
  assert.deepEqual(
    [0, 1, 2].map((database) => valueIn(machine, database, 'a')),
    [undefined, '1', undefined],
  );
  machine.one({ type: CommandType.clear });
  assert.equal(machine.inner.store.stats().entries, 0);
});

test('an exchange keeps revisions and times to live, and reaches watches only if it concerns database 0', () => {
  const machine = new Machine();
  machine.apply(set('a', '0'), setIn(1, 'a', '1', 5_000), setIn(1, 'b', 'b'), setIn(2, 'c', 'c'));
  const changes: Change[] = [];
  machine.inner.onChange = (change) => void changes.push(change);
  assert.deepEqual(machine.one({ type: CommandType.swap, databases: [1, 0] }), ok(5));
  assert.deepEqual(
    [0, 1].map((database) => valueIn(machine, database, 'a')),
    ['1', '0'],
  );
  assert.equal(machine.inner.read(utf8('a'))!.revision, 2);
  assert.equal(machine.inner.read(utf8('a'))!.expiresAtMs, machine.nowMs + 5_000);
  machine.one({ type: CommandType.swap, databases: [1, 2] });
  assert.equal(valueIn(machine, 1, 'c'), 'c');
  assert.deepEqual(
    changes.map(({ kind, database }) => [kind, database]),
    [
      ['replaced', 0],
      ['replaced', 1],
    ],
  );
});

test('a snapshot contains all databases, and a node that restores it has the same state', async () => {
  const machine = new Machine();
  machine.apply(set('a', '0'), setIn(3, 'a', '3'));
  const copy = new Machine();
  await copy.inner.restore(cut(machine.bytes()));
  assert.equal(copy.inner.level, 5);
  for (const one of [machine, copy]) one.apply({ type: CommandType.swap, databases: [0, 3] }, setIn(4, 'b', 'b'));
  assert.equal(valueIn(copy, 0, 'a'), '3');
  assert.equal(copy.inner.stateHash(), machine.inner.stateHash());
});

test('without eviction, an exchange that exceeds the memory limit is refused', () => {
  const machine = new Machine(500, 'none');
  for (let i = 0; i < 10; i++) machine.one(set(`key-${i}`, 'xxxx'));
  assert.equal(machine.one({ type: CommandType.swap, databases: [0, 1] }).type, ReplyType.full);
  assert.equal(machine.one({ type: CommandType.swap, databases: [1, 0] }).type, ReplyType.full);
  assert.equal(machine.get('key-9'), 'xxxx');
});
