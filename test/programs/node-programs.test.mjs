// Queues, locks, limits and caches of other projects, unchanged. Each uses two nodes at the same time: the ports in PORTS.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import createCacheHandler from '@neshca/cache-handler/redis-strings';
import { createAdapter } from '@socket.io/redis-streams-adapter';
import apicache from 'apicache';
import { createCache } from 'async-cache-dedupe';
import BeeQueue from 'bee-queue';
import Bottleneck from 'bottleneck';
import Bull from 'bull';
import { Queue, QueueEvents, Worker } from 'bullmq';
import express from 'express';
import { Redis } from 'ioredis';
import { ServiceBroker } from 'moleculer';
import { Queue as ResqueQueue, Worker as ResqueWorker, Scheduler } from 'node-resque';
import { createClient } from 'redis';
import { EntityId, Repository, Schema } from 'redis-om';
import { Semaphore } from 'redis-semaphore';
import { createClient as createOldClient } from 'redis3';
import { RedisRateLimiter } from 'rolling-rate-limiter';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';

const [one, other] = process.env.PORTS.split(',').map(Number);

/** Runs jobs, and returns the highest number of them that ran at the same time. */
async function maxAtOnce(count, run) {
  let [running, peak] = [0, 0];
  const job = async () => {
    peak = Math.max(peak, ++running);
    await setTimeout(20);
    running--;
  };
  await Promise.all(Array.from({ length: count }, (_, at) => run(at, job)));
  return peak;
}

test('Bull runs jobs with retries, delays and priorities on another node', async () => {
  const [queue, worker] = [one, other].map((port) => new Bull('jobs', { redis: { port } }));
  const results = [];
  const allDone = new Promise((resolve) => {
    worker.on('completed', (_, result) => results.push(result) === 22 && resolve());
  });
  worker.process(3, async ({ data, attemptsMade }) => {
    if (data.fails && attemptsMade === 0) throw new Error('the first attempt fails');
    return data.number * 2;
  });
  for (let number = 0; number < 20; number++) await queue.add({ number, fails: number === 3 }, { attempts: 3 });
  await queue.add({ number: 20 }, { delay: 200 });
  await queue.add({ number: 21 }, { priority: 1 });
  await allDone;
  assert.deepEqual(
    results.sort((a, b) => a - b),
    Array.from({ length: 22 }, (_, number) => 2 * number),
  );
  assert.equal((await queue.getJobCounts()).completed, 22);
  await Promise.all([queue.close(), worker.close()]);
});

test('BullMQ runs jobs on another node, and reports them in a stream', async () => {
  const options = (port) => ({ connection: { port, maxRetriesPerRequest: null } });
  const queue = new Queue('work', options(one));
  const events = new QueueEvents('work', options(one));
  await events.waitUntilReady();
  const runs = new Map();
  const run = async ({ id, data, attemptsMade }) => {
    runs.set(id, (runs.get(id) ?? 0) + 1);
    if (data.fails && attemptsMade === 0) throw new Error('the first attempt fails');
    return data.number * 2;
  };
  const worker = new Worker('work', run, { ...options(other), concurrency: 3 });
  const numbers = Array.from({ length: 20 }, (_, number) => number);
  const jobs = await queue.addBulk(
    numbers.map((number) => ({
      name: 'double',
      data: { number, fails: number === 3 },
      opts: { attempts: 3, ...(number === 4 ? { delay: 200 } : {}), ...(number === 5 ? { priority: 1 } : {}) },
    })),
  );
  const results = await Promise.all(jobs.map((job) => job.waitUntilFinished(events)));
  assert.deepEqual(
    results,
    numbers.map((number) => 2 * number),
  );
  assert.deepEqual(
    jobs.map(({ id }) => runs.get(id)),
    numbers.map((number) => (number === 3 ? 2 : 1)),
  );
  await Promise.all([queue.close(), events.close(), worker.close()]);
});

test('Bee-Queue returns the results of jobs', async () => {
  const queue = new BeeQueue('sums', { redis: { port: one }, isWorker: false });
  const worker = new BeeQueue('sums', { redis: { port: other } });
  worker.process(5, async ({ data }) => data.number + 1);
  const results = await Promise.all(
    Array.from({ length: 30 }, async (_, number) => {
      const job = queue.createJob({ number });
      const result = new Promise((resolve, reject) => job.on('succeeded', resolve).on('failed', reject));
      await job.save();
      return result;
    }),
  );
  assert.deepEqual(
    results,
    Array.from({ length: 30 }, (_, number) => number + 1),
  );
  await Promise.all([queue.close(), worker.close()]);
});

test('Bottleneck limits jobs across nodes', async () => {
  const options = { id: 'limit', datastore: 'ioredis', maxConcurrent: 2, minTime: 10 };
  const limiters = [one, other].map((port) => new Bottleneck({ ...options, clientOptions: { port } }));
  await Promise.all(limiters.map((limiter) => limiter.ready()));
  assert.ok((await maxAtOnce(12, (at, job) => limiters[at % 2].schedule(job))) <= 2);
  await Promise.all(limiters.map((limiter) => limiter.disconnect()));
});

test('redis-semaphore admits a limited number of clients', async () => {
  const clients = [one, other].map((port) => new Redis(port));
  const peak = await maxAtOnce(10, async (at, job) => {
    const semaphore = new Semaphore(clients[at % 2], 'room', 3, { acquireTimeout: 20_000 });
    await semaphore.acquire();
    await job();
    await semaphore.release();
  });
  assert.ok(peak <= 3);
  for (const client of clients) client.disconnect();
});

test('rolling-rate-limiter counts requests on all nodes', async () => {
  const clients = [one, other].map((port) => new Redis(port));
  const options = { namespace: 'requests:', interval: 60_000, maxInInterval: 3 };
  const limiters = clients.map((client) => new RedisRateLimiter({ client, ...options }));
  const isBlocked = [];
  for (let at = 0; at < 5; at++) isBlocked.push(await limiters[at % 2].limit('user'));
  assert.deepEqual(isBlocked, [false, false, false, true, true]);
  for (const client of clients) client.disconnect();
});

test('async-cache-dedupe invalidates what refers to a changed object', async () => {
  const client = new Redis(one);
  let calls = 0;
  const cache = createCache({ ttl: 60, storage: { type: 'redis', options: { client, invalidation: true } } });
  cache.define('user', { references: (_, __, user) => [`user~${user.id}`] }, async (id) => ({ id, calls: ++calls }));
  for (let at = 0; at < 2; at++) assert.equal((await cache.user(1)).calls, 1);
  await cache.invalidateAll('user~1');
  assert.equal((await cache.user(1)).calls, 2);
  client.disconnect();
});

test('apicache keeps the answers of Express in a hash', async () => {
  const redisClient = createOldClient({ port: one });
  let calls = 0;
  const app = express();
  const cached = apicache.options({ redisClient, appendKey: () => '' }).middleware;
  app.get('/tea', cached('5 minutes'), (_, response) => response.json({ call: ++calls }));
  const server = app.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const ask = async () => (await fetch(`http://127.0.0.1:${server.address().port}/tea`)).json();
  try {
    assert.deepEqual(await ask(), { call: 1 });
    assert.deepEqual(await ask(), { call: 1 });
  } finally {
    server.close();
    // Ends the timers of the cached answers.
    apicache.clear();
    redisClient.quit();
  }
});

test('redis-om keeps objects in hashes, which the other node has', async () => {
  const clients = [one, other].map((port) => createClient({ url: `redis://127.0.0.1:${port}` }));
  for (const client of clients) await client.connect();
  const schema = new Schema(
    'album',
    { title: { type: 'string' }, year: { type: 'number' }, isLive: { type: 'boolean' } },
    { dataStructure: 'HASH' },
  );
  const [albums, others] = clients.map((client) => new Repository(schema, client));
  const saved = await albums.save({ title: 'Blue', year: 1971, isLive: false });
  const id = saved[EntityId];
  const { title, year, isLive } = await others.fetch(id);
  assert.deepEqual([title, year, isLive], ['Blue', 1971, false]);
  const startMs = Date.now();
  await others.expire(id, 60);
  const ttl = await clients[0].ttl(`album:${id}`);
  assert.ok(ttl <= 60 && ttl >= 60 - Math.ceil((Date.now() - startMs) / 1_000), `the TTL is ${ttl}`);
  await others.remove(id);
  assert.deepEqual(Object.keys(await albums.fetch(id)), []);
  for (const client of clients) await client.quit();
});

test('@neshca/cache-handler keeps pages of Next.js, and deletes those with a tag on all nodes', async () => {
  const clients = [one, other].map((port) => createClient({ url: `redis://127.0.0.1:${port}` }));
  for (const client of clients) await client.connect();
  const [pages, others] = clients.map((client) =>
    createCacheHandler({ client, keyPrefix: 'next:', revalidateTagQuerySize: 10 }),
  );
  const pageOf = (tags) => ({
    value: { kind: 'PAGE', html: '<p>tea</p>', pageData: {} },
    lastModified: Date.now(),
    tags,
    lifespan: { expireAt: Math.floor(Date.now() / 1_000) + 60 },
  });
  for (let at = 0; at < 200; at++) await pages.set(`/tea/${at}`, pageOf([at % 2 === 0 ? 'green' : 'black']));
  assert.equal((await others.get('/tea/0', { implicitTags: [] })).value.html, '<p>tea</p>');
  await others.revalidateTag('green');
  for (const at of [0, 100, 198]) assert.equal(await pages.get(`/tea/${at}`, { implicitTags: [] }), null);
  assert.ok(await pages.get('/tea/1', { implicitTags: ['_N_T_/tea'] }));
  // Next.js gives each path a tag of its own.
  await setTimeout(2);
  await others.revalidateTag('_N_T_/tea');
  assert.equal(await pages.get('/tea/1', { implicitTags: ['_N_T_/tea'] }), null);
  for (const client of clients) await client.quit();
});

test('node-resque runs jobs on another node, also delayed ones', async () => {
  const [queued, worked] = [one, other].map((port) => ({ pkg: 'ioredis', host: '127.0.0.1', port, database: 3 }));
  const sums = [];
  const jobs = { add: { perform: async (a, b) => void sums.push(a + b) } };
  const queue = new ResqueQueue({ connection: queued }, jobs);
  const worker = new ResqueWorker({ connection: worked, queues: ['sums'], timeout: 20 }, jobs);
  const scheduler = new Scheduler({ connection: worked, timeout: 50 });
  for (const part of [queue, worker, scheduler]) await part.connect();
  worker.start();
  scheduler.start();
  await queue.enqueue('sums', 'add', [1, 2]);
  await queue.enqueueIn(100, 'sums', 'add', [3, 4]);
  while (sums.length < 2) await once(worker, 'success');
  assert.deepEqual(sums, [3, 7]);
  for (const part of [scheduler, worker, queue]) await part.end();
});

test('services of Moleculer call each other over two nodes, and share their cache', async () => {
  const brokers = [one, other].map((port) => {
    const redis = { host: '127.0.0.1', port };
    const cacher = { type: 'Redis', options: { redis, lock: true } };
    return new ServiceBroker({ nodeID: `${port}`, transporter: `redis://127.0.0.1:${port}`, cacher, logger: false });
  });
  let calls = 0;
  const next = { cache: { keys: ['number'] }, handler: ({ params }) => ++calls && params.number + 1 };
  brokers[0].createService({ name: 'numbers', actions: { next } });
  await Promise.all(brokers.map((broker) => broker.start()));
  await brokers[1].waitForServices('numbers');
  for (const broker of brokers) assert.equal(await broker.call('numbers.next', { number: 1 }), 2);
  assert.equal(calls, 1);
  await brokers[1].cacher.clean('numbers.*');
  assert.equal(await brokers[0].call('numbers.next', { number: 1 }), 2);
  assert.equal(calls, 2);
  await Promise.all(brokers.map((broker) => broker.stop()));
});

test('servers of Socket.IO send each other messages in a stream', async () => {
  const clients = [one, other].map((port) => createClient({ url: `redis://127.0.0.1:${port}` }));
  for (const client of clients) await client.connect();
  const servers = clients.map((client) => new Server(0, { adapter: createAdapter(client) }));
  const sockets = servers.map(({ httpServer }) => io(`http://127.0.0.1:${httpServer.address().port}`));
  await Promise.all(sockets.map((socket) => new Promise((resolve) => socket.on('connect', resolve))));
  const heard = sockets.map((socket) => new Promise((resolve) => socket.on('news', resolve)));
  while ((await servers[0].fetchSockets()).length < 2) await setTimeout(50);
  servers[0].emit('news', 'hello');
  assert.deepEqual(await Promise.all(heard), ['hello', 'hello']);
  for (const socket of sockets) socket.close();
  for (const server of servers) await server.close();
  for (const client of clients) client.destroy?.() ?? client.disconnect();
});
