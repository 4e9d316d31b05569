import assert from 'node:assert/strict';
import { test } from 'node:test';
import { finish, TextSet } from '#base';
import { type Subscriber, type SubscriptionKind, Subscriptions } from './subscriptions.ts';

const client = (): Subscriber => ({
  subscriptions: { channel: new TextSet(), pattern: new TextSet(), shard: new TextSet() },
  push: () => true,
  end: () => {},
});

/** Returns the promises of the engine. */
function add(
  subscriptions: Subscriptions,
  kind: SubscriptionKind,
  names: readonly string[],
  subscriber: Subscriber,
): (Promise<void> | undefined)[] {
  const waits: (Promise<void> | undefined)[] = [];
  const given = names.map((name) => Buffer.from(name));
  finish(subscriptions.subscribeInSteps(kind, given, subscriber, (_, heard) => waits.push(heard)));
  return waits;
}

test('many names are subscribed in steps, and a client that leaves between any two keeps nothing', () => {
  const subscriptions = new Subscriptions();
  const names = Array.from({ length: 200 }, (_, at) => Buffer.from(`${at}`.padEnd(131_072, 'x')));
  for (const count of [1, 49, 50, 51, 99]) {
    const leaving = client();
    const steps = subscriptions.subscribeInSteps('channel', names, leaving, () => {});
    for (let step = 0; step < count; step++) assert.equal(steps.next().done, false);
    subscriptions.deleteAll(leaving);
    finish(steps);
    assert.ok(subscriptions.isEmpty && leaving.subscriptions.channel.size === 0);
  }
});

test('a refused SUBSCRIBE has no effect, and no client can use up the memory for subscriptions', () => {
  const subscriptions = new Subscriptions();
  const names = (count: number, length = 1_000_000): string[] =>
    Array.from({ length: count }, (_, i) => `${i}`.padEnd(length, 'x'));
  const [greedy, other] = [client(), client()];
  assert.throws(
    () => add(subscriptions, 'channel', names(40), greedy),
    /^RespError: ERR .* No subscriptions were added$/,
  );
  add(subscriptions, 'channel', names(33), greedy);
  assert.throws(() =>
    add(
      subscriptions,
      'channel',
      ['a', 'b'].map((one) => one.padEnd(1_000_000)),
      greedy,
    ),
  );
  add(subscriptions, 'channel', names(16), other);
  subscriptions.deleteAll(greedy);
  subscriptions.deleteAll(other);
  add(subscriptions, 'channel', names(33), other);
});

test('a client that subscribes to the same channel as another one waits for the engine, too', async () => {
  const subscriptions = new Subscriptions();
  let listens = (): void => {};
  subscriptions.onInterestChange = (_kind, _name, isWanted) =>
    isWanted ? new Promise((resolve) => (listens = resolve)) : Promise.resolve();
  const order: string[] = [];
  const first = add(subscriptions, 'channel', ['news'], client())[0]!.then(() => order.push('first'));
  const second = add(subscriptions, 'channel', ['news'], client())[0]!.then(() => order.push('second'));
  await new Promise(setImmediate);
  assert.deepEqual(order, []);
  listens();
  await Promise.all([first, second]);
  assert.deepEqual(order, ['first', 'second']);
  assert.equal(add(subscriptions, 'channel', ['news'], client())[0], undefined, 'nothing to wait for any more');
});

test('a client whose patterns would block the node is disconnected, and the others get the message', () => {
  const subscriptions = new Subscriptions();
  const events: string[] = [];
  const subscribe = (name: string, patterns: readonly string[]): void => {
    const push = (reply: unknown): boolean =>
      events.push(`${name} ${reply instanceof Error ? reply.message : 'message'}`) > 0;
    const subscriber = { ...client(), push, end: () => void events.push(`${name} ends`) };
    add(subscriptions, 'pattern', patterns, subscriber);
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
  const patterns = Array.from({ length: 2_000 }, (_, n) => `[${n}]${'?'.repeat(1_000)}`);
  add(subscriptions, 'pattern', patterns, costly);
  add(subscriptions, 'pattern', ['*', '*:x', 'news:*'], modest);
  const publish = (count: number): void => {
    for (let n = 0; n < count; n++)
      assert.equal(subscriptions.deliver('channel', Buffer.from('news:1'), Buffer.of(1)), 2);
  };
  for (let turn = 0; turn < 3; turn++) {
    publish(50);
    await new Promise(setImmediate);
  }
  assert.equal(costly.subscriptions.pattern.size, 2_000);
  publish(10_000);
  assert.deepEqual([costly.subscriptions.pattern.size, modest.subscriptions.pattern.size], [0, 3]);
});
