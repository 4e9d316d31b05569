/** Redis clients for several languages use a cluster with their own special features. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { after, before, describe, test } from 'node:test';
import { createClient } from 'redis';
import { eventually } from '#testing';
import { Cluster, ofCluster } from '../support/harness.ts';

/** The Python that has the package python3-redis from Debian. */
const python = '/usr/bin/python3';
const inCi = process.env.DCACHE_CI !== undefined;
const missing = (command: string, ...args: readonly string[]): string | false =>
  !inCi && spawnSync(command, args).status !== 0 && `${command} cannot do this here`;

describe('on a cluster of three,', () => {
  let cluster: Cluster;
  let ports: number[];

  before(async () => {
    cluster = await Cluster.start(3, ['--resp']);
    ports = cluster.nodes.map((node) => node.rpcPort);
  });

  after(() => cluster.destroy());

  test('redis-cli reads, writes and scans', { skip: missing('redis-cli', '--version') }, () => {
    const cli = (port: number, ...args: readonly string[]): string => {
      const { stdout, stderr } = spawnSync('redis-cli', ['-p', String(port), ...args], { encoding: 'utf8' });
      assert.equal(stderr, '');
      return stdout.trimEnd();
    };
    assert.equal(cli(ports[0]!, 'set', 'greeting', 'hello'), 'OK');
    assert.equal(cli(ports[1]!, 'get', 'greeting'), 'hello');
    assert.equal(cli(ports[2]!, '-3', 'eval', 'return {KEYS[1], 7}', '1', 'a'), 'a\n7');
    assert.equal(cli(ports[2]!, '--scan', '--pattern', 'greet*'), 'greeting');
  });

  test('node-redis keeps what it reads until another node changes it', ofCluster, async () => {
    const url = (at: number): string => `redis://127.0.0.1:${ports[at]}`;
    const keeping = createClient({ url: url(0), RESP: 3, clientSideCache: { ttl: 0, maxEntries: 100 } });
    const writing = createClient({ url: url(1) });
    for (const client of [keeping, writing]) await client.on('error', () => {}).connect();
    try {
      await writing.set('page', 'old');
      for (let i = 0; i < 10; i++) assert.equal(await keeping.get('page'), 'old');
      assert.equal(keeping.clientSideCache!.stats().hitCount, 9);
      await writing.set('page', 'new');
      await eventually('it hears of it', async () => (await keeping.get('page')) === 'new');
      const [value, length] = await writing.multi().append('page', 'er').strLen('page').exec();
      assert.deepEqual([value, length], [5, 5]);
      const keys: string[] = [];
      for await (const some of writing.scanIterator({ MATCH: 'pag*' })) keys.push(...some);
      assert.deepEqual(keys, ['page']);
    } finally {
      for (const client of [keeping, writing]) client.destroy();
    }
  });

  test('redis-py locks, counts in a pipeline and subscribes', {
    skip: missing(python, '-c', 'import redis'),
  }, () => {
    const program = `
import redis
one, other = (redis.Redis(port=port) for port in (${ports[0]}, ${ports[1]}))
with one.lock('lock', timeout=5):
    assert not other.lock('lock', timeout=5).acquire(blocking=False)
assert other.lock('lock', timeout=5).acquire(blocking=False)
with one.pipeline() as pipe:
    assert pipe.incr('count').incrby('count', 5).expire('count', 100).execute() == [1, 6, True]
assert other.get('count') == b'6' and 0 < other.ttl('count') <= 100
heard = other.pubsub()
heard.subscribe('news')
assert heard.get_message(timeout=5)['type'] == 'subscribe'
one.publish('news', 'x')
assert heard.get_message(timeout=5)['data'] == b'x'
`;
    const { status, stderr } = spawnSync(python, ['-c', program], { encoding: 'utf8' });
    assert.equal(status, 0, stderr);
  });
});
