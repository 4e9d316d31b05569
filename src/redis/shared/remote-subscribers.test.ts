import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { finish, TextSet, utf8 } from '#base';
import { HandClock } from '#testing';
import type { RelayLinks } from '../node/relay.ts';
import { RemoteSubscribers } from './remote-subscribers.ts';
import { type SubscriptionKind, Subscriptions } from './subscriptions.ts';

/** Node 0 publishes, and node 1 has the subscribers. */
function twoNodes() {
  const clock = new HandClock();
  const network = { isUp: true, members: [0, 1], largestBytes: 0 };
  const subscriptions = new Subscriptions();
  const links = [0, 1].map(
    (id): RelayLinks => ({
      others: () => network.members.filter((other) => other !== id),
      send: (to, { parts: [bytes] }) => {
        network.largestBytes = Math.max(network.largestBytes, bytes!.length);
        if (network.isUp) nodes[to]?.receive(bytes!, id);
        return network.isUp;
      },
      query: async (to, parts) => (network.isUp ? nodes[to]?.handleQuery(parts, id) : undefined),
      onChange: () => {},
    }),
  );
  const nodes = [new Subscriptions(), subscriptions].map((own, id) => new RemoteSubscribers(own, links[id]!, clock));
  for (const node of nodes) node.start();
  return {
    network,
    links,
    publisher: nodes[0]!,
    count: (name: string) => nodes[0]!.countReceivers('channel', utf8(name)),
    /** Returns the function that disconnects the client. */
    subscribe(kind: SubscriptionKind, names: readonly string[]) {
      const held = { channel: new TextSet(), pattern: new TextSet(), shard: new TextSet() };
      const client = { subscriptions: held, push: () => true, end: () => {} };
      finish(
        subscriptions.subscribeInSteps(
          kind,
          names.map((name) => utf8(name)),
          client,
          () => {},
        ),
      );
      return () => subscriptions.deleteAll(client);
    },
    async settle() {
      clock.pass(3_000);
      for (let turns = 0; turns < 30; turns++) await turn();
    },
  };
}

test('the counts of another node are repaired after lost messages, and end with the node', async () => {
  const { network, links, publisher, count, subscribe, settle } = twoNodes();
  const leave = subscribe('channel', ['a']);
  subscribe('pattern', ['a*']);
  await publisher.update();
  assert.deepEqual(['a', 'ab', 'b'].map(count), [2, 1, 0]);
  network.isUp = false;
  leave();
  subscribe('channel', ['b']);
  await settle();
  assert.equal(publisher.update(), undefined);
  network.isUp = true;
  await settle();
  assert.deepEqual(['a', 'b'].map(count), [1, 1]);
  links[0]!.onChange(1, false);
  assert.deepEqual(['a', 'b'].map(count), [0, 0]);
  await settle();
  assert.deepEqual(['a', 'b'].map(count), [1, 1]);
  network.members = [0];
  await settle();
  assert.deepEqual(['a', 'b'].map(count), [0, 0]);
});

test('a long copy goes in small messages, and the changes during it count', async () => {
  const { network, count, subscribe, settle } = twoNodes();
  const names = Array.from({ length: 30_000 }, (_, at) => `room:${at}`);
  subscribe('channel', names);
  const leave = subscribe('channel', names);
  await turn();
  assert.deepEqual([count(names[0]!), count(names.at(-1)!)], [2, 0]);
  leave();
  await settle();
  assert.deepEqual(new Set(names.map(count)), new Set([1]));
  assert.ok(network.largestBytes < 70_000);
});
