/** Functions of Redis clients are data of the cluster. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { Redis } from 'ioredis';
import { eventually, temporaryDirectory } from '#testing';
import { Cluster, clientBin, http, Node, ofCluster, run } from '../support/harness.ts';

const library = (name: string, body: string): string =>
  `#!lua name=${name}\nredis.register_function('${name}', function(keys, args) ${body} end)`;
const count = library('count', "return {redis.call('INCR', keys[1]), args[1]}");

describe('with a cluster on disk,', ofCluster, () => {
  let folder: string;
  let cluster: Cluster;
  const clients = new Map<Node, Redis>();
  const redis = (node: Node): Redis => {
    const known = clients.get(node) ?? new Redis({ port: node.rpcPort });
    clients.set(node, known);
    return known;
  };

  before(async () => {
    folder = temporaryDirectory('dcache-functions-');
    const flags = (name: string): string[] => [
      '--grpc',
      '--resp',
      '--in-memory=false',
      '--max-value-bytes=8mb',
      '--data-dir',
      join(folder, name),
    ];
    cluster = await Cluster.start(3, flags);
    cluster.nodes.push(await Node.create('late', flags('late')));
  });

  after(async () => {
    for (const client of clients.values()) client.disconnect();
    await cluster.destroy();
  });

  test('a library that was loaded on one node works on all of them, also while they call it together', async () => {
    const [follower] = await cluster.followers();
    assert.equal(await redis(follower!).function('LOAD', count), 'count');
    const seen = await Promise.all(
      cluster.nodes
        .filter((node) => node.isRunning)
        .flatMap((node) => Array.from({ length: 100 }, (_, at) => redis(node).fcall('count', 1, 'busy', `${at}`))),
    );
    const numbers = seen.map((one) => (one as [number, string])[0]).sort((a, b) => a - b);
    assert.deepEqual(
      numbers,
      Array.from({ length: 300 }, (_, at) => at + 1),
    );
  });

  test('other protocols and clients see no trace of the libraries', async () => {
    const [node] = cluster.nodes as [Node];
    await redis(node).flushall();
    assert.deepEqual([await redis(node).dbsize(), await redis(node).keys('*')], [0, []]);
    const hidden = '%FF%FEdb%FE%FF%00%10libraries';
    for (const method of ['GET', 'DELETE', 'PUT'])
      assert.equal((await http(node.rpcPort, method, `/${hidden}`, method === 'PUT' ? { body: 'x' } : {})).status, 400);
    const key = Buffer.from('fffe6462feff00106c6962726172696573', 'hex');
    await assert.rejects(redis(node).get(key), /prefix that is reserved for Redis databases/);
    assert.equal(((await redis(node).function('LIST')) as unknown[]).length, 1);
    assert.equal((await node.status()).entries, 0);
    assert.match(await redis(node).info('memory'), /number_of_functions:1\r\nnumber_of_libraries:1\r/);
  });

  test('a node that joins, and nodes that restart, have the libraries', async () => {
    const late = cluster.nodes.at(-1)!;
    late.start('--join', cluster.nodes[0]!.serfAddress);
    await cluster.formed(4);
    assert.deepEqual(await redis(late).fcall('count', 1, 'late', 'x'), [1, 'x']);
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    for (const node of cluster.nodes) node.start();
    await cluster.formed(4);
    await eventually('it answers', async () => (await redis(late).ping()) === 'PONG');
    assert.deepEqual(await redis(late).fcall('count', 1, 'late', 'y'), [2, 'y']);
  });

  test('a saved snapshot contains the libraries, and restoring it replaces them', async () => {
    const [node] = cluster.nodes as [Node];
    const cli = async (...args: string[]): Promise<void> => {
      const command = [clientBin, '--addr', `127.0.0.1:${node.rpcPort}`, ...args];
      const { code, stderr } = await run(process.execPath, command);
      assert.equal(code, 0, stderr);
    };
    const file = join(folder, 'saved');
    await cli('snapshot-save', file);
    await redis(node).function('FLUSH');
    for (const round of ['without libraries', 'with another one']) {
      await cli('snapshot-restore', file, '--replace');
      assert.deepEqual(await redis(node).fcall('count', 1, 'restored', round), [1, round]);
      await redis(node).function('FLUSH');
      await redis(node).function('LOAD', library('other', 'return 1'));
    }
    await cli('snapshot-restore', file, '--replace');
    await assert.rejects(redis(node).fcall('other', 0), /Function not found/);
  });

  test('a function starts with the same variables at each call, on every node', async () => {
    const code = "local calls = 0 redis.register_function('calls', function() calls = calls + 1 return calls end)";
    await redis(cluster.nodes[0]!).function('LOAD', `#!lua name=calls\n${code}`);
    for (const node of [...cluster.nodes, ...cluster.nodes]) assert.equal(await redis(node).fcall('calls', 0), 1);
  });

  test('functions have the limits of scripts and values', async () => {
    const client = redis(cluster.nodes[0]!);
    await client.function('LOAD', library('endless', "redis.call('SET', 'x', 1) while true do end"));
    await assert.rejects(client.fcall('endless', 0), /ran for more than 1000 ms.*nothing was done/);
    assert.equal(await client.get('x'), null);
    await assert.rejects(client.function('LOAD', '#!lua name=slow\nwhile true do end'), /FUNCTION LOAD timeout/);
    await assert.rejects(
      client.function('LOAD', library('large', `return '${'x'.repeat(8_400_000)}'`)),
      /bytes; at most/,
    );
    await client.function('LOAD', library('greedy', "local s = 'a' while true do s = s .. s end"));
    await assert.rejects(client.fcall('greedy', 0), /memory/);
    assert.deepEqual(await client.fcall('count', 1, 'after', 'x'), [1, 'x']);
  });
});
