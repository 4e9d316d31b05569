/** Tests how a node with `--engine` reaches its engine: behind an endpoint, through a Sentinel, and with a lost shard. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { utf8 } from '@dcache/base';
import { cacheServiceV1, v1IncrementRequest, v1OpenSessionRequest } from '@dcache/protocol';
import { eventually, freePort, onlyOnLinux, TestCa, temporaryDirectory } from '@dcache/testing';
import { credentials, Client as GrpcClient } from '@grpc/grpc-js';
import { EngineChanges } from '../support/engine-changes.js';
import { http, Node } from '../support/harness.js';
import { noRedis, RedisEngine } from '../support/redis-engine.js';
import { RespWire } from '../support/resp-wire.js';
import { unaryCall } from '../support/stamped-counter.js';

async function startEngine(t: TestContext, primaries: number, flags: readonly string[] = []): Promise<RedisEngine> {
  const engine = await RedisEngine.start(primaries, flags);
  t.after(() => engine.stop());
  return engine;
}

async function startNode(t: TestContext, url: string, ...flags: readonly string[]): Promise<Node> {
  const node = (await Node.create('n1', ['--resp', '--engine', url, ...flags])).start();
  t.after(() => node.kill());
  await eventually('the node is ready', async () => (await node.status()).isReady);
  return node;
}

function openWire(t: TestContext, { rpcPort }: Node): RespWire {
  const wire = new RespWire(rpcPort);
  t.after(() => wire.close());
  return wire;
}

describe('with --engine,', { skip: noRedis }, () => {
  test('an idle node follows a failover behind an endpoint, and disconnects its subscribers', async (t) => {
    const [old, next] = [(await startEngine(t, 1)).nodes[0]!, (await startEngine(t, 1)).nodes[0]!];
    for (const { wire } of [old, next]) await wire.send('ACL', 'SETUSER', 'default', '-role');
    let primary = old;
    const endpoint = createServer((near) => {
      const far = connect(primary.port, '127.0.0.1');
      for (const socket of [near, far]) socket.on('error', () => {});
      near.pipe(far).pipe(near);
    });
    const port = await freePort();
    t.after(() => endpoint.close());
    endpoint.listen(port, '127.0.0.1');
    const node = await startNode(t, `redis://127.0.0.1:${port}`);
    const subscriber = openWire(t, node);
    await subscriber.send('SUBSCRIBE', 'news');
    await next.wire.send('SET', 'k', 'new');
    await old.wire.send('REPLICAOF', '127.0.0.1', '1');
    primary = next;
    assert.equal(await subscriber.next(), '(closed)');
    await eventually('it reads from the new primary', async () => (await node.get('k')).text === 'new');
  });

  test('a Sentinel does not need the password of its primary', async (t) => {
    const [primary] = (await startEngine(t, 1, ['--requirepass', 'secret'])).nodes;
    const port = await freePort();
    const file = join(temporaryDirectory('dcache-sentinel-'), 'sentinel.conf');
    writeFileSync(file, `port ${port}\nbind 127.0.0.1\nsentinel monitor main 127.0.0.1 ${primary!.port} 1\n`);
    const sentinel = spawn('redis-server', [file, '--sentinel'], { stdio: 'ignore' });
    t.after(() => sentinel.kill('SIGKILL'));
    await eventually('it listens', async () => {
      const wire = new RespWire(port);
      return (await wire.send('PING').finally(() => wire.close())) === '+PONG\r\n';
    });
    const node = await startNode(t, `redis://:secret@127.0.0.1:${port}`);
    assert.equal((await node.set('k', 'v')).status, 200);
  });

  test('a cluster that reports IP addresses may have a certificate for the name in --engine', {
    skip: onlyOnLinux,
  }, async (t) => {
    const ca = new TestCa(temporaryDirectory('dcache-engine-tls-'), 'engine');
    const { cert, key } = ca.issue('engine');
    const port = await freePort();
    const { nodes } = await startEngine(t, 1, [
      ...['--cluster-enabled', 'yes', '--cluster-port', `${await freePort()}`, '--cluster-announce-ip', '127.0.0.2'],
      ...['--bind', '127.0.0.1', '127.0.0.2'],
      ...['--tls-port', `${port}`, '--tls-cluster', 'yes', '--tls-auth-clients', 'no'],
      ...['--tls-cert-file', cert, '--tls-key-file', key, '--tls-ca-cert-file', ca.cert],
    ]);
    await nodes[0]!.wire.send('CLUSTER', 'ADDSLOTSRANGE', '0', '16383');
    const node = await startNode(t, `rediss://localhost:${port}`, '--engine-tls-ca-file', ca.cert);
    await eventually('writes work', async () => (await node.set('k', 'v')).status === 200);
  });

  test('a lost shard fails only its own keys, and the node stays ready', async (t) => {
    const engine = await startEngine(t, 3, [
      '--cluster-require-full-coverage',
      'no',
      '--maxmemory-policy',
      'allkeys-lfu',
    ]);
    const node = await startNode(t, engine.url, '--request-timeout', '2s');
    const [wire, subscriber] = [openWire(t, node), openWire(t, node)];
    assert.match(await wire.send('INFO', 'memory'), /maxmemory_policy:allkeys-lfu/);
    await subscriber.send('SUBSCRIBE', 'news');
    const changes = new EngineChanges(engine);
    const lost = await changes.ownerOf('a');
    for (const { child } of [await changes.replicaOf(lost), lost]) child.kill('SIGKILL');
    const replies = await wire.pipeline([
      ['SET', 'a', '1'],
      ['SET', 'b', '1'],
      ['PUBLISH', 'news', 'hello'],
      ['GET', 'b'],
    ]);
    assert.match(replies.join(''), /^-.*\r\n\+OK\r\n:1\r\n\$1\r\n1\r\n$/);
    assert.match(await subscriber.next(), /hello/);
    assert.equal((await http(node.rpcPort, 'GET', '/-/ready')).status, 200);
    // An error would leave a client library connected without its subscription.
    assert.equal(await subscriber.send('SSUBSCRIBE', 'a'), '(closed)');
  });

  test('a session replays a reply that its client may need, and rejects older writes and those after its end', async (t) => {
    const engine = await startEngine(t, 1);
    const node = await startNode(t, engine.url, '--grpc');
    const client = new GrpcClient(`127.0.0.1:${node.rpcPort}`, credentials.createInsecure());
    t.after(() => client.close());
    const opened = Number((await unaryCall(client, cacheServiceV1.openSession, v1OpenSessionRequest(0))).session);
    const increment = async (session: number, sequence: number, lowestUnanswered: number): Promise<unknown> => {
      await new EngineChanges(engine).expireStoredReplies();
      const request = v1IncrementRequest(utf8('n'), 1n, 0, { session, sequence, lowestUnanswered });
      return unaryCall(client, cacheServiceV1.increment, request).then(
        ({ value }) => Number(value),
        ({ metadata }) => metadata.get('dcache-error')[0],
      );
    };
    assert.deepEqual([await increment(opened, 1, 1), await increment(opened, 2, 1)], [1, 2]);
    assert.deepEqual([await increment(opened, 1, 1), await increment(opened, 3, 3)], [1, 3]);
    assert.equal(await increment(opened, 2, 1), 'session-expired');
    // This ID is from a session that was opened 16 minutes earlier.
    assert.equal(await increment(opened - 60 * 2 ** 34, 1, 1), 'session-expired');
    assert.equal((await node.get('n')).text, '3');
  });
});
