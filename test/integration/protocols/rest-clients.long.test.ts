/** The clients of Upstash and Vercel, unchanged, on every kind of server. They get only the address of that server. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';
import { embedRedis } from '#embedded';
import { startRedis } from '#server/testing';
import { eventually, onlyInFullRun, temporaryDirectory } from '#testing';
import { Cluster, dcacheBin, http, Node } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';

process.env['UPSTASH_DISABLE_TELEMETRY'] = '1';
const require = createRequire(import.meta.url);
const { Redis } = require('@upstash/redis');
const { Ratelimit } = require('@upstash/ratelimit');
const { createClient } = require('@vercel/kv');

const token = 'a-token-that-may-write-1';
type Upstash = InstanceType<typeof Redis>;

function optionsFor(port: number): object {
  return { url: `http://127.0.0.1:${port}/-/redis`, token, enableTelemetry: false, retry: false };
}

async function useData(redis: Upstash): Promise<void> {
  await redis.flushall();
  const user = { name: 'Zoë 水 😀', note: 'a "quote"\n\\', tags: [1, true] };
  assert.equal(await redis.set('user', user, { ex: 100 }), 'OK');
  assert.deepEqual(await redis.get('user'), user);
  assert.equal(await redis.set('user', 1, { nx: true }), null);
  assert.ok((await redis.ttl('user')) > 0);
  await redis.mset({ ok: 'OK', yes: true, empty: '' });
  assert.deepEqual(await redis.mget('ok', 'yes', 'empty', 'none'), ['OK', true, '', null]);
  assert.deepEqual(await Promise.all([redis.incr('n'), redis.type('ok'), redis.ping()]), [1, 'string', 'PONG']);
  await redis.hset('hash', { a: 1, b: { c: 2 } });
  assert.deepEqual(await redis.hgetall('hash'), { a: 1, b: { c: 2 } });
  await redis.rpush('list', 'a', 'b');
  assert.deepEqual(await redis.lrange('list', 0, -1), ['a', 'b']);
  await redis.zadd('scores', { score: 1.5, member: 'a' }, { score: -2, member: 'b' });
  assert.deepEqual(await redis.zrange('scores', 0, -1, { withScores: true }), ['b', -2, 'a', 1.5]);
  const id = await redis.xadd('orders', '*', { item: 7 });
  assert.deepEqual(await redis.xrange('orders', '-', '+'), { [id]: { item: 7 } });
  assert.deepEqual(await redis.pipeline().incr('n').get('n').smembers('none').exec(), [2, 2, []]);
  assert.deepEqual(await redis.multi().set('m', 'x').incr('n').lpop('list').exec(), ['OK', 3, 'a']);
  await assert.rejects(redis.incr('hash'), /WRONGTYPE/);
  assert.deepEqual(await redis.createScript('return {KEYS[1], ARGV[1] + 1}').exec(['k'], ['4']), ['k', 5]);
}

async function useLimiters(writer: Upstash, other: Upstash): Promise<void> {
  const limiters = {
    fixed: Ratelimit.fixedWindow(3, '36500 d'),
    sliding: Ratelimit.slidingWindow(3, '36500 d'),
    bucket: Ratelimit.tokenBucket(3, '36500 d', 3),
  };
  for (const [prefix, limiter] of Object.entries(limiters)) {
    // With a timeout, a limiter would allow a request that has no answer.
    const options = { prefix, limiter, analytics: false, enableTelemetry: false, ephemeralCache: false, timeout: 0 };
    const both = [writer, other].map((redis) => new Ratelimit({ redis, ...options }));
    const results = await Promise.all(Array.from({ length: 8 }, (_, at) => both[at % 2].limit('ada')));
    assert.equal(results.filter(({ success }) => success).length, 3, prefix);
    assert.equal((await both[0].getRemaining('ada')).remaining, 0, prefix);
    await both[1].resetUsedTokens('ada');
    assert.equal((await both[0].limit('ada')).remaining, 2, prefix);
  }
  const script = '#!lua flags=allow-key-locking,no-writes\nreturn 7';
  const sha1 = await writer.scriptLoad(script);
  assert.equal(sha1, '04a35331a13654c4a39191eb59da2d69b5428406');
  assert.equal(await writer.evalsha(sha1, [], []), 7);
}

async function useMessages(publisher: Upstash, listener: Upstash): Promise<void> {
  const heard: unknown[] = [];
  const [channel, pattern] = [listener.subscribe('news/de'), listener.psubscribe('news*')];
  channel.on('message', (one: unknown) => heard.push(one));
  pattern.on('pmessage', (one: { message: unknown }) => heard.push(one.message));
  await Promise.all([
    new Promise((resolve, reject) => [channel.on('subscribe', resolve), channel.on('error', reject)]),
    new Promise((resolve, reject) => [pattern.on('psubscribe', resolve), pattern.on('error', reject)]),
  ]);
  const message = { text: 'ä, b\nc' };
  await publisher.publish('news/de', message);
  await eventually('both have heard it', () => heard.length === 2);
  assert.deepEqual(new Set(heard), new Set([{ channel: 'news/de', message }, message]));
  await Promise.all([channel.unsubscribe(), pattern.unsubscribe()]);
}

async function useVercel(port: number): Promise<void> {
  const kv = createClient(optionsFor(port));
  await Promise.all(Array.from({ length: 300 }, (_, at) => kv.set(`kv:${at}`, { at })));
  assert.deepEqual(await kv.get('kv:7'), { at: 7 });
  const keys = new Set();
  for await (const key of kv.scanIterator({ match: 'kv:*', count: 50 })) keys.add(key);
  assert.equal(keys.size, 300);
  await kv.sadd('kv-set', 'a');
  for await (const member of kv.sscanIterator('kv-set')) keys.add(member);
  assert.ok(keys.has('a'));
}

/** The two ports belong to nodes with the same data. */
async function useClients(port: number, otherPort = port): Promise<void> {
  const [redis, other] = [new Redis(optionsFor(port)), new Redis(optionsFor(otherPort))];
  await useData(redis);
  await useData(new Redis({ ...optionsFor(otherPort), responseEncoding: 'base64', enableAutoPipelining: false }));
  await useLimiters(redis, other);
  await useMessages(redis, other);
  await useVercel(port);
}

async function tokenFile(): Promise<string> {
  const folder = temporaryDirectory('dcache-rest-');
  await writeFile(join(folder, 'tokens'), `${token}\nread a-token-that-only-reads\n`);
  return join(folder, 'tokens');
}

test('the clients work on the server for tests, which ignores their token', async (context) => {
  const redis = await startRedis({ http: true });
  context.after(() => redis.stop());
  await useClients(redis.port);
});

test('the clients work on the followers of a cluster', async (context) => {
  const cluster = await Cluster.start(3, ['--resp']);
  context.after(() => cluster.destroy());
  const leader = await cluster.leader();
  const [first, second] = cluster.nodes.filter((node) => node !== leader);
  await useClients(first!.rpcPort, second!.rpcPort);
});

test('the clients work with an engine, and have the rights of their tokens', { skip: noRedis }, async (context) => {
  const engine = await RedisEngine.start(1);
  context.after(() => engine.stop());
  const flags = ['--resp', '--engine', engine.url, '--auth-token-file', await tokenFile()];
  const node = (await Node.create('engine', flags)).start();
  context.after(() => node.kill());
  await eventually('it is ready', async () => (await http(node.rpcPort, 'GET', '/-/ready')).status === 200);
  await useClients(node.rpcPort);
  const reader = new Redis({ ...optionsFor(node.rpcPort), token: 'a-token-that-only-reads' });
  assert.deepEqual(await reader.get('kv:1'), { at: 1 });
  await assert.rejects(reader.set('kv:1', 2), /NOPERM/);
  await assert.rejects(reader.multi().get('kv:1').del('kv:1').exec(), /NOPERM/);
  await assert.rejects(new Redis({ ...optionsFor(node.rpcPort), token: 'wrong' }).ping(), /the token is not valid/);
});

test('the clients work on an embedded instance', { skip: onlyInFullRun }, async (context) => {
  const redis = await embedRedis({ http: true, secret: token, drainMs: 0 });
  context.after(() => redis.stop());
  await useClients(redis.port);
});

test('the clients work on dcache dev', { skip: onlyInFullRun }, async (context) => {
  const child = spawn(process.execPath, [dcacheBin, 'dev', '--http', '--port', '0', '--password', token]);
  context.after(() => child.kill());
  const [output] = await once(child.stdout, 'data');
  await useClients(Number(new URL(String(output).split('\n')[0]!).port));
});
