/** Tests how a node with `--engine` reaches its engine: behind an endpoint, through a Sentinel, and with a lost shard. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { eventually, freePort, onlyOnLinux, TestCa, temporaryDirectory } from '#testing';
import { EngineChanges } from '../support/engine-changes.ts';
import { http, Node } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';
import { RespWire } from '../support/resp-wire.ts';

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
});
