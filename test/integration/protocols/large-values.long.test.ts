/** Large values pass through buffers that are used again, and are changed in place. No client may notice either. */
import assert from 'node:assert/strict';
import { randomBytes, randomInt } from 'node:crypto';
import { after, before, type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { SeededRandom } from '#base';
import { Client } from '#client';
import { Cluster, type Node, ofCluster } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';

const noise = randomBytes(2_000_000);
let cluster: Cluster;

before(async () => {
  // A small cache has a short log, so the memory of its entries is used again soon.
  if (!ofCluster.skip) cluster = await Cluster.start(3, ['--grpc', '--resp', '--max-bytes', '128mb']);
});
after(() => cluster?.destroy());

function redisOf(t: TestContext, port: number): Redis {
  const redis = new Redis(port).on('error', () => {});
  t.after(() => redis.disconnect());
  return redis;
}

interface Access {
  set(key: string, value: Buffer): Promise<unknown>;
  get(key: string): Promise<Uint8Array | null | undefined>;
}

function accessesOf(t: TestContext, { rpcPort }: Node): readonly Access[] {
  const redis = redisOf(t, rpcPort);
  const client = new Client({ address: [`127.0.0.1:${rpcPort}`], timeoutMs: 60_000 });
  t.after(() => client.close());
  const url = `http://127.0.0.1:${rpcPort}/`;
  const http: Access = {
    set: async (key, body) =>
      assert.ok((await fetch(url + key, { method: 'PUT', body: body as Buffer<ArrayBuffer> })).ok),
    get: async (key) => new Uint8Array(await (await fetch(url + key)).arrayBuffer()),
  };
  return [{ set: (key, value) => redis.set(key, value), get: (key) => redis.getBuffer(key) }, client, http];
}

test('clients of all protocols read what they have written, on all nodes at once', ofCluster, async (t) => {
  const accesses = cluster.nodes.flatMap((node) => accessesOf(t, node));
  const run = async (writer: Access, at: number): Promise<void> => {
    for (let round = 0; round < 24; round++) {
      const length = [9_000, 40_000, 300_000, 1_000_000][round % 4]! + randomInt(2_000);
      const value = noise.subarray(randomInt(900_000)).subarray(0, length);
      await writer.set(`key${at}`, value);
      const found = await accesses[randomInt(accesses.length)]!.get(`key${at}`);
      assert.ok(found && value.equals(found), `client ${at} has another value in round ${round}`);
    }
  };
  await Promise.all(accesses.map(run));
  await cluster.converged();
});

test('commands on parts of large values have the replies of Redis, also in transactions', {
  skip: ofCluster.skip || noRedis,
}, async (t) => {
  const engine = await RedisEngine.start(1);
  t.after(() => engine.stop());
  const servers = [engine.nodes[0]!.port, (await cluster.followers())[0]!.rpcPort].map((port) => redisOf(t, port));
  const random = new SeededRandom(1);
  const below = (max: number): number => Math.floor(random.next() * max);
  const some = (max: number): Buffer => noise.subarray(below(1_000)).subarray(0, 1 + below(max));
  const command = (): [string, ...(string | number | Buffer)[]] => {
    const [key, other] = [`part${below(3)}`, `part${below(3)}`];
    const at = below([8_300, 400_000][below(2)]!);
    const all: ReturnType<typeof command>[] = [
      ['set', key, some([9_000, 400_000][below(2)]!)],
      ['append', key, some(20_000)],
      ['setrange', key, at, some(100)],
      ['setbit', key, 8 * at + below(8), below(2)],
      ['bitfield', key, 'incrby', 'i13', 8 * at + 3, below(999), 'get', 'u16', 8 * at, 'set', 'u8', 8 * at + 900, 7],
      ['getbit', key, 8 * at + below(8)],
      ['bitcount', key, at, at + below(3_000), ['byte', 'bit'][below(2)]!],
      ['getrange', key, at - 5_000, at],
      ['strlen', key],
      ['get', key],
      ['getex', key, 'ex', 1_000],
      ['persist', key],
      ['copy', key, `part${(Number(key.at(-1)) + 1) % 3}`, 'replace'],
      below(4) === 0 ? ['getdel', key] : ['set', key, some(400_000), 'get'],
      ['eval', "return redis.pcall('rename', KEYS[1], KEYS[2]).ok", 2, key, other],
      ['eval', "for i = 1, 300 do redis.call('setbit', KEYS[1], ARGV[1] + 37 * i, i % 2) end", 1, key, 8 * at],
    ];
    return all[below(all.length)]!;
  };
  for (let round = 0; round < 100; round++) {
    const commands = Array.from({ length: 1 + below(8) }, command);
    const all = round % 2 === 0 ? commands : [['multi'] as const, ...commands, ['exec'] as const];
    const [theirs, ours] = await Promise.all(
      servers.map((redis) => Promise.all(all.map(([name, ...args]) => redis.callBuffer(name, ...args)))),
    );
    assert.deepEqual(ours, theirs, `round ${round}`);
  }
  await cluster.converged();
});

test('a late reader at the leader gets its own values while another client writes', ofCluster, async (t) => {
  const { rpcPort } = await cluster.leader();
  const [late, other] = [redisOf(t, rpcPort), redisOf(t, rpcPort)];
  await Promise.all([late.ping(), other.ping()]);
  const values = Array.from({ length: 100 }, (_, at) => noise.subarray(at, at + 100_000));
  late.stream.pause();
  const replies = values.map((value) => Promise.all([late.set('late', value), late.getdelBuffer('late')]));
  for (let round = 0; round < 100; round++) await other.set('other', Buffer.alloc(100_000, 'B'));
  late.stream.resume();
  const wrong = (await Promise.all(replies)).filter(([, reply], at) => !reply?.equals(values[at]!));
  assert.equal(wrong.length, 0);
});
