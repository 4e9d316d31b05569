/**
 * Libraries that store their state in Redis run unchanged on a cluster. Each of them uses two nodes at the same time.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, before, describe, test } from 'node:test';
import KeyvRedis from '@keyv/redis';
import { Redlock } from '@sesamecare-oss/redlock';
import { createAdapter } from '@socket.io/redis-adapter';
import { RedisStore } from 'connect-redis';
import express, { type Express } from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import { Redis } from 'ioredis';
import { RedisStore as RateLimitStore } from 'rate-limit-redis';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import { createClient } from 'redis';
import { Server as SocketServer } from 'socket.io';
import { io } from 'socket.io-client';
import { eventually } from '#testing';
import { Cluster } from '../support/harness.ts';

declare module 'express-session' {
  interface SessionData {
    views: number;
  }
}

const listen = async (handler?: Express): Promise<{ server: Server; url: string }> => {
  const server = createServer(handler).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
};

const closeAll = (servers: readonly Server[]): void => {
  for (const server of servers) {
    server.close();
    server.closeAllConnections();
  }
};

const clientOf = (port: number) => createClient({ url: `redis://127.0.0.1:${port}` }).on('error', () => {});

describe('on a cluster of three,', () => {
  let cluster: Cluster;
  let redis: Redis[];
  let nodeRedis: ReturnType<typeof clientOf>[];

  before(async () => {
    cluster = await Cluster.start(3, ['--resp']);
    const ports = cluster.nodes.map((node) => node.rpcPort);
    redis = ports.map((port) => new Redis({ port, host: '127.0.0.1' }));
    nodeRedis = ports.map(clientOf);
    for (const client of nodeRedis) await client.connect();
  });

  after(async () => {
    for (const client of redis) await client.quit();
    for (const client of nodeRedis) client.destroy();
    await cluster.destroy();
  });

  test('the store of Keyv sets, reads, iterates and clears', async () => {
    const [one, other] = nodeRedis
      .slice(0, 2)
      .map((client) => new KeyvRedis<string>(client as never, { namespace: 'k' }));
    await one!.set('a', '1', Date.now() + 100_000);
    await one!.set('b', '2');
    assert.equal(await other!.get('a'), '1');
    assert.deepEqual(await other!.getMany(['a', 'none', 'b']), ['1', undefined, '2']);
    const keys: unknown[] = [];
    for await (const [key] of other!.iterator()) keys.push(key);
    assert.deepEqual(keys.sort(), ['a', 'b']);
    assert.equal(await one!.delete('a'), true);
    await one!.clear();
    assert.equal(await other!.has('b'), false);
  });

  test('all servers can use an Express session', async () => {
    const servers = await Promise.all(
      nodeRedis.slice(0, 2).map((client) => {
        const app = express();
        app.use(session({ store: new RedisStore({ client }), secret: 's', resave: false, saveUninitialized: false }));
        app.get('/', (request, response) => {
          request.session.views = (request.session.views ?? 0) + 1;
          response.send(String(request.session.views));
        });
        return listen(app);
      }),
    );
    try {
      const first = await fetch(servers[0]!.url);
      const cookie = first.headers.get('set-cookie')!.split(';')[0]!;
      assert.equal(await first.text(), '1');
      for (const [at, views] of ['2', '3', '4'].entries())
        assert.equal(await (await fetch(servers[(at + 1) % 2]!.url, { headers: { cookie } })).text(), views);
    } finally {
      closeAll(servers.map(({ server }) => server));
    }
  });

  test('express-rate-limit enforces its limit over all servers', async () => {
    const servers = await Promise.all(
      redis.map((client) => {
        const sendCommand = (command: string, ...args: string[]) => client.call(command, ...args) as Promise<never>;
        const app = express();
        app.use(rateLimit({ windowMs: 60_000, limit: 10, store: new RateLimitStore({ sendCommand }) }));
        app.get('/', (_, response) => void response.send('ok'));
        return listen(app);
      }),
    );
    try {
      const answers = await Promise.all(Array.from({ length: 30 }, (_, i) => fetch(servers[i % 3]!.url)));
      assert.equal(answers.filter(({ status }) => status === 200).length, 10);
      assert.equal(answers.filter(({ status }) => status === 429).length, 20);
    } finally {
      closeAll(servers.map(({ server }) => server));
    }
  });

  test('rate-limiter-flexible counts requests over all nodes', async () => {
    const limiters = redis.map((storeClient) => new RateLimiterRedis({ storeClient, points: 10, duration: 60 }));
    const asked = Array.from({ length: 30 }, (_, i) => limiters[i % 3]!.consume('user'));
    const done = await Promise.allSettled(asked);
    assert.equal(done.filter(({ status }) => status === 'fulfilled').length, 10);
    assert.equal((await limiters[0]!.get('user'))!.consumedPoints, 30);
  });

  test('Redlock lets only one client hold a lock', async () => {
    const locks = redis.map((client) => new Redlock([client], { retryCount: 200, retryDelay: 20 }));
    let inside = 0;
    let peak = 0;
    const enter = async (lock: Redlock): Promise<void> => {
      const held = await lock.acquire(['door'], 30_000);
      peak = Math.max(peak, ++inside);
      await held.extend(30_000);
      inside--;
      await held.release();
    };
    await Promise.all(Array.from({ length: 9 }, (_, i) => enter(locks[i % 3]!)));
    assert.equal(peak, 1);
  });

  test('Socket.IO messages reach the clients of every server', async () => {
    const servers = await Promise.all(redis.map(() => listen()));
    const subscribers = redis.map((client) => client.duplicate());
    const sockets = servers.map(
      ({ server }, at) => new SocketServer(server, { adapter: createAdapter(redis[at]!, subscribers[at]!) }),
    );
    const clients = servers.map(({ url }) => io(url, { transports: ['websocket'] }));
    try {
      await Promise.all(
        clients.map((client) => new Promise<void>((resolve) => client.once('connect', () => resolve()))),
      );
      // The adapters do not report when their subscription is active. Before that, a server does not get the requests
      // of the others.
      await eventually('all servers know each other', async () => (await sockets[0]!.fetchSockets()).length === 3);
      const heard = clients.map((client) => new Promise((resolve) => client.once('news', resolve)));
      sockets[1]!.emit('news', 'x');
      assert.deepEqual(await Promise.all(heard), ['x', 'x', 'x']);
    } finally {
      for (const client of clients) client.disconnect();
      for (const one of sockets) await one.close();
      // The adapter does not wait for its last command.
      for (const subscriber of subscribers) await subscriber.quit();
    }
  });
});
