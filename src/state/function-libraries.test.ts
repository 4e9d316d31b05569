import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { type Command, CommandType, levelOf, librariesKey, ReplyType, UpdateType } from '#protocol';
import { cut, Machine, set } from './test/state-machine.ts';

const setLibraries = (value: string): Command => ({ ...(set('', value) as Command & { type: 1 }), key: librariesKey });
const libraries = ({ inner }: Machine): string | undefined => {
  const found = inner.read(librariesKey);
  return found && Buffer.from(found.value).toString();
};

test('deleting all keys keeps the libraries of functions', () => {
  const machine = new Machine();
  const changes: string[] = [];
  machine.inner.onChange = ({ kind }) => void changes.push(kind);
  machine.apply(setLibraries('first'), set('a', '1'));
  for (const command of [
    { type: CommandType.clear },
    { type: CommandType.flush, database: 0 },
    { type: CommandType.transaction, checks: [], writes: [{ type: CommandType.clear }] },
  ] as const) {
    machine.one(command);
    assert.equal(libraries(machine), 'first');
  }
  assert.equal(machine.one({ type: CommandType.configure, maxBytes: 10_000, eviction: 'none' }).type, ReplyType.ok);
  assert.equal(libraries(machine), 'first');
  assert.deepEqual(changes, ['set', 'clear', 'clear', 'clear'], 'watches and clients learn nothing of them');
  machine.one({ type: CommandType.delete, key: librariesKey });
  assert.equal(machine.inner.store.stats().entries, 0);
});

for (const eviction of ['sieve', 's3fifo', 'fifo'] as const)
  test(`the libraries of functions count in the memory, and ${eviction} does not evict them`, async () => {
    const machine = new Machine(10_000, eviction);
    machine.one(setLibraries('x'.repeat(3_000)));
    for (let at = 0; at < 500; at++) {
      machine.one(set(`key-${at}`, 'x'.repeat(100)));
      assert.equal(libraries(machine)?.length, 3_000);
    }
    // One command evicts the old ones and writes new ones.
    machine.one({
      type: CommandType.transaction,
      checks: [],
      writes: [set('large', 'x'.repeat(6_000)), setLibraries('new'), set('larger', 'x'.repeat(9_000))] as never,
    });
    assert.equal(libraries(machine), 'new');
    assert.ok(machine.inner.store.stats().liveBytes <= 10_000);
    const copy = new Machine();
    await copy.inner.restore(cut(machine.bytes()));
    for (const one of [machine, copy]) for (let at = 0; at < 500; at++) one.one(set(`other-${at}`, 'x'.repeat(100)));
    assert.equal(libraries(copy), 'new');
    assert.equal(copy.inner.stateHash(), machine.inner.stateHash());
  });

for (const eviction of ['sieve', 's3fifo', 'fifo', 'none'] as const)
  test(`a limit below the size of the libraries of functions keeps them, with the policy ${eviction}`, async () => {
    const machine = new Machine(10_000, eviction);
    machine.apply(setLibraries('x'.repeat(5_000)), set('a', 'x'));
    assert.equal(machine.one({ type: CommandType.configure, maxBytes: 1_000, eviction }).type, ReplyType.ok);
    const copy = new Machine();
    await copy.inner.restore(cut(machine.bytes()));
    for (const one of [machine, copy]) {
      for (let at = 0; at < 50; at++) one.one(set(`key-${at}`, 'x'.repeat(100)));
      assert.equal(libraries(one)?.length, 5_000);
      one.one({ type: CommandType.clear });
      one.one({ type: CommandType.configure, maxBytes: 1_000, eviction: 'fifo' });
      one.one(set('b', 'x'));
      assert.equal(libraries(one)?.length, 5_000);
      assert.equal(one.one({ type: CommandType.configure, maxBytes: 10_000, eviction: 'fifo' }).type, ReplyType.ok);
      one.one(set('c', 'x'));
      assert.equal(one.get('c'), 'x');
    }
    assert.equal(copy.inner.stateHash(), machine.inner.stateHash());
  });

for (const eviction of ['sieve', 's3fifo', 'fifo', 'none'] as const)
  test(`libraries above the limit are not written again, and leave no room for keys, with the policy ${eviction}`, () => {
    const machine = new Machine(10_000, eviction);
    machine.apply(setLibraries('x'.repeat(5_000)), set('a', 'x'));
    machine.one({ type: CommandType.configure, maxBytes: 1_000, eviction });
    // The next entry evicts what is left.
    machine.apply();
    const state = (): unknown => [machine.inner.revision, machine.inner.store.stats().evictions];
    const before = state();
    for (let at = 0; at < 5; at++) machine.apply();
    assert.deepEqual(state(), before, 'entries without writes');
    const key = utf8('b');
    for (const command of [
      set('b', 'x'),
      { type: CommandType.setMany, sets: [set('b', 'x')] },
      { type: CommandType.update, key, update: { type: UpdateType.append, bytes: key, maxBytes: 100 } },
    ] as Command[])
      assert.equal(machine.one(command).type, ReplyType.full);
    assert.deepEqual(state(), before, 'entries with writes');
    const replies = machine.apply(setLibraries('small'), set('b', 'x'));
    assert.deepEqual(
      replies.map(({ type }) => type),
      [ReplyType.ok, ReplyType.ok],
    );
  });

test('nodes of earlier versions do not get the libraries of functions', () => {
  assert.equal(levelOf(setLibraries('x')), 7);
  assert.equal(levelOf({ type: CommandType.load, entries: [{ ...set('', 'x'), key: librariesKey } as never] }), 7);
  assert.equal(levelOf({ type: CommandType.delete, key: librariesKey }), 7);
  assert.equal(levelOf(set(utf8('a').toString(), 'x')), 1);
});
