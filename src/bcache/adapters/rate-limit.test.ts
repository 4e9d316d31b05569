import assert from 'node:assert/strict';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import fastifyRateLimit, { type RateLimitPluginOptions } from '@fastify/rate-limit';
import express from 'express';
import { type Options, rateLimit } from 'express-rate-limit';
import fastify, { type FastifyInstance } from 'fastify';
import { type Cache, createCache } from '../cache.ts';
import { pair } from '../test/local.ts';
import { ExpressRateLimitStore, fastifyRateLimitStore, rateLimitHeaders } from './rate-limit.ts';

interface Answer {
  readonly status: number;
  readonly headers: Headers;
}
type Get = (path?: string, headers?: Record<string, string>) => Promise<Answer>;

/** Serves `/` and `/fails` with Express. The proxy in front of it is trusted. */
async function serveExpress(cache: Cache<string>, options: Partial<Options>): Promise<{ get: Get; close: () => void }> {
  const app = express();
  app.set('trust proxy', 1);
  const store = new ExpressRateLimitStore(cache, 'api');
  app.use(
    rateLimit({ windowMs: 60_000, limit: 5, standardHeaders: 'draft-8', legacyHeaders: false, store, ...options }),
  );
  app.get('/', (_, response) => void response.send('ok'));
  app.get('/fails', (_, response) => void response.status(400).send('no'));
  app.use(
    ((_error, _request, response, _next) => void response.status(500).send('failed')) as express.ErrorRequestHandler,
  );
  const server = app.listen(0, '127.0.0.1').unref();
  await new Promise((resolve) => server.once('listening', resolve));
  const { port } = server.address() as AddressInfo;
  return {
    get: async (path = '/', headers = {}) => {
      const answer = await fetch(`http://127.0.0.1:${port}${path}`, { headers });
      await answer.text();
      return answer;
    },
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}

const from = (address: string): Record<string, string> => ({ 'x-forwarded-for': address });

async function statuses(gets: readonly Get[], each: number): Promise<number[]> {
  const calls = Array.from({ length: each }, () => gets.map((get) => get())).flat();
  return (await Promise.all(calls)).map(({ status }) => status);
}

/** Asserts that the number in a header is what remains of a minute that began after `startMs`. */
function assertSecondsLeft(startMs: number, header: string, pattern: RegExp): void {
  const seconds = Number(pattern.exec(header)?.[1]);
  assert.ok(seconds <= 60 && seconds >= 60 - Math.ceil((Date.now() - startMs) / 1_000), header);
}

test('Express: two servers together allow exactly the limit, and the response says when to retry', async () => {
  const startMs = Date.now();
  const caches = await pair<string>();
  const servers = await Promise.all(caches.map((cache) => serveExpress(cache, {})));
  const gets = servers.map(({ get }) => get);
  const all = await statuses(gets, 10);
  assert.deepEqual(
    [all.filter((status) => status === 200).length, all.filter((status) => status === 429).length],
    [5, 15],
  );
  const { headers } = await gets[0]!();
  assertSecondsLeft(startMs, headers.get('ratelimit')!, /^"5-in-1min"; r=0; t=(\d+)$/);
  assert.match(headers.get('ratelimit-policy')!, /^"5-in-1min"; q=5; w=60; pk=:.+:$/);
  assertSecondsLeft(startMs, headers.get('retry-after')!, /^(\d+)$/);
  // Other clients behind the proxy have their own limits. All IPv6 clients of a network share one.
  assert.equal((await gets[0]!('/', from('192.0.2.1'))).status, 200);
  for (let i = 0; i < 6; i++)
    assert.equal((await gets[i % 2]!('/', from(`2001:db8:1:2::${i}`))).status, i < 5 ? 200 : 429);
  for (const { close } of servers) close();
  await Promise.all(caches.map((cache) => cache.close()));
});

test('Express: skipped requests are not counted, and resetKey resets a count', async () => {
  const cache = await createCache<string>();
  const store = new ExpressRateLimitStore(cache, 'failures');
  const { get, close } = await serveExpress(cache, { store, limit: 2, skipSuccessfulRequests: true });
  for (let i = 0; i < 5; i++) assert.equal((await get()).status, 200);
  assert.deepEqual(
    [(await get('/fails')).status, (await get('/fails')).status, (await get('/fails')).status],
    [400, 400, 429],
  );
  assert.equal((await store.get('127.0.0.1'))?.totalHits, 3);
  await store.resetKey('127.0.0.1');
  assert.equal(await store.get('127.0.0.1'), undefined);
  assert.equal((await get('/fails')).status, 400);
  await store.resetAll();
  assert.equal((await get('/fails')).status, 400);
  await cache.close();
  close();
});

test('Express: with a closed cache, passOnStoreError decides', async () => {
  const cache = await createCache<string>();
  const quiet = { logger: { error: () => {}, warn: () => {} } };
  const strict = await serveExpress(cache, { ...quiet, passOnStoreError: false });
  const open = await serveExpress(cache, {
    ...quiet,
    store: new ExpressRateLimitStore(cache, 'open'),
    passOnStoreError: true,
  });
  await cache.close();
  assert.deepEqual([(await strict.get()).status, (await open.get()).status], [500, 200]);
  strict.close();
  open.close();
});

async function serveFastify(cache: Cache<string>, options: RateLimitPluginOptions = {}): Promise<FastifyInstance> {
  const server = fastify({ trustProxy: '127.0.0.1' });
  server.addHook('onSend', rateLimitHeaders);
  const store = fastifyRateLimitStore(cache, 'api');
  await server.register(fastifyRateLimit, { max: 5, timeWindow: '1 minute', store, ...options });
  server.get('/', async () => 'ok');
  server.get('/login', { config: { rateLimit: { max: 1 } } }, async () => 'ok');
  return server;
}

test('Fastify: two servers together allow exactly the limit, with the header fields of the current draft', async () => {
  const startMs = Date.now();
  const caches = await pair<string>();
  const servers = await Promise.all(caches.map((cache) => serveFastify(cache)));
  const calls = Array.from({ length: 10 }, () => servers.map((server) => server.inject('/'))).flat();
  const all = (await Promise.all(calls)).map(({ statusCode }) => statusCode);
  assert.deepEqual(
    [all.filter((status) => status === 200).length, all.filter((status) => status === 429).length],
    [5, 15],
  );
  const { headers } = await servers[1]!.inject('/');
  assert.equal(headers['ratelimit-policy'], '"default";q=5');
  assertSecondsLeft(startMs, String(headers.ratelimit), /^"default";r=0;t=(\d+)$/);
  assertSecondsLeft(startMs, String(headers['retry-after']), /^(\d+)$/);
  assert.equal(headers['x-ratelimit-limit'], undefined);
  // A route with its own limit, and another client.
  const login = async (headers: Record<string, string> = {}) =>
    (await servers[0]!.inject({ url: '/login', headers })).statusCode;
  assert.deepEqual([await login(), await login(), await login(from('192.0.2.1'))], [200, 429, 200]);
  await Promise.all([...servers, ...caches].map((each) => each.close()));
});

test('Fastify: each limiter of createRateLimit has its own count, on all nodes', async () => {
  const caches = await pair<string>();
  const servers = await Promise.all(caches.map((cache) => serveFastify(cache)));
  for (const server of servers) {
    const logins = server.createRateLimit({ max: 3, timeWindow: '1 minute' });
    const searches = server.createRateLimit({ max: 100, timeWindow: '1 minute' });
    const mails = server.createRateLimit({ max: 3, timeWindow: '1 minute', nameSpace: 'mails' } as never);
    const names = { '/login': logins, '/search': searches, '/mail': mails };
    for (const [url, limit] of Object.entries(names))
      server.get(url === '/login' ? '/logins' : url, { config: { rateLimit: false } }, async (request) => {
        const { isAllowed, isExceeded } = (await limit(request)) as { isAllowed: boolean; isExceeded: boolean };
        return { isFree: isAllowed || !isExceeded };
      });
  }
  const isFree = async (index: number, url: string): Promise<boolean> =>
    ((await servers[index]!.inject(url)).json() as { isFree: boolean }).isFree;
  for (let i = 0; i < 6; i++) assert.equal(await isFree(i % 2, '/search'), true);
  assert.deepEqual(
    [await isFree(0, '/logins'), await isFree(1, '/logins'), await isFree(0, '/logins')],
    [true, true, true],
  );
  assert.equal(await isFree(1, '/logins'), false);
  assert.equal(await isFree(1, '/mail'), true);
  await Promise.all([...servers, ...caches].map((each) => each.close()));
});

test('Fastify: clients that continue are banned, a count can be read and decremented, and a closed cache is an error', async () => {
  const cache = await createCache<string>();
  const server = await serveFastify(cache, { max: 1, ban: 1 });
  const limit = server.createRateLimit();
  server.get('/peek', { config: { rateLimit: false } }, async (request) => {
    const { remaining } = (await limit(request, { increment: false })) as { remaining: number };
    await limit(request, { refund: true });
    return {
      before: remaining,
      after: ((await limit(request, { increment: false })) as { remaining: number }).remaining,
    };
  });
  const status = async (): Promise<number> => (await server.inject('/')).statusCode;
  assert.equal(await status(), 200);
  assert.deepEqual((await server.inject('/peek')).json(), { before: 0, after: 1 });
  assert.deepEqual([await status(), await status(), await status()], [200, 429, 403]);
  await cache.close();
  assert.equal(await status(), 500);
  await server.close();
  await assert.rejects(async () => serveFastify(cache, { exponentialBackoff: true } as never), { code: 'closed' });
  const other = await createCache<string>();
  const refused = async () => serveFastify(other, { continueExceeding: true });
  await assert.rejects(refused, { code: 'bad-argument', message: /; remove continueExceeding/ });
});
