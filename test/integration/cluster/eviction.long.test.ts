/** A cache and a queue in one cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { Client } from '#client';
import { eventually, noThreads, onlyInFullRun, temporaryDirectory } from '#testing';
import { Batches } from '../support/batches.ts';
import { Cluster, http, ofCluster } from '../support/harness.ts';
import { Sessions } from '../support/sessions.ts';

const value = 'x'.repeat(50_000);

test('a new cluster with a disk evicts nothing, and its errors explain how to choose a policy', async (t) => {
  const flags = ['--resp', '--max-bytes', '1mb', '--in-memory=false', '--data-dir', temporaryDirectory('eviction')];
  const cluster = await Cluster.start(1, flags);
  const node = cluster.nodes[0]!;
  const client = new Redis({ port: node.rpcPort });
  t.after(async () => {
    client.disconnect();
    await cluster.destroy();
  });
  await client.rpush('queue', 'job');
  const advice = /CONFIG SET maxmemory-policy allkeys-lru, or --eviction s3fifo/;
  await assert.rejects(async () => {
    for (let at = 0; at < 30; at++) await client.set(`page ${at}`, value, 'EX', 600);
  }, advice);
  assert.match((await node.set('page', value)).text, advice);
  assert.equal(await client.llen('queue'), 1);
  await client.config('SET', 'maxmemory-policy', 'allkeys-lru');
  assert.equal(await client.set('page', value), 'OK');
});

test(
  'after a change of the policy, all nodes evict only keys with a TTL, and no queue is lost',
  ofCluster,
  async (t) => {
    const cluster = await Cluster.start(3, ['--grpc', '--resp', '--max-bytes', '4mb']);
    const clients = cluster.nodes.map((node) => new Redis({ port: node.rpcPort }));
    t.after(async () => {
      for (const client of clients) client.disconnect();
      await cluster.destroy();
    });
    const [first, second, third] = clients as [Redis, Redis, Redis];
    const node = cluster.nodes[0]!;
    for (const name of ['lost', 'lost too']) await first.rpush(name, 'job');
    for (let at = 0; at < 100; at++) await first.set(`page ${at}`, value, 'EX', 600);
    assert.equal(await first.exists('lost', 'lost too'), 0);
    const metrics = await (await fetch(`http://127.0.0.1:${node.rpcPort}/-/metrics`)).text();
    assert.match(metrics, /^store_evicted_collections_total 2$/m);
    await eventually('the node has warned', async () => node.output.includes('maxmemory-policy volatile-lru'));
    assert.equal(node.output.match(/evicted a collection without a TTL/g)?.length, 1);

    await assert.rejects(
      second.config('SET', 'maxmemory-policy', 'volatile-ttl'),
      /one of the following: volatile-lru/,
    );
    await second.config('SET', 'maxmemory-policy', 'volatile-lru');
    await third.config('SET', 'maxmemory', '5mb');
    assert.deepEqual(await third.config('GET', 'maxmemory-policy'), ['maxmemory-policy', 'volatile-lru']);
    let added = 0;
    await assert.rejects(async () => {
      for (; ; added++) await clients[added % 3]!.xadd('events', '*', 'data', value);
    }, /OOM /);
    assert.ok(added > 90, `${added}`);
    await assert.rejects(first.mset('a', value, 'b', value, 'c', value), /OOM /);
    for (const client of clients)
      assert.deepEqual([await client.xlen('events'), await client.keys('*')], [added, ['events']]);

    await cluster.converged();

    await first.config('SET', 'eviction', 's3fifo');
    assert.deepEqual(await first.config('GET', 'maxmemory-policy'), ['maxmemory-policy', 'allkeys-lru']);
    assert.equal(await second.mset('a', value, 'b', value, 'c', value), 'OK');
  },
);

for (const protocol of ['resp', 'http', 'grpc'])
  test(`a value may have 32 MiB, and the log has the first refusal of ${protocol}`, {
    skip: (protocol !== 'resp' && onlyInFullRun) || ofCluster.skip,
  }, async (t) => {
    const cluster = await Cluster.start(1, ['--grpc', '--resp']);
    const node = cluster.nodes[0]!;
    const redis = new Redis({ port: node.rpcPort });
    const client = new Client({ address: [`127.0.0.1:${node.rpcPort}`] });
    t.after(async () => {
      redis.disconnect();
      await client.close();
      await cluster.destroy();
    });
    const set = async (bytes: number): Promise<unknown> => {
      const body = Buffer.alloc(bytes);
      if (protocol !== 'http') return protocol === 'resp' ? redis.set('k', body) : client.set('k', body);
      assert.ok((await fetch(`http://127.0.0.1:${node.rpcPort}/k`, { method: 'PUT', body })).ok);
    };
    await set(32 * 2 ** 20);
    for (const mebibytes of [65, 33]) await assert.rejects(set(mebibytes * 2 ** 20));
    await eventually('the node has warned', async () => node.output.includes('rejected a value'));
    assert.equal(node.output.match(/rejected a value above --max-value-bytes/g)?.length, 1);
  });

test('a full cluster keeps its active sessions through the kill of its leader', {
  skip: onlyInFullRun || ofCluster.skip,
}, async (t) => {
  const cluster = await Cluster.start(3, Sessions.flags);
  t.after(() => cluster.destroy());
  const leader = await cluster.leader();
  const follower = cluster.nodes.find((node) => node !== leader)!;
  const sessions = new Sessions();
  await sessions.run(follower, 30);
  const before = await sessions.run(follower, 10);
  await leader.kill();
  await cluster.leader();
  const after = await sessions.run(follower, 10);
  assert.ok(before >= 97 && after >= 97, `${before}% before, ${after}% after`);
  await cluster.converged();
});

test(
  'a full cluster keeps a batch that is read at a follower, also after the kill of its leader',
  ofCluster,
  async (t) => {
    const cluster = await Cluster.start(3, Batches.flags);
    t.after(() => cluster.destroy());
    const leader = await cluster.leader();
    const follower = cluster.nodes.find((node) => node !== leader)!;
    const batches = new Batches();
    await eventually('the small queue has grown', async () => (await batches.lowest(follower)) >= 96);
    await leader.kill();
    await cluster.leader();
    const after = await batches.run(follower, 2);
    assert.ok(after >= 96, `${after}%`);
    await cluster.converged();
  },
);

for (const threads of [[], ['--io-threads', '1', '--io-threads-mode', 'always', '--read-consistency', 'lease']])
  test(`misses of evicted keys count in each protocol and in scripts, ${threads.length > 0 ? 'with' : 'without'} I/O threads`, {
    ...ofCluster,
    skip: (threads.length > 0 && onlyInFullRun) || (threads.length > 0 && noThreads),
  }, async (t) => {
    const cluster = await Cluster.start(1, ['--grpc', '--resp', '--max-bytes', '4mb', ...threads]);
    const node = cluster.nodes[0]!;
    const redis = new Redis({ port: node.rpcPort });
    const client = new Client({ address: [`127.0.0.1:${node.rpcPort}`] });
    t.after(async () => {
      redis.disconnect();
      await client.close();
      await cluster.destroy();
    });
    const reads: Record<string, (key: string) => Promise<unknown>> = {
      get: (key) => redis.get(key),
      mget: (key) => redis.mget(key),
      hgetall: (key) => redis.hgetall(key),
      getdel: (key) => redis.getdel(key),
      script: (key) => redis.eval(`return redis.call('GET', KEYS[1])`, 1, key),
      transaction: (key) => redis.multi().set('other', '1').get(key).exec(),
      http: (key) => node.get(key),
      grpc: (key) => client.get(key),
    };
    const counted = async (): Promise<number> =>
      Number(/^store_evicted_misses_total (\d+)$/m.exec((await http(node.rpcPort, 'GET', '/-/metrics')).text)![1]);
    // A new cluster remembers evicted keys only a moment after its first eviction.
    let round = 0;
    await eventually('a miss counts', async () => {
      round++;
      for (let key = 0; key < 120; key++) await redis.set(`file${round}-${key}`, value);
      await redis.get(`file${round}-70`);
      return (await counted()) > 0;
    });
    const before = await counted();
    for (const [at, [name, read]] of Object.entries(reads).entries()) {
      await read('never-written');
      await read(`file${round}-${71 + at}`);
      assert.equal(await counted(), before + at + 1, name);
    }
  });
