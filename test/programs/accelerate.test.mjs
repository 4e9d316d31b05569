// Compares accelerated clients with plain ones, for each supported version, and runs programs on them.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';
import KeyvRedis from '@keyv/redis';
import FakeTimers from '@sinonjs/fake-timers';
import { Queue, Worker } from 'bullmq';
import { RedisStore } from 'connect-redis';
import { embedRedis } from 'dcache/embedded';
import express from 'express';
import session from 'express-session';
import { Redis as Ioredis6 } from 'ioredis';
import { Redis as Ioredis5 } from 'ioredis5';
import Keyv from 'keyv';
import * as nodeRedis5 from 'redis';
import * as nodeRedis4 from 'redis4';
import * as nodeRedis6 from 'redis6';

const warnings = [];
const warn = (_, message) => message.includes('accelerate()') && warnings.push(message);
const logger = { debug() {}, info() {}, warn, error: console.error };
const redis = await embedRedis({ logger, drainMs: 0, secret: 'the-secret-of-the-application' });
after(() => redis.stop());

/** Repeats `work` until this thread has answered `count` reads of it. */
async function untilLocal(count, work) {
  const local = async () => Number(/\{by="application"\} (\d+)/.exec(await redis.metrics())[1]);
  await work();
  // The node learns of reads with a delay.
  await new Promise((resolve) => setTimeout(resolve, 150));
  const before = await local();
  await work();
  for (let tries = 0; (await local()) < before + count; tries++) {
    assert.ok(tries < 100, `${(await local()) - before} of ${count} reads were answered in this thread`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

const binary = Buffer.from([0, 255, 13, 10, 200]);
const writes = [
  ['FLUSHDB'],
  ['MSET', 'text', 'zwölf', 'empty', '', 'binary', binary, binary, 'of a binary key'],
  ['SET', 'timed', 'value', 'EX', '1000'],
  ['HSET', 'hash', 'b', '1', 'a', binary, '7', 'digit'],
  ['HSET', 'odd', '__proto__', 'x', 'constructor', 'y'],
  ['SADD', 'set', 'x', '1'],
  ['RPUSH', 'list', 'a', 'b', ''],
  ['ZADD', 'ranks', '1', 'a', '-20', 'b'],
  ['ZADD', 'fractions', '0.1', 'a', '1e300', 'b', 'inf', 'c', '0.3333333333333333', 'd'],
];
const keys = ['text', 'empty', 'binary', binary, 'timed', 'hash', 'odd', 'set', 'list', 'ranks', 'fractions', 'none'];
/** Each is sent for each key, so most of them fail for some. */
const reads = [
  ...['GET', 'STRLEN', 'EXISTS', 'TYPE', 'HGETALL', 'HKEYS', 'HVALS', 'HLEN', 'SMEMBERS', 'SCARD', 'LLEN', 'ZCARD'],
  ...['MGET text none', 'GETRANGE 1 -2', 'EXISTS text', 'HGET a', 'HMGET a z', 'HEXISTS b', 'HSTRLEN a', 'SISMEMBER x'],
  ...[
    'SMISMEMBER x y',
    'LRANGE 0 -1',
    'LRANGE x 1',
    'LINDEX -1',
    'ZRANGE 0 -1',
    'ZRANGE 0 -1 WITHSCORES',
    'ZCOUNT 0 +inf',
  ],
  ...['ZREVRANGE 0 0 WITHSCORES', 'ZRANGEBYSCORE -inf +inf WITHSCORES LIMIT 1 2', 'ZREVRANGEBYSCORE 5 -5', 'ZSCORE a'],
  ...['ZMSCORE a z', 'ZRANK a', 'ZRANK a WITHSCORE', 'ZREVRANK b', 'HGET'],
].flatMap((line) => keys.map((key) => line.split(' ').toSpliced(1, 0, key)));

const outcome = (promise) => promise.catch((error) => `${error.constructor.name} ${error.message}`);

/** `ways` are functions that send a command with a client. */
async function compare(plain, accelerated, ways) {
  for (const command of writes) await ways[0](plain, command);
  for (const send of ways)
    await untilLocal(80, async () => {
      for (const command of reads)
        assert.deepEqual(await outcome(send(accelerated, command)), await outcome(send(plain, command)), `${command}`);
    });
  assert.deepEqual(warnings, []);
}

const ioredisWays = [
  (client, [name, ...args]) => client[name.toLowerCase()](...args),
  (client, [name, ...args]) => client[`${name.toLowerCase()}Buffer`](...args),
  (client, command) => client.call(...command),
];
for (const [version, Redis, options] of [
  [5, Ioredis5, {}],
  [5, Ioredis5, { stringNumbers: true, db: 2, keyPrefix: 'app:' }],
  [6, Ioredis6, {}],
  [6, Ioredis6, { protocol: 2 }],
  [6, Ioredis6, { replyMapping: 'resp3' }],
  [6, Ioredis6, { stringNumbers: true }],
])
  test(`ioredis ${version} with ${JSON.stringify(options)} gets the same replies`, async (t) => {
    const [plain, client] = [new Redis(redis.url, options), new Redis(redis.url, options)];
    t.after(() => Promise.all([plain.quit(), client.quit()]));
    assert.equal(redis.accelerate(client), client);
    await compare(plain, client, ioredisWays);
  });

async function connect(t, { createClient }, options = {}) {
  const client = await createClient({ url: redis.url, ...options }).connect();
  t.after(() => client.isOpen && client.quit());
  return client;
}

for (const [version, library, options] of [
  [5, nodeRedis5, {}],
  [5, nodeRedis5, { RESP: 3, database: 4 }],
  [6, nodeRedis6, {}],
  [6, nodeRedis6, { RESP: 2, keyPrefix: 'app:' }],
])
  test(`node-redis ${version} with ${JSON.stringify(options)} gets the same replies, in order`, async (t) => {
    const [plain, client] = [await connect(t, library, options), redis.accelerate(await connect(t, library, options))];
    const buffers = { [library.RESP_TYPES.BLOB_STRING]: Buffer };
    const typed = { GET: 'get', HGETALL: 'hGetAll', SMEMBERS: 'sMembers', TYPE: 'type', ZSCORE: 'zScore' };
    const byMethod = (one, command) => one[typed[command[0]]]?.(...command.slice(1)) ?? one.sendCommand(command);
    // With buffers, the client itself makes the value of `__proto__` the prototype of its reply.
    const asBuffers = async (one, command) => {
      if (command[1] === 'odd') return undefined;
      return [
        await byMethod(one.withTypeMapping(buffers), command),
        await one.sendCommand(command, { typeMapping: buffers }),
      ];
    };
    await compare(plain, client, [byMethod, asBuffers]);
    const sent = [client.get('n'), client.incr('n'), client.get('n'), client.multi().incr('n').exec(), client.get('n')];
    assert.deepEqual(await Promise.all(sent), [null, 1, '1', [2], '2']);
    await client.multi().select(9).exec();
    assert.equal(await client.get('n'), null);
    // A client that closes still gets the replies to its commands.
    assert.deepEqual(await Promise.all([client.incr('n'), client.get('n'), client.close()]), [1, '1', undefined]);
    await (await connect(t, library)).flushAll();
  });

test('BullMQ runs jobs on accelerated clients', async (t) => {
  const connection = redis.accelerate(new Ioredis6(redis.url, { maxRetriesPerRequest: null }));
  const queue = new Queue('sums', { connection });
  const worker = new Worker('sums', async ({ data }) => data.a + data.b, { connection });
  t.after(async () => {
    await Promise.all([worker.close(), queue.close()]);
    await connection.quit();
  });
  await untilLocal(1, async () => {
    const [, { id }] = await Promise.all([once(worker, 'completed'), queue.add('sum', { a: 1, b: 2 })]);
    assert.equal((await queue.getJob(id)).returnvalue, 3);
  });
});

test('connect-redis keeps sessions on an accelerated client', async (t) => {
  const store = new RedisStore({ client: redis.accelerate(await connect(t, nodeRedis5)) });
  const server = express()
    .use(session({ store, secret: 'of the cookies', resave: false, saveUninitialized: false }))
    .get('/', (request, response) => {
      request.session.visits = (request.session.visits ?? 0) + 1;
      response.json(request.session.visits);
    })
    .listen(0, '127.0.0.1');
  t.after(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${server.address().port}/`;
  const cookie = (await fetch(url)).headers.get('set-cookie').split(';')[0];
  let visits = 1;
  await untilLocal(1, async () => assert.equal(await (await fetch(url, { headers: { cookie } })).json(), ++visits));
});

test('Keyv reads through an accelerated client', async (t) => {
  const keyv = new Keyv(new KeyvRedis(redis.accelerate(await connect(t, nodeRedis5))));
  await untilLocal(2, async () => {
    await keyv.set('user', { name: 'Ada' }, 60_000);
    assert.deepEqual(await keyv.get('user'), { name: 'Ada' });
    await keyv.delete('user');
    assert.equal(await keyv.get('user'), undefined);
  });
});

test('fake timers neither stop the reads nor keep a key alive', async (t) => {
  const other = await embedRedis({ logger, drainMs: 0 });
  const late = new Ioredis6(other.url);
  t.after(() => late.quit().then(() => other.stop()));
  await late.set('brief', 'value', 'PX', 500);
  const clock = FakeTimers.install({ toFake: ['Date', 'performance', 'hrtime', 'setTimeout', 'setImmediate'] });
  try {
    other.accelerate(late);
    while ((await late.get('brief')) !== null);
    const before = late.stream.bytesWritten;
    for (let count = 0; count < 1_000; count++) await late.get('brief');
    assert.ok(late.stream.bytesWritten - before < 10_000);
  } finally {
    clock.uninstall();
  }
});

test('node-redis 4 works without the gain, and the application is told once', async (t) => {
  for (const client of [await connect(t, nodeRedis4), await connect(t, nodeRedis4)])
    assert.equal(await redis.accelerate(client).get('none'), null);
  assert.equal(warnings.length, 1);
});
