import assert from 'node:assert/strict';
import { stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, test } from 'node:test';
import { Cluster, Redis } from 'ioredis';
import { temporaryDirectory } from '#testing';
import type { RedisOptions, TestRedis } from './options.ts';
import { startRedis } from './redis.ts';

const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function start(options?: RedisOptions): Promise<{ redis: TestRedis; client: Redis }> {
  const redis = await startRedis(options);
  cleanups.push(() => redis.stop());
  return { redis, client: connect(redis.url) };
}

function connect(url: string): Redis {
  const client = new Redis(url, { maxRetriesPerRequest: 2, retryStrategy: () => 10 });
  client.on('error', () => {});
  cleanups.push(() => client.disconnect());
  return client;
}

test('time passes at once when the test says so', async () => {
  const { redis, client } = await start();
  await client.set('session', 'x', 'EX', 3_600);
  await redis.advance('59m');
  assert.equal(await client.get('session'), 'x');
  await redis.advance('1m');
  assert.equal(await client.get('session'), null);
  await client.set('short', 'x', 'PX', 500);
  await redis.advance(400);
  const left = await client.pttl('short');
  assert.ok(left > 0 && left <= 100, `${left} ms are left`);
});

test('the slow log does not count the wait of a command in its own pipeline', async () => {
  const { client } = await start();
  const busy = 'local from = os.clock() while os.clock() - from < 0.03 do end';
  const startMs = performance.now();
  await client.pipeline(Array.from({ length: 10 }, () => ['eval', busy, '0'])).exec();
  const allUs = 1_000 * (performance.now() - startMs);
  const entries = (await client.slowlog('GET', -1)) as [number, number, number, string[]][];
  const times = entries.filter(([, , , [verb]]) => verb === 'eval').map(([, , us]) => us);
  assert.equal(times.length, 10);
  // With their waits, the times would overlap, and add up to five times the whole.
  assert.ok(times.reduce((sum, us) => sum + us) < 3 * allUs, `${times} of ${allUs}`);
});

test('a command that waits ends when its time has passed', async () => {
  const { redis, client } = await start();
  const waiting = client.blpop('queue', 600);
  await connect(redis.url).ping();
  await redis.advance('10m');
  assert.equal(await waiting, null);
});

test('XREAD with BLOCK waits, although the server can read without waiting', async () => {
  const { redis, client } = await start();
  const other = connect(redis.url);
  await client.ping();
  const waiting = client.xread('BLOCK', 0, 'STREAMS', 'events', '0');
  await other.ping();
  await other.xadd('events', '1-1', 'a', 'b');
  assert.deepEqual(await waiting, [['events', [['1-1', ['a', 'b']]]]]);
});

test('an expired value causes its event', async () => {
  const { redis, client } = await start();
  await client.config('SET', 'notify-keyspace-events', 'Ex');
  await client.set('a', '1', 'EX', 10);
  const subscriber = connect(redis.url);
  await subscriber.subscribe('__keyevent@0__:expired');
  const message = new Promise((resolve) => subscriber.once('message', (_, key) => resolve(key)));
  await redis.advance('10s');
  assert.equal(await message, 'a');
});

test('all data is deleted between two tests, and connections stay open', async () => {
  const { redis, client } = await start();
  await client.mset('a', '1', 'b', '2');
  await client.select(3);
  await client.rpush('list', 'x');
  const id = await client.client('ID');
  redis.fail('LOADING');
  await redis.reset();
  assert.deepEqual([await client.dbsize(), await client.client('ID')], [0, id]);
  await client.select(0);
  assert.equal(await client.dbsize(), 0);
});

test('the next commands fail, wait or lose their connection', async () => {
  const { redis, client } = await start();
  await client.ping();
  redis.fail('READONLY');
  await assert.rejects(client.set('a', '1'), /^ReplyError: READONLY You can't write/);
  assert.equal(await client.set('a', '1'), 'OK');
  redis.fail('WRONGPASS no', { command: 'get', count: 2 });
  assert.equal(await client.exists('a'), 1);
  await assert.rejects(client.get('a'), /WRONGPASS no/);
  await assert.rejects(client.get('a'), /WRONGPASS no/);
  assert.equal(await client.get('a'), '1');
  redis.delay('1h', { command: 'get' });
  const late = client.get('a');
  const other = connect(redis.url);
  await other.ping();
  await redis.advance('59m');
  assert.equal(await Promise.race([late, other.incr('n')]), 1);
  await redis.advance('1m');
  assert.equal(await late, '1');
  redis.disconnect({ command: 'incr' });
  // The command was not executed, so the repetition of the client counts once.
  assert.equal(await client.incr('n'), 2);
});

test('a fault in a transaction ends it without an effect, as an error of the server does', async () => {
  const { redis, client } = await start();
  for (const command of ['rpush', 'exec']) {
    redis.fail('OOM', { command });
    await assert.rejects(client.multi().set('paid', '1').rpush('invoices', '1').exec(), /EXECABORT/);
    assert.equal(await client.get('paid'), null);
  }
});

test('faults that would never happen are refused', async () => {
  const { redis } = await start();
  assert.throws(() => redis.fail(''), /fail\(\) requires a Redis error/);
  assert.throws(() => redis.disconnect({ count: 0 }), /count must be a positive integer, got 0/);
});

test('of several nodes with the same data, one can be stopped', async () => {
  const { redis } = await start({ nodes: 3 });
  const cluster = new Cluster(
    redis.nodes.map(({ host, port }) => ({ host, port })),
    { clusterRetryStrategy: () => 10 },
  );
  cluster.on('error', () => {});
  cleanups.push(() => cluster.disconnect());
  await cluster.set('a', '1');
  await redis.nodes[0]!.stop();
  assert.equal(await cluster.get('a'), '1');
  await redis.nodes[0]!.start();
  assert.equal(await connect(redis.url).get('a'), '1');
});

test('messages reach the subscribers of all nodes', async () => {
  const { redis, client } = await start({ nodes: 2 });
  const subscriber = connect(redis.nodes[1]!.url);
  await subscriber.subscribe('news');
  const message = new Promise((resolve) => subscriber.once('message', (_, text) => resolve(text)));
  await client.publish('news', 'hello');
  assert.equal(await message, 'hello');
});

test('a password is required if there is one, and is in the address', async () => {
  const { redis, client } = await start({ password: 'a b:c' });
  assert.equal(await client.ping(), 'PONG');
  await assert.rejects(connect(`redis://127.0.0.1:${redis.port}`).get('a'), /NOAUTH/);
});

test('the data is in the file after a restart, with all types and times to live', async () => {
  const folder = temporaryDirectory('dcache-dev-');
  const file = join(folder, 'data.dcache');
  await writeFile(`${file}.part`, 'of an interrupted save', { mode: 0o644 });
  const first = await start({ file });
  await first.client.set('a', '1', 'EX', 100);
  await first.client.zadd('z', 1, 'one', 2, 'two');
  await first.redis.stop();
  assert.equal((await stat(file)).mode & 0o077, 0, 'others cannot read the file');
  const { client } = await start({ file });
  assert.equal(await client.get('a'), '1');
  assert.ok((await client.ttl('a')) > 90);
  assert.deepEqual(await client.zrange('z', 0, -1), ['one', 'two']);
});

test('servers are independent of each other, and a taken port is named', async () => {
  const [one, other] = [await start(), await start()];
  await one.client.set('a', '1');
  assert.equal(await other.client.get('a'), null);
  await assert.rejects(
    startRedis({ port: one.redis.port }),
    /cannot listen on 127\.0\.0\.1:\d+: the port is already in use/,
  );
});

test('MONITOR shows the commands of all clients as Redis does', async () => {
  const { redis, client } = await start();
  const monitor = await connect(redis.url).monitor();
  cleanups.push(() => monitor.disconnect());
  const seen: string[] = [];
  const hasEnded = new Promise<void>((resolve) => {
    monitor.on('monitor', (_time: string, args: readonly string[], source: string, database: string) => {
      seen.push([database, source === 'lua' ? source : '', ...args].join(' ').replace(/^(\d) {2}/, '$1 '));
      if (args[0] === 'echo') resolve();
    });
  });
  await client.set('a', '"1"\n');
  await client.get('a');
  await client.select(3);
  await client.multi().set('b', '2').incr('b').exec();
  await client.eval("return redis.call('get', KEYS[1])", 1, 'b');
  await client.auth('secret').catch(() => {});
  await client.acl('SETUSER', 'a', '>secret').catch(() => {});
  await client.acl('WHOAMI');
  await client.watch('b');
  await connect(`${redis.url}/3`).set('b', '4');
  await client.multi().set('b', '5').exec();
  await client.multi({ pipeline: false });
  await client.call('nosuch').catch(() => {});
  await client.exec().catch(() => {});
  await client.echo('end');
  await hasEnded;
  const own = seen.filter((line) => !/ (info|client|hello)\b/i.test(line));
  assert.deepEqual(own, [
    '0 set a "1"\\n',
    '0 get a',
    '3 select 3',
    '3 multi',
    '3 set b 2',
    '3 incr b',
    '3 exec',
    "3 eval return redis.call('get', KEYS[1]) 1 b",
    '3 lua get b',
    '3 auth (redacted)',
    '3 acl WHOAMI',
    '3 watch b',
    '3 select 3',
    '3 set b 4',
    '3 multi',
    '3 exec',
    '3 multi',
    '3 exec',
    '3 echo end',
  ]);
});

test('INFO has the fields from which exporters for Redis create their metrics', async () => {
  const { client } = await start();
  await client.set('a', '1');
  const text = await client.info('everything');
  const fields = new Map([...text.matchAll(/^(\w+):(.*)\r$/gm)].map(([, name, value]) => [name, value]));
  const expected = [
    ...['uptime_in_seconds', 'connected_clients', 'blocked_clients', 'used_memory', 'used_memory_rss', 'maxmemory'],
    ...['loading', 'rdb_last_bgsave_status', 'aof_enabled', 'total_connections_received', 'total_commands_processed'],
    ...['instantaneous_ops_per_sec', 'total_net_input_bytes', 'total_net_output_bytes', 'expired_keys', 'evicted_keys'],
    ...['keyspace_hits', 'keyspace_misses', 'pubsub_channels', 'latest_fork_usec', 'role', 'connected_slaves', 'db0'],
    ...['master_repl_offset', 'used_cpu_sys', 'used_cpu_user', 'cmdstat_set', 'cluster_enabled', 'run_id'],
  ];
  assert.deepEqual(
    expected.filter((name) => !fields.has(name)),
    [],
  );
  assert.ok(Number(fields.get('total_net_input_bytes')) > 0);
});

test('consumers of a stream whose names are no valid text are told apart', async () => {
  const { client } = await start();
  const [one, other] = [Buffer.of(0xfe), Buffer.of(0xff)];
  await client.xgroup('CREATE', 's', 'g', '0', 'MKSTREAM');
  for (const name of [one, other]) {
    await client.xadd('s', '*', 'f', 'v');
    await client.xreadgroup('GROUP', 'g', name, 'STREAMS', 's', '>');
  }
  const summary = (await client.callBuffer('XPENDING', 's', 'g')) as unknown[];
  assert.deepEqual(summary[3], [
    [one, Buffer.from('1')],
    [other, Buffer.from('1')],
  ]);
  assert.equal(await client.xgroup('DELCONSUMER', 's', 'g', one), 1);
  assert.equal(((await client.xpending('s', 'g')) as unknown[])[0], 1);
});

test('redis.acl_check_cmd permits no writes to a script that may not write', async () => {
  const { client } = await start();
  const script = "return {tostring(redis.acl_check_cmd('set', 'k', 1)), tostring(redis.acl_check_cmd('get', 'k'))}";
  assert.deepEqual(await client.eval(script, 0), ['true', 'true']);
  assert.deepEqual(await client.eval_ro(script, 0), ['false', 'true']);
});

test('an unknown option, or a port in place of the options, is rejected', async () => {
  await assert.rejects(startRedis({ maxbytes: 1 } as never), /startRedis has no option "maxbytes"/);
  await assert.rejects(startRedis(6379 as never), /options for startRedis must be an object, got 6379/);
  await using redis = await startRedis();
  assert.throws(() => redis.fail('OOM', { times: 3 } as never), /has no option "times"/);
  assert.throws(() => redis.disconnect('GET' as never), /must be an object/);
});
