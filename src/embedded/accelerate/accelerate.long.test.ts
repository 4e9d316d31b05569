import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis, type RedisOptions } from 'ioredis';
import { silentLogger } from '#base';
import { eventually, freePort } from '#testing';
import type { EmbeddedOptions, EmbeddedRedis } from '../index.ts';
import { embedRedis } from '../test/embedded.ts';

const secret = 'a-secret-of-all-instances';

async function start(t: TestContext, options: EmbeddedOptions = {}) {
  const warnings: string[] = [];
  const warn = (_: object, message: string) => void (message.includes('accelerate()') && warnings.push(message));
  const logger = { ...silentLogger, warn };
  const redis = await embedRedis({ logger, drainMs: 0, ...options });
  const clients: Redis[] = [];
  const connect = (more: Omit<RedisOptions, 'replyMapping'> = {}, url = redis.url): Redis => {
    const client = new Redis(url, more).on('error', () => {});
    clients.push(client);
    return client;
  };
  t.after(() => {
    for (const client of clients) client.disconnect();
    return redis.stop();
  });
  return { redis, warnings, connect, plain: connect(), client: redis.accelerate(connect()) };
}

/** Whether a read is answered without a byte on the socket of its client. */
async function isLocal(client: Redis, read: () => Promise<unknown>): Promise<boolean> {
  const before = client.stream?.bytesWritten;
  await read();
  return client.stream.bytesWritten === before;
}

const getsLocal = (client: Redis, key = 'key'): Promise<unknown> =>
  eventually(`${key} is read in this thread`, () => isLocal(client, () => client.get(key)));

async function metric(redis: EmbeddedRedis, name: string): Promise<number> {
  const line = (await redis.metrics()).split('\n').find((one) => one.startsWith(`${name} `));
  return Number(line?.slice(name.length) ?? 0);
}

test('commands keep their order, and each read sees the writes before it', async (t) => {
  const { client } = await start(t);
  await getsLocal(client);
  const settled: number[] = [];
  const expected: unknown[] = [];
  const replies = Array.from({ length: 3_000 }, (_, at) => {
    const isWrite = at % 700 === 1 || at % 700 === 2;
    expected.push(isWrite ? 'OK' : at === 0 ? null : String(at - (at % 700 || 700) + 2));
    return (isWrite ? client.set('key', at) : client.get('key')).finally(() => settled.push(at));
  });
  assert.deepEqual(await Promise.all(replies), expected);
  assert.deepEqual(settled, [...replies.keys()]);
});

test('the database, the key prefix and a transaction of a connection apply to its reads', async (t) => {
  const { redis, connect, client, plain } = await start(t);
  const other = redis.accelerate(connect({ db: 3, keyPrefix: 'app:' }));
  await plain.set('key', 'of 0');
  await other.set('key', 'of 3');
  await getsLocal(other);
  await getsLocal(client);
  assert.deepEqual([await client.get('key'), await other.get('key')], ['of 0', 'of 3']);
  assert.deepEqual(await Promise.all([client.select(3), client.get('app:key')]), ['OK', 'of 3']);
  await assert.rejects(client.select(1_000_000));
  await getsLocal(client, 'app:key');
  assert.equal(await client.get('app:key'), 'of 3');
  await client.multi({ pipeline: false });
  assert.equal(await client.get('app:key'), 'QUEUED');
  assert.deepEqual(await client.exec(), [[null, 'of 3']]);
  await getsLocal(client);
  const twin = other.duplicate();
  t.after(() => twin.disconnect());
  await getsLocal(twin);
  assert.equal(await twin.get('key'), 'of 3');
});

test('the node answers what this thread cannot: errors, large values, expiring fields and keys that are about to expire', async (t) => {
  const { client } = await start(t);
  await client.hset('hash', 'field', 'value');
  await client.call('HEXPIRE', 'hash', 1_000, 'FIELDS', 1, 'field');
  await client.set('large', 'x'.repeat(3_000_000));
  await client.rpush('long', ...Array.from({ length: 1_000 }, String));
  await getsLocal(client);
  await assert.rejects(client.get('hash'), /^ReplyError: WRONGTYPE/);
  await assert.rejects(client.call('GET'), /wrong number of arguments/);
  for (const read of [() => client.hgetall('hash'), () => client.get('large'), () => client.lindex('long', 5)])
    assert.equal(await isLocal(client, read), false);
  await client.set('brief', 'value', 'PX', 150);
  const untilMs = Date.now() + 155;
  // The event loop gets no turn, so the node reports nothing meanwhile.
  while (Date.now() < untilMs);
  assert.equal(await client.get('brief'), null);
});

test('a client without the password reads nothing, and one that tracks its keys is told of their changes', async (t) => {
  const { redis, connect, client, plain } = await start(t, { secret: 'the-secret-of-the-application' });
  await plain.set('key', 'value');
  await getsLocal(client);
  // With RESP3, ioredis does not connect without the password, and gives invalidations no message event.
  const stranger = redis.accelerate(
    connect({ enableReadyCheck: false, protocol: 2 }, `redis://127.0.0.1:${redis.port}`),
  );
  for (let tries = 0; tries < 3; tries++) await assert.rejects(stranger.get('key'), /NOAUTH/);
  await stranger.auth(redis.password!);
  await getsLocal(stranger);
  const listener = connect({ protocol: 2 });
  const told: unknown[] = [];
  await client.client('TRACKING', 'ON', 'REDIRECT', await listener.client('ID'));
  await listener.on('message', (_, keys) => told.push(keys)).subscribe('__redis__:invalidate');
  await client.get('other');
  await client.get('key');
  await plain.set('key', 'new');
  await eventually('the client is told', () => told.length === 1);
});

test('MONITOR sees the reads, and they count for the metrics', async (t) => {
  const { redis, client, plain } = await start(t);
  await plain.set('key', 'value');
  await getsLocal(client);
  const local = 'dcache_accelerated_reads_total{by="application"}';
  await eventually('the first read is counted', async () => (await metric(redis, local)) === 1);
  const [hits, misses] = [
    await metric(redis, 'dcache_read_hits_total'),
    await metric(redis, 'dcache_read_misses_total'),
  ];
  for (let count = 0; count < 500; count++) await client.mget('key', 'key', 'none');
  await eventually('all are counted', async () => (await metric(redis, local)) === 501);
  assert.equal(await metric(redis, 'dcache_read_hits_total'), hits + 1_000);
  assert.equal(await metric(redis, 'dcache_read_misses_total'), misses + 500);
  assert.ok((await metric(redis, 'dcache_accelerated_reads_total{by="node"}')) > 0);
  assert.match(await plain.info('commandstats'), /cmdstat_mget:calls=500,/);
  const monitor = await plain.monitor();
  const seen: string[] = [];
  monitor.on('monitor', (_, args: string[]) => seen.push(args.join(' ')));
  await client.get('key');
  await eventually('the monitor sees it', () => seen.includes('get key'));
  monitor.disconnect();
  await getsLocal(client);
});

test('at a full cache, reads stay in this thread, and keep their keys from eviction', async (t) => {
  const { client, plain } = await start(t, { maxBytes: 2_000_000, eviction: 'sieve' });
  const value = 'x'.repeat(1_000);
  await plain.mset('read', value, 'unread', value);
  await getsLocal(client, 'read');
  let local = 0;
  for (let round = 0; round < 40; round++) {
    const writes = plain.mset(Array.from({ length: 100 }, (_, at) => [`${round} ${at}`, value]).flat());
    // A read that meets the node in the middle of a write goes to the node.
    assert.equal(await client.get('read'), value);
    await writes;
    local += Number(await isLocal(client, async () => assert.equal(await client.get('read'), value)));
    // The reads reach the log within 150 ms, or 1 s at a quiet node.
    if (round === 10 || round === 25) await sleep(1_500);
  }
  assert.ok(local >= 30, `${local} of 40 reads stayed in this thread`);
  assert.equal(await client.get('unread'), null);
});

test('a miss of an evicted key in this thread reaches the node', async (t) => {
  const { redis, client, plain } = await start(t, { maxBytes: 2_000_000, eviction: 'sieve' });
  const counted = (): Promise<number> => metric(redis, 'store_evicted_misses_total');
  // A new cluster remembers evicted keys only a moment after its first eviction.
  let round = 0;
  await eventually('a miss counts', async () => {
    round++;
    for (let key = 0; key < 60; key++) await plain.set(`file ${round} ${key}`, 'x'.repeat(50_000));
    await plain.get(`file ${round} 40`);
    return (await counted()) > 0;
  });
  await plain.set('key', 'value');
  await getsLocal(client);
  let misses = await counted();
  await eventually('a miss stays in this thread', () =>
    isLocal(client, async () => {
      misses++;
      assert.equal(await client.get(`file ${round} 40`), null);
    }),
  );
  await eventually('all are counted', async () => (await counted()) === misses);
});

test('reads go on after a broken connection, end with the node, and let timers run', async (t) => {
  const { redis, client, plain } = await start(t);
  await getsLocal(client);
  const waiting = [client.blpop('queue', 0), client.get('key')];
  await eventually('it waits', async () => /flags=b/.test(String(await plain.client('LIST'))));
  await plain.call('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
  await plain.set('key', 'value');
  await plain.rpush('queue', 'job');
  assert.deepEqual(await Promise.all(waiting), [['queue', 'job'], 'value']);
  await getsLocal(client);
  let hasRun = false;
  setTimeout(() => (hasRun = true), 1);
  while (!hasRun) await client.get('key');
  client.options.maxRetriesPerRequest = 0;
  await redis.stop();
  await assert.rejects(client.get('key'));
});

test('a read behind a wait has the timeout of its client, which recovers from a timeout of its first read', async (t) => {
  const { client, plain } = await start(t);
  await client.ping();
  const waiting = client.blpop('queue', 0);
  client.options.commandTimeout = 1;
  // The questions about the connection wait behind BLPOP, too.
  await assert.rejects(client.get('key'), /timed out/);
  delete client.options.commandTimeout;
  await plain.rpush('queue', 'job');
  await waiting;
  for (let count = 0; count < 100; count++) await client.get('key');
  await getsLocal(client);
  const again = client.blpop('queue', 0);
  client.options.commandTimeout = 1;
  await assert.rejects(client.get('key'), /timed out/);
  await plain.rpush('queue', 'job');
  await again;
});

test('other clients work as before, and the application is told once', async (t) => {
  const { redis, connect, warnings } = await start(t);
  const other = await start(t);
  await other.plain.set('key', 'of the other node');
  const foreign = redis.accelerate(connect({}, other.redis.url));
  await eventually(
    'it is noticed',
    async () => (await foreign.get('key')) === 'of the other node' && warnings.length > 0,
  );
  const future = redis.accelerate(connect());
  await future.call('CLIENT', 'SETINFO', 'LIB-VER', '99.0.0');
  for (let count = 0; count < 3; count++) assert.equal(await isLocal(future, () => future.get('key')), false);
  for (const unknown of [{}, {}]) assert.equal(redis.accelerate(unknown), unknown);
  assert.equal(await redis.accelerate(connect({ enableAutoPipelining: true })).get('key'), null);
  assert.deepEqual(
    warnings.map((one) => /redis\.url|99\.0\.0|standalone|enableAutoPipelining/.exec(one)?.[0]),
    ['redis.url', '99.0.0', 'standalone', 'enableAutoPipelining'],
  );
  const old = connect({ dropBufferSupport: false } as RedisOptions);
  const { sendCommand } = old;
  redis.accelerate(old);
  assert.equal(old.sendCommand, sendCommand, 'ioredis 4 is left alone');
  assert.throws(() => redis.accelerate(Promise.resolve({})), /await it first/);
});

test('each instance of three reads in its thread, and sees every write that another one has acknowledged', async (t) => {
  const peers = await Promise.all([0, 1, 2].map(async () => `127.0.0.1:${await freePort()}`));
  const instances = await Promise.all(peers.map((listen) => start(t, { listen, peers, expect: 3, secret })));
  for (const { client } of instances) await getsLocal(client);
  let local = 0;
  for (let count = 0; count < 150; count++) {
    await instances[count % 3]!.plain.mset('key', count, 'twin', count);
    for (const { client } of instances) {
      local += Number(await isLocal(client, () => client.get('other')));
      assert.deepEqual(await client.mget('key', 'twin'), [`${count}`, `${count}`]);
    }
  }
  assert.ok(local > 0);
});
