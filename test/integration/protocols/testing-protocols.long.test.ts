/** The server for tests also serves HTTP and gRPC if a test asks for them. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { afterEach, test } from 'node:test';
import { Redis } from 'ioredis';
import { fromUtf8 } from '#base';
import { Client } from '#client';
import { startRedis, type TestRedis } from '#server/testing';

const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function start(options: Parameters<typeof startRedis>[0]): Promise<TestRedis> {
  const redis = await startRedis(options);
  cleanups.push(() => redis.stop());
  return redis;
}

// The first test, because only it waits for the modules of the protocols.
test('the server starts on a machine that loads its protocols slowly', async () => {
  const slowing = setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20), 1);
  const redis = await start({ http: true, grpc: true }).finally(() => clearInterval(slowing));
  assert.equal((await fetch(`http://${redis.host}:${redis.port}/-/status`)).status, 200);
});

test('a Redis client, fetch and the dcache client see the same data and the same time', async () => {
  const redis = await start({ http: true, grpc: true });
  const place = `${redis.host}:${redis.port}`;
  const [resp, client] = [new Redis(redis.url), new Client({ address: place })];
  cleanups.push(
    () => resp.disconnect(),
    () => client.close(),
  );
  await resp.set('a', '1', 'EX', 60);
  const answer = await fetch(`http://${place}/a`);
  assert.equal(await answer.text(), '1');
  assert.equal((await fetch(`http://${place}/b`, { method: 'PUT', body: 'two' })).ok, true);
  assert.equal(fromUtf8((await client.get('b'))!), 'two');
  await client.set('c', 'three', { ttlMs: 60_000 });
  assert.equal(await resp.get('c'), 'three');
  await redis.advance('1m');
  assert.deepEqual([await client.get('a'), await resp.get('c')], [undefined, null]);
  assert.equal((await fetch(`http://${place}/a`)).status, 404);
  assert.deepEqual(await (await fetch(`http://${place}/-/ready`)).json(), { ready: true });
});

test('the dcache client watches changes of Redis clients', async () => {
  const redis = await start({ grpc: true });
  const [resp, client] = [new Redis(redis.url), new Client({ address: `${redis.host}:${redis.port}` })];
  cleanups.push(
    () => resp.disconnect(),
    () => client.close(),
  );
  const changes = client.watch({ prefix: 'user:', onStart: () => void resp.set('user:1', 'x') });
  for await (const { kind, key } of changes) {
    assert.deepEqual([kind, fromUtf8(key!)], ['set', 'user:1']);
    break;
  }
});

test('a password counts for all protocols', async () => {
  const redis = await start({ http: true, password: 'secret' });
  const url = `http://${redis.host}:${redis.port}/a`;
  assert.equal((await fetch(url)).status, 401);
  assert.equal((await fetch(url, { headers: { authorization: 'Bearer secret' } })).status, 404);
});

test('a password that HTTP cannot carry, and an open address without one, are refused', async () => {
  await assert.rejects(start({ http: true, password: 'two words' }), /visible ASCII characters/);
  await assert.rejects(start({ grpc: true, password: '' }), /visible ASCII characters/);
  await assert.rejects(start({ host: '0.0.0.0' }), /other machines can reach the host 0\.0\.0\.0; set a password/);
  const redis = await start({ password: 'two words' });
  const client = new Redis(redis.url);
  cleanups.push(() => client.disconnect());
  assert.equal(await client.ping(), 'PONG');
});

test('without a password, web pages of other addresses can neither read nor write', async () => {
  const redis = await start({ http: true });
  const client = new Redis(redis.url);
  cleanups.push(() => client.disconnect());
  await client.set('a', 'secret');
  const statusOf = async (method: string, headers: Readonly<Record<string, string>>): Promise<number> => {
    const sent = request({ host: redis.host, port: redis.port, path: '/a', method, headers }).end();
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    response.resume();
    return response.statusCode!;
  };
  // A name of the page's owner that leads to this machine, an element of a page, and a form.
  assert.equal(await statusOf('GET', { host: 'pages.example' }), 403);
  assert.equal(await statusOf('GET', { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'no-cors' }), 403);
  assert.equal(await statusOf('POST', { origin: 'http://pages.example' }), 403);
  assert.equal(await statusOf('GET', {}), 200);
  assert.equal(await client.get('a'), 'secret');
});

test('without the options, the port is only for Redis clients', async () => {
  const redis = await start({});
  await assert.rejects(fetch(`http://${redis.host}:${redis.port}/a`));
});
