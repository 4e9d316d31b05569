/** Each product once, with real sockets. `npm test` runs this file, and leaves the other integration tests to the gate. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { createCache } from '#bcache';
import { embedRedis } from '#embedded';
import { eventually, freePort } from '#testing';
import { Cluster } from './support/harness.ts';

test('a cluster of three processes keeps its data and takes writes when its leader is killed', async (t) => {
  const cluster = await Cluster.start(3);
  t.after(() => cluster.destroy());
  const survivors = await cluster.followers();
  const leader = cluster.nodes.find((node) => !survivors.includes(node))!;
  assert.equal((await leader.set('before', 'kept')).status, 200);
  await leader.kill();
  await eventually('a write succeeds', async () => (await survivors[0]!.set('after', 'new')).status === 200);
  for (const node of survivors)
    assert.deepEqual([(await node.get('before')).text, (await node.get('after')).text], ['kept', 'new']);
});

test('a pool of bcache gives a new node its data, and spreads a delete', async () => {
  const listen = `127.0.0.1:${await freePort()}`;
  await using first = await createCache({ listen });
  first.set('user', { name: 'Ada' });
  await using second = await createCache({ listen: '127.0.0.1:0', peers: [listen] });
  await second.ready();
  assert.deepEqual(second.get('user'), { name: 'Ada' });
  second.delete('user');
  await eventually('the key is gone', () => first.get('user') === undefined);
});

test('an embedded node runs a transaction with a script for ioredis', async () => {
  await using redis = await embedRedis({ drainMs: 0 });
  const client = new Redis(redis.url);
  const replies = client.multi().set('n', 41).eval("return redis.call('INCR', KEYS[1])", 1, 'n').exec();
  assert.deepEqual(
    (await replies.finally(() => client.disconnect()))?.map(([, reply]) => reply),
    ['OK', 42],
  );
});
