/** Expiring fields in a cluster, and the commands that no installed Redis may have. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Redis } from 'ioredis';
import { eventually, freePort, spawnRedis, temporaryDirectory } from '#testing';
import { newRedis } from '../../fuzz/newer.ts';
import { Cluster, clientBin, ofCluster, run } from '../support/harness.ts';

let cluster: Cluster;
let clients: [Redis, Redis, Redis];
const folder = temporaryDirectory('dcache-fields-');
const farMs = 4_000_000_000_000;

before(async () => {
  cluster = await Cluster.start(3, (name) => [
    ...['--grpc', '--resp', '--notify-keyspace-events', 'KA'],
    ...['--in-memory=false', '--data-dir', join(folder, name)],
  ]);
  clients = cluster.nodes.map((node) => new Redis(node.rpcPort)) as typeof clients;
});

after(async () => {
  for (const client of clients) client.disconnect();
  await cluster.destroy();
});

const call = (client: Redis, line: string): Promise<unknown> => client.call(...(line.split(' ') as [string]));

/** A hash in which two of three fields expire. Returns the command that reads the times, and its reply. */
async function fill(key: string, size: number): Promise<[string, number[]]> {
  const names = Array.from({ length: size }, (_, at) => `f${at}`);
  const times = names.map((_, at) => (at % 3 === 0 ? -1 : farMs + (at % 3)));
  await clients[0].hset(key, ...names.flatMap((name) => [name, 'v']));
  for (const rest of [1, 2]) {
    const some = names.filter((_, at) => at % 3 === rest);
    await clients[0].call('HPEXPIREAT', key, farMs + rest, 'FIELDS', some.length, ...some);
  }
  return [`HPEXPIRETIME ${key} FIELDS ${size} ${names.join(' ')}`, times];
}

test('without any request, fields expire on all nodes, with events', ofCluster, async (t) => {
  const subscriber = clients[1].duplicate();
  t.after(() => subscriber.disconnect());
  const events: string[] = [];
  await subscriber.on('message', (_, event: string) => events.push(event)).subscribe('__keyspace@0__:h');
  await call(clients[0], 'HSET h a 1 b 2');
  await call(clients[0], 'HPEXPIRE h 50 FIELDS 1 a');
  await eventually('the field has expired', () => events.includes('hexpired'));
  for (const client of clients) assert.deepEqual(await client.hgetall('h'), { b: '2' });
  assert.equal(await (await fetch(`http://127.0.0.1:${cluster.nodes[1]!.rpcPort}/h`)).text(), '{"b":"2"}');
  await call(clients[2], 'HPEXPIRE h 50 FIELDS 1 b');
  await eventually('the key is deleted', () => events.includes('del'));
  assert.deepEqual(events, ['hset', 'hexpire', 'hexpired', 'hexpire', 'hexpired', 'del']);
  await cluster.converged();
});

test('INFO counts the hashes with expiring fields, and the expired fields', ofCluster, async (t) => {
  const client = clients[0].duplicate({ db: 3 });
  t.after(() => client.disconnect());
  const count = async (pattern: RegExp): Promise<number> => Number(pattern.exec(await client.info())![1]);
  const before = await count(/expired_subkeys:(\d+)/);
  for (const [line, hashes] of [
    ['HSET plain a 1', 0],
    ['HSETEX h EX 900 FIELDS 2 a 1 b 2', 1],
    ['HEXPIRE plain 900 FIELDS 1 a', 2],
    ['HPERSIST plain FIELDS 1 a', 1],
    ['COPY h copy', 2],
    ['RENAME copy renamed', 2],
    ['SWAPDB 3 4', undefined],
    ['SWAPDB 3 4', 2],
    ['SET renamed text', 1],
    ['DEL h', 0],
    ['HSETEX plain PX 50 FIELDS 1 b 2', undefined],
    ['HSETEX gone PX 50 FIELDS 2 a 1 b 2', undefined],
  ] as const) {
    await call(client, line);
    await client.dbsize();
    if (hashes !== undefined) assert.equal(await count(/db3:.*,subexpiry=(-?\d+)/), hashes, line);
  }
  await eventually('three fields have expired', async () => (await count(/expired_subkeys:(\d+)/)) === before + 3);
  assert.equal(await count(/db3:.*,subexpiry=(-?\d+)/), 0);
  await client.flushdb();
});

test('CLIENT KILL selects by age, and all nodes name the same shard', ofCluster, async (t) => {
  const old = clients[0].duplicate({ retryStrategy: () => null });
  t.after(() => old.disconnect());
  const kill = `CLIENT KILL ID ${await old.client('ID')} MAXAGE`;
  await assert.rejects(call(clients[0], `${kill} 0`), /greater than 0/);
  assert.equal(await call(clients[0], `${kill} 9000`), 0);
  await eventually('the client is old enough', async () => (await call(clients[0], `${kill} 1`)) === 1);
  const shards = await Promise.all(clients.map((client) => call(client, 'CLUSTER MYSHARDID')));
  assert.match([...new Set(shards)].join(), /^[0-9a-f]{40}$/);
});

test('the times survive DUMP and RESTORE, and a backup', ofCluster, async () => {
  const hashes = [await fill('small', 3), await fill('large', 3_000)];
  for (const key of ['small', 'large']) await clients[1].restore(key, 0, await clients[1].dumpBuffer(key), 'REPLACE');
  const flags = ['--addr', `127.0.0.1:${cluster.nodes[0]!.rpcPort}`];
  for (const args of [['snapshot-save'], ['snapshot-restore', '--replace']]) {
    const { code, stderr } = await run(process.execPath, [clientBin, ...flags, ...args, join(folder, 'saved')]);
    assert.equal(code, 0, stderr);
  }
  for (const [read, times] of hashes) assert.deepEqual(await call(clients[2], read), times);
});

test('Redis 8 starts with the file of a node, and restores its hashes', {
  ...ofCluster,
  skip: !newRedis() && 'there is no Redis 8',
}, async (t) => {
  const [read, times] = await fill('copied', 300);
  const port = await freePort();
  spawnSync('redis-cli', ['-p', `${cluster.nodes[0]!.rpcPort}`, '--rdb', join(folder, 'dump.rdb')]);
  const child = spawnRedis(port, ['--dir', folder], newRedis()!);
  const redis = new Redis(port).on('error', () => {});
  t.after(() => [redis.disconnect(), child.kill('SIGKILL')]);
  await eventually('Redis has the hash', async () => (await redis.exists('copied')) === 1);
  assert.deepEqual(await call(redis, read), times);
  await redis.restore('copied', 0, await clients[0].dumpBuffer('copied'), 'REPLACE');
  assert.deepEqual(await call(redis, read), times);
});

test('conditional writes, ranks with scores, scans without values, and WAITAOF', ofCluster, async () => {
  const exchanges: readonly (readonly [string, unknown])[] = [
    ['SET lock a IFEQ a', null],
    ['SET lock a IFNE b PX 900000', 'OK'],
    ['SET lock b IFEQ a GET KEEPTTL', 'a'],
    ['DELIFEQ lock a', 0],
    ['DELEX lock IFNE b', 0],
    ['DELIFEQ lock b', 1],
    [`MSETEX 2 x 1 y 2 NX PXAT ${farMs}`, 1],
    ['MSETEX 2 x 3 z 4 XX EX 100', 0],
    ['MSETEX 1 x 3 KEEPTTL', 1],
    ['PEXPIRETIME x', farMs],
    ['DELEX x IFEQ 3', 1],
    [`HSETEX n FNX PXAT ${farMs} FIELDS 2 a 1 b 2`, 1],
    ['HINCRBY n a 1', 2],
    ['HINCRBYFLOAT n a 0.5', '2.5'],
    ['HGETEX n PERSIST FIELDS 2 b c', ['2', null]],
    ['HPEXPIRETIME n FIELDS 3 a b c', [farMs, -1, -2]],
    ['HGETDEL n FIELDS 2 a a', ['2.5', null]],
    ['HSCAN n 0 NOVALUES', ['0', ['b']]],
    ['ZADD ranks 1.5 a', 1],
    ['ZRANK ranks a WITHSCORE', [0, '1.5']],
    ['WAITAOF 1 1 0', [1, 1]],
  ];
  for (const [at, [line, reply]] of exchanges.entries())
    assert.deepEqual(await call(clients[at % 3]!, line), reply, line);
  await assert.rejects(call(clients[0], 'DELIFEQ n a'), /WRONGTYPE/);
});
