/** Redis clients with client-side caching are notified when a key changes on any node. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { Cluster } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

const invalid = (...keys: readonly string[]): string =>
  `>2\r\n$10\r\ninvalidate\r\n*${keys.length}\r\n${keys.map((key) => `$${key.length}\r\n${key}\r\n`).join('')}`;

describe('a client that tracks what it reads', () => {
  let cluster: Cluster;
  let follower: number;
  let other: RespWire;
  const wires: RespWire[] = [];

  /**
   * Connects to a follower. There, replies and notifications about changes come from different sources, so that their
   * order can go wrong.
   */
  const tracking = async (...options: readonly string[]): Promise<RespWire> => {
    const wire = new RespWire(follower);
    wires.push(wire);
    assert.match(await wire.send('HELLO', '3'), /^%/);
    assert.equal(await wire.send('CLIENT', 'TRACKING', 'ON', ...options), '+OK\r\n');
    return wire;
  };

  before(async () => {
    cluster = await Cluster.start(3, ['--resp']);
    follower = (await cluster.followers())[0]!.rpcPort;
    other = new RespWire((await cluster.leader()).rpcPort);
  });

  after(async () => {
    for (const wire of [...wires, other]) wire.close();
    await cluster.destroy();
  });

  test('is notified once when another node writes the key', async () => {
    const wire = await tracking();
    await other.send('SET', 'a', '1');
    assert.equal(await wire.send('GET', 'a'), '$1\r\n1\r\n');
    await other.send('SET', 'a', '2');
    assert.equal(await wire.next(), invalid('a'));
    await other.send('SET', 'a', '3');
    assert.equal(await wire.send('PING'), '+PONG\r\n');
    assert.equal(await wire.send('MGET', 'a', 'none'), '*2\r\n$1\r\n3\r\n_\r\n');
    await other.send('INCR', 'none');
    assert.equal(await wire.next(), invalid('none'));
    await other.send('FLUSHALL');
    assert.equal(await wire.next(), '>2\r\n$10\r\ninvalidate\r\n_\r\n');
  });

  test('is notified when the key expires', async () => {
    const wire = await tracking();
    await other.send('SET', 'short', '1', 'PX', '300');
    assert.equal(await wire.send('GET', 'short'), '$1\r\n1\r\n');
    assert.equal(await wire.next(), invalid('short'));
    assert.equal(await wire.send('GET', 'short'), '_\r\n');
  });

  test('with NOLOOP, is notified only of changes by other clients', async () => {
    const wire = await tracking('NOLOOP');
    for (let i = 0; i < 50; i++) {
      await wire.send('GET', 'own');
      await wire.send('GET', 'pair');
      const replies = [wire.send('MSET', 'own', String(i), 'pair', 'x'), other.send('SET', 'other', String(i))];
      assert.deepEqual(await Promise.all(replies), ['+OK\r\n', '+OK\r\n']);
    }
    await wire.send('GET', 'own');
    await other.send('SET', 'own', 'x');
    assert.equal(await wire.next(), invalid('own'));
  });

  test('with BCAST, is notified of all keys with the prefix, even if it has not read them', async () => {
    const wire = await tracking('BCAST', 'PREFIX', 'user:');
    await other.send('SET', 'account:1', '1');
    await other.send('MSET', 'user:1', '1', 'user:2', '1');
    assert.equal(await wire.next(), invalid('user:1', 'user:2'));
    await other.send('MOVE', 'user:1', '1');
    assert.equal(await wire.next(), invalid('user:1'));
  });

  test('with OPTIN, is notified only of keys that it has read after CLIENT CACHING YES', async () => {
    const wire = await tracking('OPTIN');
    await wire.send('GET', 'not-kept');
    assert.equal(await wire.send('CLIENT', 'CACHING', 'YES'), '+OK\r\n');
    await wire.send('GET', 'kept');
    await wire.send('GET', 'not-kept');
    await other.send('MSET', 'not-kept', '1', 'kept', '1');
    assert.equal(await wire.next(), invalid('kept'));
    assert.equal(await wire.send('PING'), '+PONG\r\n');
  });

  test('in RESP2, can redirect the notifications to another connection', async () => {
    const [reader, hearer] = [new RespWire(follower), new RespWire(follower)];
    wires.push(reader, hearer);
    const id = (await hearer.send('CLIENT', 'ID')).slice(1, -2);
    await hearer.send('SUBSCRIBE', '__redis__:invalidate');
    assert.equal(await reader.send('CLIENT', 'TRACKING', 'ON', 'REDIRECT', id), '+OK\r\n');
    await reader.send('GET', 'told');
    await other.send('SET', 'told', '1');
    assert.match(await hearer.next(), /^\*3\r\n\$7\r\nmessage\r\n.*invalidate\r\n\*1\r\n\$4\r\ntold\r\n$/s);
  });

  test('is told to forget everything when its node no longer hears the cluster', async () => {
    const wire = await tracking();
    await other.send('SET', 'far', '1');
    assert.equal(await wire.send('GET', 'far'), '$1\r\n1\r\n');
    const others = cluster.nodes.filter(({ rpcPort }) => rpcPort !== follower);
    for (const node of others) node.signal('SIGSTOP');
    try {
      assert.equal(await wire.next(), '>2\r\n$10\r\ninvalidate\r\n_\r\n');
    } finally {
      for (const node of others) node.signal('SIGCONT');
    }
  });
});
