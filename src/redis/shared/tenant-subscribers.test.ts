/** A tenant's channel names have a database prefix, which must not hide the channels that the node itself serves. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Clock, finish, TextSet } from '#base';
import { keyIn } from '#protocol/commands';
import { MasterWatch, switchChannel } from './master-watch.ts';
import { disconnectAfterGap } from './message-gaps.ts';
import { type SubscriptionKind, Subscriptions } from './subscriptions.ts';

function subscribeTenant(subscriptions: Subscriptions, kind: SubscriptionKind, name: string) {
  const client = {
    role: 'mixed' as const,
    subscriptions: { channel: new TextSet(), pattern: new TextSet(), shard: new TextSet() },
    messageCount: 0,
    isDismissed: false,
    push: () => ++client.messageCount > 0,
    end: () => {},
    dismiss: () => {
      client.isDismissed = true;
    },
  };
  subscriptions.tenants.set(3, [3, 4]);
  finish(subscriptions.subscribeInSteps(kind, [keyIn(3, Buffer.from(name))], client, () => {}));
  return client;
}

test('a tenant is told of a new master, under the default name and its own names only', () => {
  const subscriptions = new Subscriptions();
  const client = subscribeTenant(subscriptions, 'channel', switchChannel);
  const servers = ['a', 'b'].map((id) => ({ id, rpcAddr: `${id}:9200` }));
  const status = { ...servers[0], leader: 'a', servers };
  let poll!: () => void;
  const clock = { every: (_: number, task: () => void) => (poll = task) } as unknown as Clock;
  const server = { subscriptions, status: () => status, isAlive: () => true };
  const masters = new MasterWatch(() => server as never, 'mixed', clock);
  masters.addName('own', 3);
  for (const tenant of [0, 5]) for (const name of ['shop', 'blog']) masters.addName(name, tenant);
  status.leader = 'b';
  poll();
  assert.equal(client.messageCount, 2);
});

test('a gap disconnects only those subscribers of a tenant that may have missed something', () => {
  const names = [
    ['channel', 'news'],
    ['channel', '__keyevent@0__:expired'],
    ['pattern', '__keyspace@0__:*'],
    ['channel', switchChannel],
  ] as const;
  for (const [missed, expected] of [
    ['messages', [true, false, false, false]],
    ['notifications', [false, true, true, false]],
  ] as const) {
    const subscriptions = new Subscriptions();
    const clients = names.map(([kind, name]) => subscribeTenant(subscriptions, kind, name));
    const reporting = { metrics: { disconnectedSubscribers: { gap: 0 } } as never, logger: { warn() {} } as never };
    disconnectAfterGap({ clients: new Map(clients.entries()), subscriptions, ...reporting }, missed);
    assert.deepEqual(
      clients.map((client) => client.isDismissed),
      expected,
    );
  }
});
