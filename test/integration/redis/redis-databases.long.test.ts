/** Databases of Redis clients, and what clients of other protocols see of them. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { Redis } from 'ioredis';
import { Client } from '#client';
import { eventually } from '#testing';
import { Node, ofCluster } from '../support/harness.ts';

describe('with clients of two databases,', ofCluster, () => {
  let node: Node;
  let zero: Redis;
  let one: Redis;
  let client: Client;

  before(async () => {
    node = (await Node.create('n1', ['--grpc', '--resp', '--notify-keyspace-events', 'KEA'])).start('--bootstrap');
    await eventually('it is ready', async () => (await node.status()).role === 'leader');
    [zero, one] = [0, 1].map((db) => new Redis({ port: node.rpcPort, db })) as [Redis, Redis];
    client = new Client({ address: `127.0.0.1:${node.rpcPort}` });
  });

  after(async () => {
    zero.disconnect();
    one.disconnect();
    await client.close();
    await node.kill();
  });

  test('each database has its own keys, and FLUSHDB deletes only those', async () => {
    await zero.set('a', 'zero');
    await one.mset('a', 'one', 'b', 'one');
    assert.deepEqual([await zero.get('a'), await one.get('a'), await zero.get('b')], ['zero', 'one', null]);
    assert.deepEqual([await zero.dbsize(), await one.dbsize()], [1, 2]);
    await zero.flushdb();
    assert.deepEqual(await one.mget('a', 'b'), ['one', 'one']);
    await zero.set('a', 'zero');
    await one.flushdb();
    assert.equal(await zero.get('a'), 'zero');
  });

  test('a SCAN of a small database needs few steps, even if another database is large', async () => {
    for (let at = 0; at < 5_000; at += 1_000)
      await zero.mset(Object.fromEntries(Array.from({ length: 1_000 }, (_, i) => [`many-${at + i}`, 'x'])));
    await one.set('few', 'x');
    const [cursor, keys] = await one.scan(0, 'COUNT', 10);
    assert.deepEqual([cursor, keys], ['0', ['few']]);
    await zero.flushdb();
  });

  test('other protocols see only database 0', async () => {
    const seen: string[] = [];
    const watching = (async () => {
      for await (const change of client.watch()) {
        if ('key' in change && change.key) seen.push(Buffer.from(change.key).toString());
        if (seen.includes('last')) return;
      }
    })();
    await one.mset('hidden', 'x', 'also-hidden', 'x');
    await zero.set('shown', 'x');
    const keys: string[] = [];
    for await (const { key } of client.scan('')) keys.push(Buffer.from(key).toString());
    assert.deepEqual(keys, ['shown']);
    await one.flushdb();
    assert.equal(await client.get('hidden'), undefined);
    await zero.set('last', 'x');
    await watching;
    assert.deepEqual(
      seen.filter((key) => key.includes('hidden')),
      [],
    );
  });

  test('keyspace notifications contain the number of the database', async () => {
    const listener = zero.duplicate();
    const heard = new Promise((resolve) => listener.on('message', (channel, message) => resolve([channel, message])));
    await listener.subscribe('__keyspace@1__:told');
    await zero.set('told', 'x');
    await one.set('told', 'x');
    assert.deepEqual(await heard, ['__keyspace@1__:told', 'set']);
    listener.disconnect();
  });
});
