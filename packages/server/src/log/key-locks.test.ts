import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import { type Command, CommandType, ConditionType } from '@dcache/protocol';
import { del, set } from '@dcache/state/testing';
import { HandClock, turn } from '@dcache/testing';
import { KeyLocks } from './key-locks.js';

const a: ReadonlySet<string> = new Set(['a']);
const transaction: Command = {
  type: CommandType.transaction,
  checks: [{ key: utf8('a'), condition: { type: ConditionType.revision, revision: 1 } }],
  writes: [{ type: CommandType.delete, key: utf8('a') }],
};

/** Locks whose earlier writes are applied when `settle` is called. `granted` has the nodes in the order of their locks. */
function make() {
  const clock = new HandClock();
  const settled: (() => void)[] = [];
  const granted: number[] = [];
  const locks = new KeyLocks(() => new Promise((resolve) => settled.push(() => resolve(undefined))), clock);
  const ask = (from: number, keys: ReadonlySet<string> | 'all' = a): void =>
    locks.ask({ from, number: 1, keys, grant: () => void granted.push(from) });
  const settle = async (): Promise<void> => {
    for (const one of settled.splice(0)) one();
    await turn();
  };
  return { clock, locks, granted, ask, settle };
}

test('during the lock of a node, the writes of others to its keys wait', async () => {
  const { locks, granted, ask, settle } = make();
  assert.equal(locks.delay(set('a', '1'), 1), undefined, 'no client has a lock');
  ask(2);
  assert.deepEqual(granted, [], 'earlier writes may not be applied yet');
  await settle();
  assert.deepEqual(granted, [2]);
  assert.equal(locks.delay(set('b', '1'), 1), undefined, 'another key');
  assert.equal(locks.delay(transaction, 2), undefined, 'what the lock is for');
  for (const [command, from] of [
    [set('a', '1'), 1],
    [del('a'), 2],
    [transaction, 1],
    [{ type: CommandType.clear }, 1],
  ] as const)
    assert.ok(locks.delay(command, from));
  let isLate = true;
  void locks.delay(set('a', '1'), 1)!.then(() => {
    isLate = false;
  });
  await turn();
  assert.equal(isLate, true);
  locks.end(2, 1);
  await turn();
  assert.equal(isLate, false);
  assert.equal(locks.delay(set('a', '1'), 1), undefined);
});

test('locks are in the order of the requests, and writes that have waited come before the next one', async () => {
  const { locks, granted, ask, settle } = make();
  ask(1);
  ask(2, 'all');
  ask(3);
  await settle();
  const order: string[] = [];
  void locks.delay(set('a', '1'), 2)!.then(() => {
    order.push(locks.delay(set('a', '1'), 2) ? 'waits again' : 'appended');
  });
  locks.end(1, 1);
  await turn();
  await settle();
  assert.deepEqual(order, ['appended']);
  assert.ok(locks.delay(set('b', '1'), 3), 'all keys');
  locks.end(2, 1);
  await turn();
  await settle();
  assert.deepEqual(granted, [1, 2, 3]);
});

test('the lock of a node that fails ends', async () => {
  const { clock, locks, granted, ask, settle } = make();
  for (const from of [1, 2, 3]) ask(from);
  await settle();
  locks.leave(1);
  await turn();
  await settle();
  assert.deepEqual(granted, [1, 2]);
  clock.pass(500);
  await turn();
  await settle();
  assert.deepEqual(granted, [1, 2, 3]);
  locks.clear();
  assert.equal(locks.delay(set('a', '1'), 1), undefined);
  assert.equal(clock.pendingTimers, 0);
});

test('a lock has its whole time, however long the earlier writes have taken', async () => {
  const { clock, locks, granted, ask, settle } = make();
  ask(1);
  clock.pass(1_500);
  await settle();
  assert.deepEqual(granted, [1]);
  clock.pass(400);
  assert.ok(locks.delay(set('a', '1'), 2));
  clock.pass(100);
  assert.equal(locks.delay(set('a', '1'), 2), undefined);

  ask(1);
  clock.pass(2_000);
  assert.equal(locks.delay(set('a', '1'), 2), undefined, 'the earlier writes were never applied');
});

test('a node that asks for its current lock again keeps it for some seconds', async () => {
  const { clock, locks, ask, settle } = make();
  ask(2);
  await settle();
  clock.pass(400);
  ask(2);
  clock.pass(4_000);
  assert.notEqual(locks.delay(set('a', '1'), 1), undefined);
  clock.pass(1_000);
  assert.equal(locks.delay(set('a', '1'), 1), undefined);
});

test('a lock that a node has asked for twice is long from its beginning', async () => {
  const { clock, locks, ask, settle } = make();
  for (const from of [3, 2, 2]) ask(from);
  locks.end(3, 1);
  await settle();
  await settle();
  clock.pass(4_000);
  assert.notEqual(locks.delay(set('a', '1'), 1), undefined);
});
