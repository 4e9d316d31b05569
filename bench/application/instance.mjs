// The application of `application.mjs`. It reports the port of its pages, and then answers each order with a time in microseconds,
// or with null if its store cannot do that.
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { RedisStore } from 'connect-redis';
import express from 'express';
import session from 'express-session';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import { createClient } from 'redis';
import { medianUs } from '../cluster.mjs';

const {
  options,
  url: redisUrl,
  postgres,
  packages,
  lib,
  accelerates = true,
  waitsForReplica,
} = JSON.parse(process.argv[2]);
const require = createRequire(join(packages, 'package.json'));
const bullmq = require('bullmq');
const { Redis } = require('ioredis');

const node = options && (await (await import(resolve(lib, 'embedded.js'))).embedRedis(options));
const url = node?.url ?? redisUrl;
const accelerated = (client) => (node && accelerates ? node.accelerate(client) : client);
const [plain, cache] = url ? [new Redis(url), accelerated(new Redis(url))] : [];
const value = 'v'.repeat(100);

if (postgres) bullmq.setDefaultBackendFactory(bullmq.createPostgresBackend);
const connection = postgres
  ? { connectionString: postgres, migrate: true }
  : new Redis(url, { maxRetriesPerRequest: null });
const queue = new bullmq.Queue('mail', { connection, defaultJobOptions: { removeOnComplete: true } });
const job = { name: 'welcome', data: { to: 'someone@example.org' } };
const add = () => queue.add(job.name, job.data);
await queue.waitUntilReady();

/** Sends `WAIT` directly after each call of `method` that writes, so that it needs no round trip of its own. */
function waitAfter(client, method, isWrite = () => true) {
  if (!waitsForReplica) return;
  const call = client[method].bind(client);
  client[method] = (...args) => {
    const reply = call(...args);
    return isWrite(...args) ? Promise.all([reply, client.wait(1, 0)]).then(([first]) => first) : reply;
  };
}
for (const client of [plain, connection])
  waitAfter(client, 'sendCommand', ({ name }) => /^(set|eval|evalsha)$/.test(name));

/** A page reads the session and 20 KB from the cache. It writes twice: it counts for the rate limit, and extends the session. */
async function servePages() {
  await plain.mset('page', 'p'.repeat(20_000), 'value', value);
  const limiter = new RateLimiterRedis({ storeClient: plain, points: 1e9, duration: 60 });
  const client = accelerated(await createClient({ url }).connect());
  waitAfter(client, 'expire');
  const store = new RedisStore({ client });
  const app = express().set('etag', false);
  app.use(session({ store, secret: 'secret', resave: false, saveUninitialized: false, cookie: { maxAge: 3_600_000 } }));
  app.get('/login', (request, response) => {
    request.session.user = { name: 'Ada' };
    response.end();
  });
  app.get('/account', async (request, response) => {
    await limiter.consume(request.session.user.name);
    response.send(await cache.get('page'));
  });
  const server = app.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server.address().port;
}

const orders = {
  role: async () => (await node.status()).role,
  get: (count) => plain && medianUs(count, () => plain.get('value')),
  acceleratedGet: (count) => node && medianUs(count, () => cache.get('value')),
  set: (count) => plain && medianUs(count, () => plain.set('other', value)),
  add: (count) => medianUs(count, add),
  /** The mean, so that the first call counts in full. */
  async addFirst(count) {
    const startMs = performance.now();
    for (let left = count; left > 0; left--) await add();
    return (1_000 * (performance.now() - startMs)) / count;
  },
  async run(count, concurrency) {
    while ((await queue.getWaitingCount()) <= count) await queue.addBulk(Array(500).fill(job));
    const startsMs = [];
    let worker;
    await new Promise((done) => {
      const work = async () => {
        if (startsMs.push(performance.now()) > count) done();
      };
      worker = new bullmq.Worker(queue.name, work, { connection, concurrency });
    });
    await worker.close();
    return (1_000 * (startsMs[count] - startsMs[0])) / count;
  },
};
process.on('message', async ([order, ...rest]) => process.send((await orders[order](...rest)) ?? null));
process.on('disconnect', () => process.exit());
process.send(url ? await servePages() : null);
