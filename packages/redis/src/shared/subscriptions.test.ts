import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Subscriber, Subscriptions } from './subscriptions.js';

const client = (): Subscriber => ({
  subscriptions: { channel: new Set(), pattern: new Set(), shard: new Set() },
  push: () => true,
  end: () => {},
});

test('a refused SUBSCRIBE has no effect, and no client can use up the memory for subscriptions', () => {
  const subscriptions = new Subscriptions();
  const names = (count: number, length = 1_000_000): Set<string> =>
    new Set(Array.from({ length: count }, (_, i) => `${i}`.padEnd(length, 'x')));
  const [greedy, other] = [client(), client()];
  assert.throws(
    () => subscriptions.reserve('channel', names(40), greedy),
    /^RespError: ERR .* Nothing was subscribed$/,
  );
  subscriptions.reserve('channel', names(33), greedy);
  for (const name of names(33)) subscriptions.add('channel', name, greedy);
  assert.throws(() =>
    subscriptions.reserve('channel', new Set(['a', 'b'].map((one) => one.padEnd(1_000_000))), greedy),
  );
  subscriptions.reserve('channel', names(16), other);
  for (const name of names(16)) subscriptions.add('channel', name, other);
  subscriptions.deleteAll(greedy);
  subscriptions.deleteAll(other);
  subscriptions.reserve('channel', names(33), other);
});

test('a client that subscribes to the same channel as another one waits for the engine, too', async () => {
  const subscriptions = new Subscriptions();
  let listens = (): void => {};
  subscriptions.onInterest = (_kind, _name, isWanted) =>
    isWanted ? new Promise((resolve) => (listens = resolve)) : Promise.resolve();
  const order: string[] = [];
  const first = subscriptions.add('channel', 'news', client())!.then(() => order.push('first'));
  const second = subscriptions.add('channel', 'news', client())!.then(() => order.push('second'));
  await new Promise(setImmediate);
  assert.deepEqual(order, []);
  listens();
  await Promise.all([first, second]);
  assert.deepEqual(order, ['first', 'second']);
  assert.equal(subscriptions.add('channel', 'news', client()), undefined, 'nothing to wait for any more');
});

test('a client whose patterns would block the node is disconnected, and the others get the message', () => {
  const subscriptions = new Subscriptions();
  const events: string[] = [];
  const subscribe = (name: string, patterns: readonly string[]): void => {
    const push = (reply: unknown): boolean =>
      events.push(`${name} ${reply instanceof Error ? reply.message : 'message'}`) > 0;
    const subscriber = { ...client(), push, end: () => void events.push(`${name} ends`) };
    subscriptions.reserve('pattern', new Set(patterns), subscriber);
    for (const pattern of patterns) subscriptions.add('pattern', pattern, subscriber);
  };
  subscribe(
    'costly',
    Array.from({ length: 5_000 }, (_, n) => `*${'?'.repeat(500)}[${n}]`),
  );
  subscribe('modest', ['*']);
  assert.equal(subscriptions.deliver('channel', Buffer.alloc(10_000, 'a'), Buffer.of(1)), 1);
  assert.match(events.join('|'), /^modest message\|costly ERR matching your patterns[^|]*\|costly ends$/);
  assert.deepEqual(subscriptions.names('pattern'), ['*']);
});

test('the limit for matching also counts the messages of one turn together, but not those of a client with few patterns', async () => {
  const subscriptions = new Subscriptions();
  const [costly, modest] = [client(), client()];
  const patterns = new Set(Array.from({ length: 2_000 }, (_, n) => `[${n}]${'?'.repeat(1_000)}`));
  subscriptions.reserve('pattern', patterns, costly);
  for (const pattern of patterns) subscriptions.add('pattern', pattern, costly);
  for (const pattern of ['*', '*:x', 'news:*']) subscriptions.add('pattern', pattern, modest);
  const publish = (count: number): void => {
    for (let n = 0; n < count; n++)
      assert.equal(subscriptions.deliver('channel', Buffer.from('news:1'), Buffer.of(1)), 2);
  };
  for (let turn = 0; turn < 3; turn++) {
    publish(100);
    await new Promise(setImmediate);
  }
  assert.equal(costly.subscriptions.pattern.size, 2_000);
  publish(10_000);
  assert.deepEqual([costly.subscriptions.pattern.size, modest.subscriptions.pattern.size], [0, 3]);
});
