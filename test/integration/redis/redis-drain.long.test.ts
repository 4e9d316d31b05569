/** A draining node sends the clients of its Redis Cluster port to the leader. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster as IoCluster } from 'ioredis';
import { createCluster } from 'redis';
import { eventually, freePort } from '#testing';
import { Cluster } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

test('a draining leader redirects Cluster clients, except where that would fail their requests', async (t) => {
  const ports: Record<string, number> = { node1: await freePort(), node2: await freePort() };
  const cluster = await Cluster.start(2, (name) => ['--resp', '--drain=5m', `--redis-cluster-port=${ports[name]}`]);
  t.after(() => cluster.destroy());
  const leader = await cluster.leader();
  const port = ports[leader.name]!;
  const connect = (to = port): RespWire => {
    const wire = new RespWire(to);
    t.after(() => wire.close());
    return wire;
  };
  const ioredis = new IoCluster([{ host: '127.0.0.1', port }]).on('error', () => {});
  t.after(() => ioredis.disconnect());
  await ioredis.set('foo', '1');
  const nodeRedis = createCluster({ rootNodes: [{ url: `redis://127.0.0.1:${port}` }] }).on('error', () => {});
  await nodeRedis.connect();
  t.after(() => nodeRedis.destroy());
  const watcher = connect();
  await watcher.send('CLIENT', 'SETINFO', 'LIB-NAME', 'go-redis(,go1.24)');
  await watcher.send('WATCH', 'foo');
  const blocked = connect().send('BLPOP', '{foo}jobs', '0');

  leader.signal('SIGTERM');
  const moved = `-MOVED 12182 127.0.0.1:${Object.values(ports).find((other) => other !== port)}\r\n`;
  const reader = connect();
  await eventually('reads are redirected', async () => (await reader.send('GET', 'foo')) === moved);
  assert.equal(await blocked, moved);
  await reader.send('READONLY');
  assert.equal(await reader.send('EXISTS', 'foo'), ':1\r\n');
  assert.equal(await reader.send('INCR', 'foo'), moved);

  await watcher.send('MULTI');
  await watcher.send('INCR', 'foo');
  assert.equal(await watcher.send('EXEC'), '*1\r\n:2\r\n');
  assert.equal(await watcher.send('INCR', 'foo'), moved);
  assert.equal(await connect(leader.rpcPort).send('INCR', 'foo'), ':3\r\n');
  assert.deepEqual(await ioredis.multi().incr('foo').incr('bar').exec(), [
    [null, 4],
    [null, 1],
  ]);
  assert.deepEqual(await nodeRedis.multi().incr('foo').incr('foo').execAsPipeline(), [5, 6]);
  assert.deepEqual(await nodeRedis.multi().incr('foo').exec(), [7]);
});
