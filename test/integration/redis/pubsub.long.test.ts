/** Messages between clients that are connected to different nodes. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { after, before, describe, test } from 'node:test';
import { Redis } from 'ioredis';
import { eventually } from '#testing';
import { Cluster, ofCluster } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

describe('a cluster whose clients tell each other something', () => {
  let cluster: Cluster;
  let clients: Redis[];
  const subscribers: Redis[] = [];
  let ports: number[];

  before(async () => {
    cluster = await Cluster.start(3, ['--resp']);
    ports = cluster.nodes.map((node) => node.rpcPort);
    clients = ports.map((port) => new Redis({ port, host: '127.0.0.1' }));
  });

  after(async () => {
    // Also closes the connections of failed tests. Otherwise the process would not end.
    for (const client of [...clients, ...subscribers]) client.disconnect();
    await cluster.destroy();
  });

  test('subscribers on every node receive every message, in the order of its publisher', async () => {
    subscribers.push(...clients.map((client) => client.duplicate()));
    const heard: string[][] = subscribers.map(() => []);
    for (const [at, subscriber] of subscribers.entries())
      subscriber.on('message', (_channel, message) => heard[at]!.push(message));
    // All commands are sent before the connections exist, because ioredis reconnects if SUBSCRIBE is sent during the
    // connection setup.
    await Promise.all(subscribers.map((subscriber) => subscriber.subscribe('news')));
    const wanted = Array.from({ length: 500 }, (_, i) => String(i));
    await Promise.all(clients.flatMap((client, from) => wanted.map((i) => client.publish('news', `${from}:${i}`))));
    await eventually('all is heard', async () => heard.every((messages) => messages.length >= 1_500)).catch((error) => {
      throw new Error(`of 1500 messages each, the nodes heard ${heard.map((messages) => messages.length)}`, {
        cause: error,
      });
    });
    for (const messages of heard)
      for (const from of [0, 1, 2])
        assert.deepEqual(
          messages.filter((one) => one.startsWith(`${from}:`)),
          wanted.map((i) => `${from}:${i}`),
        );
    for (const client of clients)
      assert.deepEqual(await client.pubsub('NUMSUB', 'news', 'none'), ['news', 3, 'none', 0]);
    assert.deepEqual(await clients[2]!.pubsub('CHANNELS', 'n*'), ['news']);
    for (const subscriber of subscribers) subscriber.disconnect();
    await eventually('they are forgotten', async () => (await clients[0]!.pubsub('CHANNELS')).length === 0);
  });

  test('PUBLISH does not overtake the subscriptions that have reached its node', ofCluster, async (t) => {
    for (const [at, publisher] of clients.entries()) {
      const subscriber = connect({ port: ports[at]!, host: '127.0.0.1', noDelay: true });
      t.after(() => subscriber.destroy());
      let received = '';
      subscriber.on('data', (text) => (received += text)).write('SUBSCRIBE first\r\n');
      await once(subscriber, 'data');
      // The reply to PING shows that a thread has read its input. I/O threads read independently, so each must answer, and a second
      // round shows that the main thread has what they read. The kernel gives each connection a random thread.
      const threads = Number(process.env['DCACHE_IO_THREADS'] ?? 0);
      const probes = threads === 0 ? [publisher] : Array.from({ length: 10 * threads }, () => publisher.duplicate());
      subscribers.push(...probes.filter((probe) => probe !== publisher));
      const ping = () => Promise.all(probes.map((probe) => probe.ping()));
      for (let round = 0; round < 30; round++) {
        // The second command arrives while the first one waits for the leader.
        for (const name of ['a', 'b']) {
          subscriber.write(`SUBSCRIBE ${name}${at}:${round}\r\n`);
          await ping();
        }
        if (threads > 0) await ping();
        await publisher.publish(`b${at}:${round}`, `joined ${round}.`);
        await eventually('the message arrives', () => received.includes(`joined ${round}.`));
      }
      subscriber.destroy();
    }
    await eventually('they are forgotten', async () => (await clients[0]!.pubsub('CHANNELS')).length === 0);
  });

  test('PUBLISH counts the subscribers of all nodes as soon as they have their reply', ofCluster, async () => {
    const counts = (client: Redis): Promise<unknown[]> =>
      Promise.all([
        client.publish('count:1', 'm'),
        client.eval("return redis.call('PUBLISH', 'count:1', 'm')", 0),
        client
          .multi()
          .set('k', 'v')
          .publish('count:1', 'm')
          .exec()
          .then((replies) => replies![1]![1]),
        client.spublish('count:1', 'm'),
      ]);
    const wires = ports.map((port) => new RespWire(port));
    for (const [at, wire] of wires.entries()) {
      for (const line of ['SUBSCRIBE count:1', 'PSUBSCRIBE count:*', 'SSUBSCRIBE count:1'])
        await wire.send(...line.split(' '));
      const all = 2 * (at + 1);
      for (const client of clients) assert.deepEqual(await counts(client), [all, all, all, at + 1]);
    }
    for (const wire of wires) wire.close();
    await eventually('they are forgotten', async () => (await counts(clients[1]!)).every((count) => count === 0));
  });

  test('a pattern subscription receives messages of all matching channels, also those from scripts', async () => {
    const subscriber = clients[0]!.duplicate();
    const heard: string[] = [];
    subscriber.on('pmessage', (pattern, channel, message) => heard.push(`${pattern} ${channel} ${message}`));
    await subscriber.psubscribe('user:*');
    assert.equal(await clients[1]!.pubsub('NUMPAT'), 1);
    await clients[1]!.publish('other', 'no');
    await clients[1]!.eval("return redis.call('PUBLISH', KEYS[1], ARGV[1])", 1, 'user:1', 'yes');
    await eventually('it is heard', async () => heard.length > 0);
    assert.deepEqual(heard, ['user:* user:1 yes']);
    subscriber.disconnect();
  });

  test(
    'a message arrives between the single writes that its publisher has sent before and after it',
    ofCluster,
    async () => {
      for (const port of ports) {
        const [subscriber, writer] = [new RespWire(port), new RespWire(port)];
        try {
          await writer.send('CONFIG', 'SET', 'notify-keyspace-events', 'K$');
          const key = `between ${port}`;
          for (const channel of [key, `__keyspace@0__:${key}`]) await subscriber.send('SUBSCRIBE', channel);
          for (let round = 0; round < 5; round++) {
            for (const name of ['SET', 'PUBLISH', 'SET']) await writer.send(name, key, 'message');
            const heard = [await subscriber.next(), await subscriber.next(), await subscriber.next()];
            assert.deepEqual(
              heard.map((one) => one.split('\r\n').at(-2)),
              ['set', 'message', 'set'],
            );
          }
        } finally {
          subscriber.close();
          writer.close();
        }
      }
      await clients[0]!.config('SET', 'notify-keyspace-events', '');
    },
  );

  test('a script that was loaded on one node can be run on every node by its digest', async () => {
    const digest = String(await clients[0]!.script('LOAD', 'return 7'));
    await eventually('the others have it', async () => String(await clients[2]!.script('EXISTS', digest)) === '1');
    assert.equal(await clients[2]!.evalsha(digest, 0), 7);
  });

  test('a subscriber that does not read is disconnected, and others are not affected', async () => {
    const deaf = connect(ports[0]!, '127.0.0.1');
    deaf.on('error', () => {});
    deaf.write('SUBSCRIBE flood\r\n');
    await once(deaf, 'readable');
    const wire = new RespWire(ports[0]!);
    const message = 'x'.repeat(1_000_000);
    await eventually('it is gone', async () => (await wire.send('PUBLISH', 'flood', message)) === ':0\r\n');
    assert.equal(await wire.send('PING'), '+PONG\r\n');
    wire.close();
    deaf.destroy();
  });
});
