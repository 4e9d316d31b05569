/** Pub/sub while nodes start, freeze and restart. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect, createServer as createTcpServer } from 'node:net';
import { pipeline } from 'node:stream';
import { after, before, type TestContext, test } from 'node:test';
import { createAdapter } from '@socket.io/redis-adapter';
import { Redis } from 'ioredis';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
import { eventually, onlyInFullRun } from '#testing';
import { Cluster, http, type Node } from '../support/harness.ts';

let cluster: Cluster;
before(async () => {
  // The backlog of messages has 4 MiB.
  cluster = await Cluster.start(3, ['--resp', '--client-memory=64mb', '--request-timeout=1m']);
});
after(() => cluster.destroy());

/** A client that does not reconnect, so that no disconnection stays hidden. */
function clientOf(t: TestContext, { rpcPort }: Node): Redis {
  const client = new Redis({ port: rpcPort, retryStrategy: () => null, enableReadyCheck: false }).on('error', () => {});
  t.after(() => client.disconnect());
  return client;
}

async function subscribe(t: TestContext, node: Node, channel: string) {
  const heard: string[] = [];
  const client = clientOf(t, node).on('message', (_, message: string) => heard.push(message.trimEnd()));
  await client.ping();
  await client.subscribe(channel);
  return { client, heard };
}

const restart = (node: Node): Node => node.start('--join', cluster.nodes.find((one) => one.isRunning)!.serfAddress);
const numbers = (count: number): string[] => Array.from({ length: count }, (_, at) => String(at));

test('the messages of transactions and scripts on all nodes arrive in the order of their writes', async (t) => {
  const subscribers = await Promise.all(cluster.nodes.map((node) => subscribe(t, node, 'order')));
  const script = "redis.call('RPUSH', 'order', ARGV[1]) return redis.call('PUBLISH', 'order', ARGV[1])";
  await Promise.all(
    cluster.nodes.map(async (node) => {
      const client = clientOf(t, node);
      for (const at of numbers(30)) {
        await client
          .multi()
          .rpush('order', node.name + at)
          .publish('order', node.name + at)
          .exec();
        await client.eval(script, 0, at + node.name);
      }
    }),
  );
  const written = await clientOf(t, cluster.nodes[0]!).lrange('order', 0, -1);
  assert.equal(written.length, 180);
  for (const { client, heard } of subscribers) {
    await client.unsubscribe('order');
    assert.deepEqual(heard, written);
  }
});

test('the subscribers of a frozen node get all messages later, or are disconnected if there were too many', async (t) => {
  const [healthy, frozen] = (await cluster.followers()) as [Node, Node];
  const publisher = clientOf(t, healthy);
  const steady = await subscribe(t, healthy, 'frozen');
  const late = await subscribe(t, frozen, 'frozen');
  const publishWhileFrozen = async (length: number): Promise<void> => {
    frozen.signal('SIGSTOP');
    for (const at of numbers(40)) await publisher.publish('frozen', at.padEnd(length));
    frozen.signal('SIGCONT');
  };
  await publishWhileFrozen(0);
  await eventually('it has caught up', () => late.heard.length === 40);
  assert.deepEqual(late.heard.splice(0), numbers(40));

  await Promise.all([once(late.client, 'end'), publishWhileFrozen(500_000)]);
  assert.deepEqual(late.heard, numbers(late.heard.length), 'no message follows the gap');
  assert.match(
    (await http(frozen.rpcPort, 'GET', '/-/metrics')).text,
    /subscribers_disconnected_total{reason="gap"} 1$/m,
  );
  await steady.client.unsubscribe('frozen');
  assert.deepEqual(steady.heard, [...numbers(40), ...numbers(40)]);
});

test('a node that has not joined yet holds a message until it can deliver it', async (t) => {
  const [other, starting] = (await cluster.followers()) as [Node, Node];
  const { client, heard } = await subscribe(t, other, 'early');
  await starting.stop();
  // A proxy delays the join. Freezing `other` instead would leave the leader without a majority.
  const proxy = createTcpServer((socket) => {
    socket.on('error', () => {});
    void released.then(() => pipeline(socket, connect(other.serfPort, '127.0.0.1'), socket, () => {}));
  }).listen(0, '127.0.0.1');
  const released = once(proxy, 'release');
  t.after(() => proxy.close());
  await once(proxy, 'listening');
  starting.start('--join', `127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  const publisher = await eventually('its port is open', async () => {
    const one = clientOf(t, starting);
    await one.echo('');
    return one;
  });
  const count = publisher.publish('early', 'kept');
  proxy.emit('release');
  await count;
  await client.unsubscribe('early');
  assert.deepEqual(heard, ['kept']);
  await cluster.formed(3);
});

/** A Socket.IO server on one node, and a client of it. */
async function startInstance(t: TestContext, node: Node) {
  const subscriber = clientOf(t, node);
  await subscriber.ping();
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const sockets = new Server(server, { adapter: createAdapter(clientOf(t, node), subscriber) });
  const heard: string[] = [];
  const client = io(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {
    transports: ['websocket'],
    reconnection: false,
  });
  client.on('news', (text: string) => heard.push(text));
  await Promise.all([once(sockets, 'connection'), subscriber.ping()]);
  const stop = async (): Promise<void> => {
    client.disconnect();
    await sockets.close();
    await subscriber.quit();
  };
  t.after(() => {
    client.disconnect();
    server.close();
  });
  return { sockets, heard, stop };
}

test('Socket.IO loses no broadcast between connected clients through a rolling restart', {
  skip: onlyInFullRun,
}, async (t) => {
  const instances = new Map<Node, Awaited<ReturnType<typeof startInstance>>>();
  for (const node of [await cluster.leader(), ...(await cluster.followers())])
    instances.set(node, await startInstance(t, node));
  for (const [node, instance] of [...instances]) {
    const others = [...instances.values()].filter((one) => one !== instance);
    let sent = 0;
    const timer = setInterval(() => {
      for (const [at, { sockets }] of others.entries()) sockets.emit('news', `${at} ${sent}`);
      sent++;
    }, 10);
    try {
      await instance.stop();
      await node.stop();
      restart(node);
      await cluster.formed(3);
    } finally {
      clearInterval(timer);
    }
    const expected = numbers(sent).flatMap((number) => [`0 ${number}`, `1 ${number}`]);
    for (const { heard } of others) {
      await eventually('all broadcasts', () => heard.length >= expected.length);
      assert.deepEqual(heard.splice(0).sort(), expected.sort());
    }
    instances.set(node, await startInstance(t, node));
  }
  for (const { stop } of instances.values()) await stop();
});
