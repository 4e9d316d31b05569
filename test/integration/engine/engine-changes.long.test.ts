/**
 * Changes a sharded engine, or freezes a node, while clients write, subscribe and take snapshots. Each seed causes one
 * fault. It selects the fault and its target, but not how the clients interleave.
 */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { credentials, Client as GrpcClient } from '@grpc/grpc-js';
import { Redis } from 'ioredis';
import { SeededRandom } from '#base';
import { Client, type ClientError } from '#client';
import { eventually, until } from '#testing';
import { EngineChanges, stringsOf } from '../support/engine-changes.ts';
import { Node } from '../support/harness.ts';
import { engineSeeds, generatedTestServer, noRedis, RedisEngine } from '../support/redis-engine.ts';
import { RespWire } from '../support/resp-wire.ts';
import { StampedCounter } from '../support/stamped-counter.ts';

const tags = ['a', 'b', 'c', 'd'];
/** Each tag has a counter, a busy counter, a list and a key that is never modified. */
const keyCount = 4 * tags.length;
const faults = [
  'add a shard',
  'fail over',
  'freeze a node',
  'remove a shard',
  'stall a replica',
  'crash',
  'reshard',
] as const;
const loadPauseMs = 20;

describe('while the engine changes, writes apply once, snapshots are complete and messages arrive', {
  skip: noRedis,
}, () => {
  let engine: RedisEngine;
  let changes: EngineChanges;
  /** The last node has no traffic except snapshots. */
  const nodes: Node[] = [];
  let channels: GrpcClient[] = [];
  let subscriber: Redis;
  const received = new Set<string>();
  /** A tag of a shard that has no other slots. If undefined, one shard is empty. */
  let addedTag: string | undefined;
  /** The ports of the servers of that shard. */
  let sparePorts: readonly number[];
  const addressOf = (at: number): string => `127.0.0.1:${nodes[at]!.rpcPort}`;

  before(async () => {
    engine = await RedisEngine.start(
      4,
      ['--cluster-allow-replica-migration', 'no'],
      generatedTestServer,
      /* owners */ 3,
    );
    changes = new EngineChanges(engine);
    sparePorts = [3, 7].map((at) => engine.nodes[at]!.port);
    const seeds = `redis://127.0.0.1:${engine.nodes[0]!.port}`;
    for (const name of ['n1', 'n2', 'quiet'])
      nodes.push((await Node.create(name, ['--resp', '--grpc', '--engine', seeds, '--engine-replicas', '1'])).start());
    for (const node of nodes) await eventually('the node is ready', async () => (await node.status()).isReady);
    channels = [0, 1].map((at) => new GrpcClient(addressOf(at), credentials.createInsecure()));
    subscriber = new Redis(nodes[1]!.rpcPort, '127.0.0.1', { retryStrategy: () => 50 }).on('error', () => {});
    for (const event of ['message', 'smessage']) subscriber.on(event, (name, text) => received.add(`${name} ${text}`));
    await subscriber.subscribe('news');
    for (const tag of tags) await subscriber.ssubscribe(tag);
  });

  after(async () => {
    subscriber?.disconnect();
    for (const channel of channels) channel.close();
    await Promise.all(nodes.map((node) => node.kill()));
    engine?.stop();
  });

  async function countKeysInSnapshot(client: Client): Promise<number> {
    let entries = 0;
    for await (const _ of client.admin.saveSnapshot({ onMoment: (moment) => (entries = moment.entries) }));
    return entries;
  }

  async function cause(fault: (typeof faults)[number], random: SeededRandom, counters: readonly StampedCounter[]) {
    const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
    const tag = pick(tags);
    const primaries = await changes.primaries();
    const spare = primaries.find(({ port }) => sparePorts.includes(port))!;
    const regular = pick(primaries.filter((server) => server !== spare));
    if (fault === 'fail over') await changes.failOver(await changes.ownerOf(tag));
    else if (fault === 'crash') await changes.crash(await changes.ownerOf(tag));
    else if (fault === 'reshard') await changes.move(tag, regular);
    else if (fault === 'add a shard') {
      addedTag = tag;
      await changes.move(tag, spare);
    } else if (fault === 'remove a shard') {
      await changes.move(addedTag ?? tag, regular);
      addedTag = undefined;
    } else if (fault === 'freeze a node') {
      const targets = counters.map(({ count }) => count + 1 + random.below(3));
      nodes[0]!.signal('SIGSTOP');
      try {
        await until('the writes continue', () => counters.every(({ count }, at) => count > targets[at]!));
        await changes.expireStoredReplies();
      } finally {
        nodes[0]!.signal('SIGCONT');
      }
    }
  }

  /** Must run without other writes, which would make a retry wait for the replica by coincidence. */
  async function stallReplica(counter: StampedCounter, tag: string): Promise<void> {
    const primary = await changes.ownerOf(tag);
    const replica = await changes.replicaOf(primary);
    replica.child.kill('SIGSTOP');
    const write = counter.increment();
    try {
      assert.equal(await Promise.race([write, setTimeout(500, 'unconfirmed')]), 'unconfirmed');
    } finally {
      replica.child.kill('SIGCONT');
      await write;
    }
    await changes.settled();
  }

  for (const seed of engineSeeds(70, faults.length)) {
    const fault = faults[(seed - 1) % faults.length]!;
    test(`with seed ${seed}: ${fault}`, async (t) => {
      const random = new SeededRandom(seed);
      await using client = new Client({ address: [addressOf(0), addressOf(1)], timeoutMs: 60_000 });
      await using admin = new Client({ address: addressOf(2) });
      const wire = new RespWire(nodes[1]!.rpcPort);
      t.after(() => wire.close());
      for (const tag of tags) {
        const setUp = ['MSET', `{${tag}}count`, '0', `{${tag}}busy`, '0', `{${tag}}fixed`, '0'];
        const commands = [setUp, ['DEL', `{${tag}}list`], ['RPUSH', `{${tag}}list`, '0']];
        await eventually(
          'the keys exist',
          async () => (await wire.pipeline(commands)).join('').match(/^\+OK\r\n:\d\r\n:1/) !== null,
        );
      }
      const counters = tags.map((tag) => new StampedCounter(`{${tag}}count`, channels));
      for (const counter of counters) await counter.open();
      const busy = tags.map(() => ({ acknowledged: 0, unknown: 0 }));
      const pushed = tags.map((): number[] => []);
      let lastItem = 0;

      const loads = [
        ...counters.map((counter) => async () => assert.equal(await counter.increment(), counter.count, counter.key)),
        async () => {
          const calls = [...tags, ...tags, ...tags].map((tag) => {
            const counts = busy[tags.indexOf(tag)]!;
            return client.increment(`{${tag}}busy`).then(
              () => counts.acknowledged++,
              ({ code }: ClientError) => (counts.unknown += Number(code === 'unknown-outcome')),
            );
          });
          await Promise.all(calls);
        },
        async () => {
          const items = Array.from({ length: 12 }, () => ({ at: random.below(tags.length), item: ++lastItem }));
          const replies = await wire.pipeline(items.map(({ at, item }) => ['RPUSH', `{${tags[at]}}list`, `${item}`]));
          for (const [index, { at, item }] of items.entries())
            if (replies[index]!.startsWith(':')) pushed[at]!.push(item);
        },
        // A snapshot may fail during a fault, but must not be incomplete.
        async () =>
          assert.equal(await countKeysInSnapshot(admin).catch(() => keyCount), keyCount, 'keys in a snapshot'),
      ];
      let isRunning = true;
      const running = Promise.allSettled(
        loads.map(async (load) => {
          do await Promise.all([load(), setTimeout(loadPauseMs)]);
          while (isRunning);
        }),
      );
      try {
        await until('the load runs', () => counters.every(({ count }) => count > 2));
        await cause(fault, new SeededRandom(-seed), counters);
      } finally {
        isRunning = false;
      }
      for (const result of await running) if (result.status === 'rejected') throw result.reason;
      if (fault === 'stall a replica') await stallReplica(counters[seed % tags.length]!, tags[seed % tags.length]!);
      for (const counter of counters) await counter.settled();

      assert.equal(await eventually('a snapshot succeeds', () => countKeysInSnapshot(admin)), keyCount);
      for (const [at, tag] of tags.entries()) {
        const [count, busyCount] = stringsOf(await wire.send('MGET', `{${tag}}count`, `{${tag}}busy`)).map(Number);
        assert.equal(count, counters[at]!.count, `the counter of ${tag}`);
        const { acknowledged, unknown } = busy[at]!;
        assert.ok(
          busyCount! >= acknowledged && busyCount! <= acknowledged + unknown,
          `${busyCount} after ${JSON.stringify(busy[at])}`,
        );
        const list = stringsOf(await wire.send('LRANGE', `{${tag}}list`, '0', '-1')).map(Number);
        assert.deepEqual(
          list,
          [...new Set([...list, ...pushed[at]!])].sort((a, b) => a - b),
          `the list of ${tag}`,
        );
      }
      for (const [command, name] of [['PUBLISH', 'news'], ...tags.map((tag) => ['SPUBLISH', tag])])
        await until(`the subscriber receives ${name}`, async () => {
          await wire.send(command!, name!, `${seed}`);
          return received.has(`${name} ${seed}`);
        });
    });
  }
});
