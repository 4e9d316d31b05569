/** A snapshot moves every type, all databases, TTLs and functions into an engine and back. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { eventually, temporaryDirectory } from '#testing';
import { clientBin, Node, run } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';
import { RespWire } from '../support/resp-wire.ts';

const many = Array.from({ length: 3_000 }, (_, at) => `${at % 2 === 0 ? 'item ' : ''}${at}`);
const library =
  "#!lua name=tools\nredis.register_function{function_name='one', callback=function() return 1 end, flags={'no-writes'}}";
const writes = [
  ['SET', 'string', 'abc'.repeat(1_000)],
  ['SET', 'dcache:of-a-client', '12'],
  ['HSET', 'hash', ...many],
  ['SADD', 'set', '1', '2', 'a'],
  ['ZADD', 'sorted', '-inf', 'a', '1.5', 'b'],
  ['RPUSH', 'list', ...many],
  ['XADD', 'stream', '1-1', 'a', 'b'],
  ['XADD', 'stream', '2-1', 'c', 'd'],
  ['XGROUP', 'CREATE', 'stream', 'group', '0'],
  ['XREADGROUP', 'GROUP', 'group', 'reader', 'COUNT', '1', 'STREAMS', 'stream', '>'],
  ['XGROUP', 'CREATE', 'empty', 'group', '$', 'MKSTREAM'],
  ['EXPIRE', 'string', '5000'],
  ['EXPIRE', 'list', '5000'],
];
const reads = [
  ['MGET', 'string', 'dcache:of-a-client'],
  ['HMGET', 'hash', ...many],
  ['SORT', 'set', 'ALPHA'],
  ['ZRANGE', 'sorted', '0', '-1', 'WITHSCORES'],
  ['LRANGE', 'list', '0', '-1'],
  ['XRANGE', 'stream', '-', '+'],
  ['XPENDING', 'stream', 'group'],
  ['TYPE', 'empty'],
  ['TTL', 'hash'],
  ['EVAL', "return {math.ceil(redis.call('TTL', 'string') / 1000), math.ceil(redis.call('TTL', 'list') / 1000)}", '0'],
  ['FCALL_RO', 'one', '0'],
];
const inDatabases = (commands: string[][]): string[][] =>
  ['15', '3', '0'].flatMap((one) => [['SELECT', one], ...commands]);

describe('a snapshot with an engine', { skip: noRedis }, () => {
  const folder = temporaryDirectory('dcache-backup-');
  const file = join(folder, 'snapshot');
  const wires = new Map<Node, RespWire>();
  let [engine, own, front] = [] as unknown as [RedisEngine, Node, Node];
  const cli = (node: Node, ...args: string[]) =>
    run(process.execPath, [clientBin, '--addr', `127.0.0.1:${node.rpcPort}`, ...args]);
  const move = async (from: Node, to: Node): Promise<void> => {
    assert.equal((await cli(from, 'snapshot-save', file)).code, 0);
    const { stdout, stderr } = await cli(to, 'snapshot-restore', '--replace', file);
    assert.match(stdout, /restored 24 entries; 0 had expired, 0 were skipped/, stderr);
  };

  before(async () => {
    engine = await RedisEngine.start(1, ['--databases', '20']);
    own = (await Node.create('own', ['--grpc', '--resp', '--standalone'])).start();
    front = (await Node.create('front', ['--grpc', '--resp', '--engine', engine.url])).start();
    for (const node of [own, front]) {
      await eventually('the node is ready', async () => (await node.get('-/ready')).status === 200);
      wires.set(node, new RespWire(node.rpcPort));
    }
  });

  after(async () => {
    for (const wire of wires.values()) wire.close();
    await Promise.all([own.stop(), front.stop()]);
    engine.stop();
  });

  test("can be restored if the engine holds only the records of a client's writes", async () => {
    for (const args of [
      ['set', 'k', 'v'],
      ['delete', 'k'],
      ['snapshot-save', file],
      ['snapshot-restore', file],
    ]) {
      const { code, stderr } = await cli(front, ...args);
      assert.equal(code, 0, stderr);
    }
  });

  test('has all data in both directions', async () => {
    await wires.get(own)!.pipeline([['FUNCTION', 'LOAD', library], ...inDatabases(writes)]);
    const right = await wires.get(own)!.pipeline(inDatabases(reads));
    assert.ok(!right.some((reply) => reply.startsWith('-')));
    await wires.get(front)!.pipeline([
      ['SELECT', '7'],
      ['SET', 'old', '1'],
    ]);
    await move(own, front);
    assert.equal(await wires.get(front)!.send('DBSIZE'), ':0\r\n');
    assert.deepEqual(await wires.get(front)!.pipeline(inDatabases(reads)), right);
    await wires.get(own)!.pipeline([['FLUSHALL'], ['FUNCTION', 'FLUSH']]);
    await move(front, own);
    assert.deepEqual(await wires.get(own)!.pipeline(inDatabases(reads)), right);
  });

  test('is not restored into an engine with keys in any database', async () => {
    await wires.get(front)!.pipeline([['FLUSHALL'], ['SELECT', '7'], ['SET', 'old', '1']]);
    assert.match((await cli(front, 'snapshot-restore', file)).stderr, /the engine holds 1 key;/);
  });

  test('fails instead of leaving keys out', async () => {
    await engine.nodes[0]!.wire.pipeline([
      ['SELECT', '17'],
      ['SET', 'a', '1'],
    ]);
    const { code, stderr } = await cli(front, 'snapshot-save', file);
    assert.notEqual(code, 0);
    assert.match(stderr, /the engine has keys in database 17/);
  });
});
