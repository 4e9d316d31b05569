// The Redis bus through the failovers of real servers, with both client libraries at the same time.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Cluster, Redis } from 'ioredis';
import { createClient, createCluster, createSentinel } from 'redis';
import { type Cache, createCache } from '#bcache';
import { type RedisBusClient, redisBus } from '#bcache/redis';
import { eventually, freePort, onlyInFullRun, temporaryDirectory } from '#testing';

const { skipRedis } = await import(new URL('test/redis.ts', import.meta.resolve('#bcache')).href);
const directory = temporaryDirectory('bcache-failover-');
const host = '127.0.0.1';
const ignore = (): void => {};

interface Server {
  readonly port: number;
  ask(command: string, ...args: (string | number)[]): Promise<string>;
  signal(name: NodeJS.Signals): void;
}

async function startServer(context: TestContext, lines: string[] = [], ...flags: string[]): Promise<Server> {
  const port = await freePort({ count: 2 });
  const file = join(directory, `${port}.conf`);
  const common = [`port ${port}`, `bind ${host}`, `dir ${directory}`];
  writeFileSync(file, [...common, ...lines].join('\n').replaceAll('NEXT', `${port + 1}`));
  const child = spawn('redis-server', [file, ...flags], { stdio: 'ignore' });
  const client = new Redis(port, host, { retryStrategy: () => 50, maxRetriesPerRequest: null }).on('error', ignore);
  context.after(() => {
    client.disconnect();
    child.kill('SIGKILL');
  });
  await client.ping();
  return {
    port,
    ask: async (command, ...args) => String(await client.call(command, ...args)),
    signal: (name) => child.kill(name),
  };
}

const plain = ['save ""', 'dbfilename NEXT.rdb', 'repl-diskless-sync-delay 0'];

async function startCaches(context: TestContext, clients: readonly RedisBusClient[]): Promise<Cache[]> {
  const caches = await Promise.all(clients.map((client) => createCache({ bus: redisBus(client) })));
  context.after(() => Promise.all(caches.map((cache) => cache.close({ timeout: 0 }))));
  return caches.map((cache) => cache.on('error', ignore));
}

/** Waits until a new write of each cache has reached all the others. */
async function replicates(caches: readonly Cache[], value: string): Promise<void> {
  for (const [i, cache] of caches.entries()) cache.set(`k${i}`, value);
  const hasAll = (cache: Cache): boolean => caches.every((_, i) => cache.get(`k${i}`) === value);
  await eventually(`the caches replicate ${value.slice(0, 10)}`, () => caches.every(hasAll), 120_000);
}

const inFullRun = { skip: onlyInFullRun || skipRedis };

test(
  'the bus follows Sentinel after the primary and the first Sentinel have gone silent',
  inFullRun,
  async (context) => {
    const primary = await startServer(context, plain);
    const replica = await startServer(context, [...plain, `replicaof ${host} ${primary.port}`]);
    await eventually('the replica is in sync', async () => /master_link_status:up/.test(await replica.ask('INFO')));
    const monitor = [
      `monitor main ${host} ${primary.port} 2`,
      'down-after-milliseconds main 1500',
      'failover-timeout main 3000',
    ];
    const lines = monitor.map((line) => `sentinel ${line}`);
    const sentinels = await Promise.all([0, 1, 2].map(() => startServer(context, lines, '--sentinel')));
    for (const { ask } of sentinels)
      await eventually('the Sentinels have met', async () => /slaves=1,sentinels=3/.test(await ask('INFO')));
    const addresses = sentinels.map(({ port }) => ({ host, port }));
    // With node-redis, the application's client asks the Sentinels, and the bus only follows it.
    const nodeRedis = createSentinel({ name: 'main', sentinelRootNodes: addresses.slice(1) }).on('error', ignore);
    await nodeRedis.connect();
    context.after(() => nodeRedis.destroy());
    const caches = await startCaches(context, [
      new Redis({ name: 'main', sentinels: addresses, lazyConnect: true }),
      nodeRedis,
    ]);
    await replicates(caches, 'before');
    sentinels[0]!.signal('SIGSTOP');
    primary.signal('SIGSTOP');
    await replicates(caches, 'after');
  },
);

test('the bus survives the failure of its node in a Redis Cluster', inFullRun, async (context) => {
  const lines = [...plain, 'cluster-enabled yes', 'cluster-port NEXT', 'cluster-config-file NEXT.nodes'];
  const nodes = await Promise.all([0, 1, 2].map(() => startServer(context, lines)));
  for (const [i, { ask }] of nodes.entries()) {
    await ask('CLUSTER', 'ADDSLOTSRANGE', i * 6_000, Math.min(16_383, i * 6_000 + 5_999));
    await ask('CLUSTER', 'MEET', host, nodes[0]!.port, nodes[0]!.port + 1);
  }
  for (const { ask } of nodes)
    await eventually('the cluster is ready', async () => /cluster_state:ok/.test(await ask('CLUSTER', 'INFO')));
  const addresses = nodes.map(({ port }) => ({ host, port }));
  const rootNodes = addresses.map((socket) => ({ socket }));
  const ioredis = new Cluster(addresses).on('error', ignore);
  const nodeRedis = createCluster({ rootNodes }).on('error', ignore);
  await Promise.all([once(ioredis, 'ready'), nodeRedis.connect()]);
  context.after(() => {
    ioredis.disconnect();
    nodeRedis.destroy();
  });
  const unconnected = [new Cluster(addresses, { lazyConnect: true }), createCluster({ rootNodes })];
  const caches = await startCaches(context, [ioredis, nodeRedis, ...unconnected]);
  await replicates(caches, 'before');
  const subscribers = await Promise.all(nodes.map(({ ask }) => ask('PUBSUB', 'NUMSUB', 'bcache:bcache:all')));
  const used = nodes[subscribers.indexOf(subscribers.toSorted().at(-1)!)]!;
  used.signal('SIGKILL');
  await replicates(caches, 'after');
});

test('the bus follows an endpoint that moves while the former primary keeps running', {
  skip: skipRedis,
}, async (context) => {
  const [former, next] = [await startServer(context, plain), await startServer(context, plain)];
  let target = former;
  const sockets: Socket[] = [];
  const endpoint = createServer((socket) => {
    const upstream = connect(target.port, host);
    sockets.push(socket, upstream);
    socket.on('error', ignore).pipe(upstream).on('error', ignore).pipe(socket);
  });
  const port = await freePort();
  await once(endpoint.listen(port, host), 'listening');
  const clients = (): RedisBusClient[] => [
    new Redis(port, host, { lazyConnect: true }),
    createClient({ socket: { host, port } }),
  ];
  context.after(() => {
    endpoint.close();
    for (const socket of sockets) socket.destroy();
  });
  const caches = await startCaches(context, clients());
  await replicates(caches, 'before');
  await former.ask('REPLICAOF', host, next.port);
  target = next;
  await replicates([...caches, ...(await startCaches(context, clients()))], 'after');
});

test('a bulk write of all instances evicts nothing from a small Redis', { skip: skipRedis }, async (context) => {
  const { port, ask } = await startServer(context, [...plain, 'maxmemory 20mb', 'maxmemory-policy allkeys-lru']);
  for (let i = 0; i < 1_000; i++) await ask('SET', `session:${i}`, 'x'.repeat(10_000));
  const caches = await startCaches(
    context,
    Array.from({ length: 8 }, () => new Redis(port, host, { lazyConnect: true })),
  );
  await Promise.all(caches.map((cache) => cache.ready({ members: caches.length })));
  await replicates(caches, 'x'.repeat(2_000_000));
  assert.equal(await ask('DBSIZE'), '1000');
});
