/**
 * Redis clients and HTTP with a Redis Cluster as the engine: commands for several shards, and slots that move to
 * another shard.
 */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { eventually } from '#testing';
import { Node } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';
import { RespWire } from '../support/resp-wire.ts';

describe('with a Redis Cluster as the engine,', { skip: noRedis }, () => {
  let engine: RedisEngine;
  let nodes: Node[];
  let wires: RespWire[];

  before(async () => {
    engine = await RedisEngine.start(3);
    const [one] = engine.nodes;
    nodes = [
      (await Node.create('n1', ['--resp', '--engine', engine.url])).start(),
      (await Node.create('n2', ['--resp', '--engine', `redis://127.0.0.1:${one!.port}`])).start(),
    ];
    for (const node of nodes) await eventually('the node is ready', async () => (await node.status()).isReady);
    wires = nodes.map(({ rpcPort }) => new RespWire(rpcPort));
  });

  after(async () => {
    for (const wire of wires ?? []) wire.close();
    await Promise.all((nodes ?? []).map((node) => node.kill()));
    engine?.stop();
  });

  test('commands see the keys of all shards', async () => {
    const [wire] = wires as [RespWire];
    for (const key of 'abcdef') assert.equal(await wire.send('SET', key, key), '+OK\r\n');
    assert.equal(await wire.send('DBSIZE'), ':6\r\n');
    assert.equal(await wire.send('EXISTS', 'a', 'b', 'c', 'c', 'x'), ':4\r\n');
    assert.equal(await wire.send('MGET', 'c', 'x', 'a', 'b'), '*4\r\n$1\r\nc\r\n$-1\r\n$1\r\na\r\n$1\r\nb\r\n');
    assert.equal(await wire.send('DEL', 'a', 'b', 'c', 'x'), ':3\r\n');
    assert.match(await wire.send('KEYS', '*'), /^\*3\r\n/);
    assert.match(await wire.send('RANDOMKEY'), /^\$1\r\n[def]/);
    const sha = (await wire.send('SCRIPT', 'LOAD', 'return 1')).split('\r\n')[1]!;
    for (const key of 'def') assert.equal(await wire.send('EVALSHA', sha, '1', key), ':1\r\n');
    assert.equal(await wire.send('SCRIPT', 'EXISTS', sha, '0'), '*2\r\n:1\r\n:0\r\n');
    assert.equal(await wire.send('FLUSHALL'), '+OK\r\n');
    assert.equal(await wire.send('DBSIZE'), ':0\r\n');
  });

  test('a command on all shards keeps its place in a pipeline', async () => {
    const replies = await wires[0]!.pipeline([
      ['SET', 'a', '1'],
      ['FLUSHALL'],
      ['SET', 'b', '1'],
      ['KEYS', '*'],
      ['DEL', 'b'],
    ]);
    assert.deepEqual(replies.slice(3), ['*1\r\n$1\r\nb\r\n', ':1\r\n']);
  });

  test('a RESP3 client gets RESP3 replies after a command that is split by key', async (t) => {
    const wire = new RespWire(nodes[0]!.rpcPort);
    t.after(() => wire.close());
    await wire.send('HELLO', '3');
    for (const split of ['MGET', 'DEL']) {
      const replies = await wire.pipeline([
        [split, '{r}a', '{r}b'],
        ['HSET', '{r}hash', 'f', 'v'],
        ['HGETALL', '{r}hash'],
        ['DEL', '{r}hash'],
      ]);
      assert.equal(replies[2], '%1\r\n$1\r\nf\r\n$1\r\nv\r\n', split);
    }
  });

  test('writes to several shards that cannot be atomic are refused without an effect', async () => {
    const [wire] = wires as [RespWire];
    assert.match(await wire.send('MSET', 'a', '1', 'b', '2'), /^-CROSSSLOT /);
    await wire.send('MULTI');
    await wire.send('SET', 'a', '1');
    await wire.send('SET', 'b', '1');
    assert.match(await wire.send('EXEC'), /^-CROSSSLOT /);
    await wire.send('MULTI');
    await wire.send('FLUSHALL');
    assert.match(await wire.send('EXEC'), /^-ERR flushall affects all shards/);
    assert.equal(await wire.send('DBSIZE'), ':0\r\n');
    assert.equal(await wire.send('MSET', '{t}a', '1', '{t}b', '2'), '+OK\r\n');
    assert.match(await wire.send('SELECT', '1'), /^-ERR DB index is out of range/);
  });

  test('another node can continue a SCAN', async () => {
    const keys = Array.from({ length: 200 }, (_, at) => `scanned-${at}`);
    await Promise.all(keys.map((key) => nodes[0]!.set(key, 'v')));
    const found = new Set<string>();
    let cursor = '0';
    let turn = 0;
    do {
      const reply = await wires[turn++ % 2]!.send('SCAN', cursor, 'MATCH', 'scanned-*', 'COUNT', '20');
      const [next, ...page] = reply.split('\r\n').filter((line) => line !== '' && !/^[*$]/.test(line));
      for (const key of page) found.add(key);
      cursor = next!;
    } while (cursor !== '0');
    assert.deepEqual([...found].sort(), keys.sort());
  });

  test('values can be read while their slot moves, and written after that', async () => {
    const [wire] = wires as [RespWire];
    const [from, to] = [engine.nodes[0]!, engine.nodes[1]!];
    const ids = await Promise.all(
      [from, to].map(async (one) => (await one.wire.send('CLUSTER', 'MYID')).split('\r\n')[1]!),
    );
    // Both keys are in slot 3300 of the first server.
    const [moved, stays] = ['{b}moved', '{b}stays'];
    for (const key of [moved, stays]) assert.equal((await nodes[0]!.set(key, key)).status, 200);
    await to.wire.send('CLUSTER', 'SETSLOT', '3300', 'IMPORTING', ids[0]!);
    await from.wire.send('CLUSTER', 'SETSLOT', '3300', 'MIGRATING', ids[1]!);
    assert.match(await from.wire.send('MIGRATE', '127.0.0.1', `${to.port}`, moved, '0', '1000'), /OK/);
    for (const key of [moved, stays]) {
      assert.deepEqual([(await nodes[0]!.get(encodeURIComponent(key))).text], [key]);
      assert.equal(await wire.send('GET', key), `$8\r\n${key}\r\n`);
    }
    assert.equal(await wire.send('MGET', moved, stays), `*2\r\n$8\r\n${moved}\r\n$8\r\n${stays}\r\n`);
    assert.equal(await wire.send('RPUSH', '{b}list', 'x'), ':1\r\n');
    assert.equal(await wire.send('BLPOP', '{b}list', '1'), '*2\r\n$7\r\n{b}list\r\n$1\r\nx\r\n');
    assert.match(await from.wire.send('MIGRATE', '127.0.0.1', `${to.port}`, stays, '0', '1000'), /OK/);
    for (const one of [to, from]) await one.wire.send('CLUSTER', 'SETSLOT', '3300', 'NODE', ids[1]!);
    // This node has not noticed yet that the slot has moved.
    assert.equal(await wire.send('SSUBSCRIBE', '{b}news'), '*3\r\n$10\r\nssubscribe\r\n$7\r\n{b}news\r\n:1\r\n');
    assert.equal(await to.wire.send('SPUBLISH', '{b}news', 'x'), ':1\r\n');
    assert.equal(await wire.next(), '*3\r\n$8\r\nsmessage\r\n$7\r\n{b}news\r\n$1\r\nx\r\n');
    assert.match(await wire.send('SUNSUBSCRIBE'), /sunsubscribe/);
    assert.equal((await nodes[1]!.set(encodeURIComponent(moved), 'new')).status, 200);
    assert.equal(await to.wire.send('GET', moved), '$3\r\nnew\r\n');
  });
});
