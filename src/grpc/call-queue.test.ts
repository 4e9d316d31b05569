import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestWindow } from '#base';
import { HandClock } from '#testing';
import { CallQueue, type QueuedCall } from './call-queue.ts';

function makeQueue(size: number) {
  const clock = new HandClock();
  const samples: number[][] = [];
  const window = Object.assign(new RequestWindow(clock), {
    size,
    latencyMs: 500,
    record: (startedAtMs: number, count: number, running: number) =>
      void samples.push([clock.monotonicMs() - startedAtMs, count, running]),
  });
  const queue = new CallQueue(window, clock);
  const started: string[] = [];
  const add = (name: string, { timeoutMs = Number.POSITIVE_INFINITY, requestBytes = 10, isSync = false } = {}) => {
    const start = (): void => {
      started.push(name);
      if (isSync) queue.finish(call);
    };
    const call: QueuedCall = {
      deadlineMs: clock.monotonicMs() + timeoutMs,
      requestBytes,
      sinceMs: 0,
      start,
      expire() {},
    };
    queue.add(call);
    return call;
  };
  return { clock, window, queue, started, samples, add };
}

test('calls beyond the window start in order when others finish, unless they were cancelled', () => {
  const { queue, started, add } = makeQueue(2);
  const [a, b, c] = ['a', 'b', 'c', 'd', 'e'].map((name) => add(name));
  queue.cancel(c!);
  assert.deepEqual(started, ['a', 'b']);
  queue.finish(b!);
  assert.deepEqual(started, ['a', 'b', 'd']);
  queue.finish(a!);
  assert.deepEqual(started, ['a', 'b', 'd', 'e']);
});

test('cancelling a call in the middle of the queue removes no other call', () => {
  const { queue, started, add } = makeQueue(1);
  const first = add('first');
  const [, middle] = ['oldest', 'middle', 'newest'].map((name) => add(name, { isSync: true }));
  queue.cancel(middle!);
  queue.finish(first);
  assert.deepEqual(started, ['first', 'oldest', 'newest']);
});

test('a new call does not overtake waiting calls when the window grows', () => {
  const { window, started, add } = makeQueue(1);
  for (const name of ['a', 'b']) add(name);
  window.size = 3;
  add('c');
  assert.deepEqual(started, ['a', 'b', 'c']);
});

test('stalled calls delay no others on a node that was fast, but a fast interval does not release a queue', () => {
  const { window, started, add } = makeQueue(1);
  window.latencyMs = 50;
  for (const name of ['write', 'health check']) add(name);
  window.latencyMs = 500;
  add('first waiting');
  window.latencyMs = 50;
  add('second waiting');
  assert.deepEqual(started, ['write', 'health check']);
});

test('while the oldest call would be late, the newest starts first', () => {
  const { clock, queue, started, add } = makeQueue(1);
  const first = add('first');
  const late = add('late', { timeoutMs: 2_400 });
  clock.pass(2_000);
  const [older, , newest] = ['older', 'newer', 'newest'].map((name) => add(name, { timeoutMs: 2_900 }));
  queue.finish(first);
  queue.cancel(late);
  queue.finish(newest!);
  queue.finish(older!);
  assert.deepEqual(started, ['first', 'newest', 'older', 'newer']);
});

test('a call keeps its turn if it has time for a request, or if most of its time is left', () => {
  const { clock, queue, started, add } = makeQueue(1);
  const first = add('first');
  add('in time', { timeoutMs: 2_600, isSync: true });
  clock.pass(2_000);
  add('short', { timeoutMs: 100, isSync: true });
  add('newest', { isSync: true });
  queue.finish(first);
  assert.deepEqual(started, ['first', 'in time', 'short', 'newest']);
});

test('the window learns the time that a call has run, and a batch counts as several requests', () => {
  const { clock, queue, samples, add } = makeQueue(4);
  const [batch, next] = [add('batch', { requestBytes: 10_000 }), add('next')];
  clock.pass(100);
  queue.finish(batch);
  clock.pass(30);
  queue.finish(next);
  assert.deepEqual(samples, [
    [100, 5, 5],
    [30, 1, 1],
  ]);
});

test('many waiting calls that finish immediately do not overflow the stack', () => {
  const { queue, started, add } = makeQueue(1);
  const first = add('first');
  for (let i = 0; i < 20_000; i++) add('quick', { isSync: true });
  queue.finish(first);
  assert.equal(started.length, 20_001);
});
