import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Change, ChangeListener } from '#state';
import { HandClock, turn } from '#testing';
import { MessageOrder } from './message-order.ts';

function make(isStuck = () => false) {
  const clock = new HandClock();
  const listeners = new Set<ChangeListener>();
  const seen: string[] = [];
  const cache = {
    revision: 0,
    listen: (listener: ChangeListener) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
  };
  const order = new MessageOrder(cache, clock, { maxBytes: 1_000, isStuck, onDropped: () => seen.push('dropped') });
  const observe = () => order.listen(({ revision }) => void seen.push(`write ${revision}`));
  const write = (changes = 1): void => {
    cache.revision++;
    for (let count = 0; count < changes; count++)
      for (const listener of listeners) listener({ revision: cache.revision } as Change);
  };
  const hear = (name: string, revision: number): void => order.add(revision, 1, () => seen.push(name));
  return { cache, order, clock, listeners, seen, write, hear, observe };
}

test('a message is delivered between the earlier and the later writes of its publisher, also if they are applied together', () => {
  const { clock, listeners, seen, write, hear, observe } = make();
  const stop = observe();
  hear('first', 2);
  hear('second', 0);
  for (let count = 0; count < 3; count++) write();
  assert.deepEqual(seen, ['write 1', 'write 2', 'first', 'second', 'write 3']);
  clock.pass(1);
  stop();
  assert.deepEqual([listeners.size, clock.pendingTimers], [0, 0]);
});

test('a message follows all changes of its write, also for a listener that was added while it waited', async () => {
  const { seen, write, hear, observe } = make();
  hear('first', 1);
  hear('second', 2);
  observe();
  write(2);
  write(2);
  await Promise.resolve();
  assert.deepEqual(seen, ['write 1', 'write 1', 'first', 'write 2', 'write 2', 'second']);
});

for (const isAddedLater of [false, true])
  test(`messages follow the reactions to a snapshot, with a listener that is added ${isAddedLater ? 'after' : 'before'} them`, async () => {
    const { cache, order, listeners, seen, write, hear } = make();
    const observe = () =>
      order.listen(({ kind }) => {
        if (kind !== 'replaced') return;
        seen.push('invalidated');
        queueMicrotask(() => seen.push('disconnected'));
      });
    if (!isAddedLater) observe();
    hear('within', 3);
    hear('at its end', 5);
    hear('later', 7);
    if (isAddedLater) observe();
    cache.revision = 5;
    for (const listener of listeners) listener({ kind: 'replaced', revision: 5 } as Change);
    write();
    await turn();
    assert.deepEqual(seen, ['invalidated', 'disconnected', 'within', 'at its end']);
  });

test('a message precedes a later FLUSHALL or SWAPDB of its publisher', () => {
  for (const change of [{ kind: 'clear' }, { kind: 'replaced', database: 0 }]) {
    const { cache, listeners, seen, write, hear, observe } = make();
    observe();
    hear('message', 1);
    write();
    cache.revision++;
    for (const listener of listeners) listener({ ...change, revision: 2 } as Change);
    assert.deepEqual(seen, ['write 1', 'message', 'write 2']);
  }
});

test('a node that is far behind reports a loss, and never delivers a message before its write', async () => {
  const { clock, seen, hear, write, observe } = make();
  observe();
  hear('late', 1);
  clock.pass(9_999);
  assert.deepEqual(seen, []);
  clock.pass(1);
  assert.deepEqual(seen, ['dropped']);
  for (const name of 'abcde') hear(name, 1);
  write();
  await Promise.resolve();
  assert.deepEqual(seen, ['dropped', 'dropped', 'write 1', 'e']);
});

test('a stuck node keeps its waiting messages until a subscription waits behind them', async () => {
  const { order, clock, seen, hear } = make(() => true);
  hear('first', 1);
  clock.pass(5);
  assert.equal(seen.length, 0);
  void order.drained().then(() => seen.push('subscribed'));
  clock.pass(1);
  await turn();
  assert.deepEqual(seen, ['dropped', 'subscribed']);
});
