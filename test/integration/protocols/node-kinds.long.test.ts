/** The same requests in all protocols get the same answers from every kind of node. */

import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fromUtf8 } from '#base';
import { Client } from '#client';
import { embedRedis } from '#embedded';
import { startRedis } from '#server/testing';
import { eventually, noThreads } from '#testing';
import { type RelayedCall, startRelay } from '../client/call-relay.ts';
import { Cluster, http, Node } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';
import { RespWire } from '../support/resp-wire.ts';

interface Started {
  readonly port: number;
  stop(): Promise<unknown>;
}

interface Kind {
  readonly start: () => Promise<Started>;
  readonly skip?: string | false;
  /** What the manual says that this kind lacks. */
  readonly lacks?: readonly ('grpc' | 'collections as JSON' | 'tracking' | 'one count of hits')[];
}

async function single(...flags: string[]): Promise<Started> {
  const node = await Node.create('node1', ['--grpc', '--resp', ...flags]);
  node.start('--advertise', node.serfAddress);
  await eventually('it is ready', async () => (await node.status()).isReady);
  return { port: node.rpcPort, stop: () => node.kill() };
}

const kinds: Readonly<Record<string, Kind>> = {
  'a follower of a cluster': {
    start: async () => {
      const cluster = await Cluster.start(3, ['--grpc', '--resp']);
      const roles = await Promise.all(cluster.nodes.map((node) => node.status()));
      const follower = cluster.nodes[roles.findIndex(({ role }) => role === 'follower')]!;
      return { port: follower.rpcPort, stop: () => cluster.destroy() };
    },
    // The leader runs and counts the reads of scripts.
    lacks: ['one count of hits'],
  },
  'the server for tests': { start: () => startRedis({ http: true, grpc: true }) },
  'a node with an engine': {
    skip: noRedis,
    start: async () => {
      const engine = await RedisEngine.start(1);
      const { port, stop } = await single('--engine', `redis://127.0.0.1:${engine.nodes[0]!.port}`);
      return { port, stop: () => stop().then(() => engine.stop()) };
    },
    lacks: ['collections as JSON', 'tracking', 'one count of hits'],
  },
  'a node with I/O threads': {
    skip: noThreads,
    start: () => single('--standalone', '--io-threads', '2', '--io-threads-mode', 'always'),
  },
  'an embedded node': { start: () => embedRedis({ http: true, requirePassword: false }), lacks: ['grpc'] },
};

for (const [name, { start, skip = false, lacks = [] }] of Object.entries(kinds))
  describe(name, { skip }, () => {
    let node: Started;
    let wire: RespWire;
    const needs = (what: (typeof lacks)[number]) => ({ skip: lacks.includes(what) && `it lacks ${what}` });
    const send = (...lines: string[]): Promise<string[]> => wire.pipeline(lines.map((line) => line.split(' ')));
    const ask = async (method: string, path: string, body?: string): Promise<string> => {
      const { status, text } = await http(node.port, method, path, body === undefined ? {} : { body });
      return `${status} ${text.trim()}`;
    };
    const connect = (): Client => new Client({ address: `127.0.0.1:${node.port}` });

    before(async () => {
      node = await start();
      wire = new RespWire(node.port);
      await send('HSET user name Ada', 'RPUSH queue a b', 'SADD tags x', 'ZADD scores 1.5 a', 'SET text hello');
    });

    after(async () => {
      wire.close();
      await node.stop();
    });

    test('a read gives one reply alone, between writes, in a transaction and in a script', async () => {
      const reads = {
        'GET text': '$5\r\nhello\r\n',
        'GET missing': '$-1\r\n',
        'MGET text user': '*2\r\n$5\r\nhello\r\n$-1\r\n',
        'HGET user name': '$3\r\nAda\r\n',
        'LRANGE queue 0 -1': '*2\r\n$1\r\na\r\n$1\r\nb\r\n',
        'SINTER tags tags': '*1\r\n$1\r\nx\r\n',
      };
      for (const [read, reply] of Object.entries(reads)) {
        assert.deepEqual(await send(read), [reply]);
        assert.equal((await send('SET a 1', read, 'SET a 2'))[1], reply);
        assert.equal((await send('MULTI', read, 'EXEC'))[2], `*1\r\n${reply}`);
        assert.equal((await send('MULTI', 'SET a 3', read, 'EXEC'))[3], `*2\r\n+OK\r\n${reply}`);
        assert.equal(await wire.send('EVAL', 'return redis.call(unpack(ARGV))', '0', ...read.split(' ')), reply);
      }
      assert.match((await send('GET user'))[0]!, /^-WRONGTYPE/);
    });

    if (!lacks.includes('grpc'))
      test('calls on a busy key share a batch, which is applied once even if its reply is lost', async (t) => {
        let batches = 0;
        const address = await startRelay(t, node.port, (call) =>
          call.method === 'Batch' && ++batches === 2 ? call.loseReply() : call.forward(),
        );
        await using client = new Client({ address, discover: false, timeoutMs: 60_000, attemptTimeoutMs: 60_000 });
        const results = await Promise.all([
          client.delete('busy'),
          client.set('busy', 'x'.repeat(200_000), { ttlMs: Number.POSITIVE_INFINITY }).then(Boolean),
          client.getEntry('busy').then((entry) => [entry!.value.length, entry!.ttlMs]),
          client.increment('busy').catch(({ code }) => code),
          client.setMany([{ key: 'busy', value: '1' }]).then(Boolean),
          client.getJson('busy'),
          client.increment('busy'),
        ]);
        assert.deepEqual(results, [false, true, [200_000, undefined], 'precondition-failed', true, 1, 2]);
        const sums = [1, 1, 1].map((amount) => client.increment('busy', amount));
        assert.deepEqual([await Promise.all([...sums, client.getJson('busy')]), batches], [[3, 4, 5, 5], 3]);
      });

    if (!lacks.includes('grpc'))
      test('late copies of writes change nothing, whether their session is in use or was replaced', async (t) => {
        const copies: RelayedCall[] = [];
        const address = await startRelay(t, node.port, (call) => {
          const isWrite = ['Set', 'Increment', 'Batch'].includes(call.method);
          if (!isWrite || copies.at(-1)?.method === call.method) return call.forward();
          // Keep the first attempt, as a frozen node would.
          copies.push(call);
          return call.fail('no-leader');
        });
        const sessionTtlMs = 2_000;
        await using client = new Client({ address, discover: false, timeoutMs: 60_000, sessionTtlMs });
        await client.set('late', '10');
        await Promise.all([client.increment('late'), client.set('late', '20'), client.increment('late')]);
        const oldCopies = [...copies];
        assert.equal(oldCopies.length, 3);
        for (const [idleMs, count] of [
          [0, 22],
          [sessionTtlMs + 100, 23],
        ] as const) {
          await sleep(idleMs);
          assert.equal(await client.increment('late'), count);
          for (const copy of oldCopies) await copy.forward();
          assert.equal(await client.getJson('late'), count);
        }
      });

    test('a value that one protocol writes, the others read', async () => {
      assert.match(await ask('PUT', '/by-http', 'one'), /^200/);
      assert.deepEqual(await send('GET by-http', 'SET by-resp two EX 100'), ['$3\r\none\r\n', '+OK\r\n']);
      assert.equal(await ask('GET', '/by-resp'), '200 two');
      assert.equal(await ask('POST', '/-/redis', '["GET","by-resp"]'), '200 {"result":"two"}');
      assert.match(await ask('DELETE', '/by-resp'), /^200/);
      assert.equal(await ask('GET', '/by-resp'), '404 no such key');
    });

    test('a large value passes in both directions, and one above the limit for keys is refused', async () => {
      const large = 'x'.repeat(900_000);
      assert.match(await ask('PUT', '/large', large), /^200/);
      assert.equal((await send('GET large'))[0], `$900000\r\n${large}\r\n`);
      assert.equal(await ask('GET', '/large'), `200 ${large}`);
      assert.match(await wire.send('SET', 'k'.repeat(70_000), '1'), /^-ERR .*key/);
    });

    test('HTTP returns collections as JSON', needs('collections as JSON'), async () => {
      assert.equal(await ask('GET', '/user'), '200 {"name":"Ada"}');
      assert.equal(await ask('GET', '/queue'), '200 ["a","b"]');
      assert.equal(await ask('GET', '/scores'), '200 [{"member":"a","score":1.5}]');
    });

    test('after a read of a collection, HTTP still answers', async () => {
      for (const path of ['/user', '/queue']) await ask('GET', path);
      assert.equal(await ask('GET', '/text'), '200 hello');
    });

    test('the client writes, reads and lists through the address that the node announces', needs('grpc'), async () => {
      await using client = connect();
      assert.ok((await client.servers()).some(({ rpcAddr }) => rpcAddr === `127.0.0.1:${node.port}`));
      await client.set('by-grpc', 'three');
      assert.equal(await client.increment('count', 2), 2);
      assert.deepEqual(await send('MGET by-grpc count'), ['*2\r\n$5\r\nthree\r\n$1\r\n2\r\n']);
      const keys = ['text', 'missing', ...(lacks.includes('collections as JSON') ? [] : ['user'])];
      const found = await client.getMany(keys);
      assert.deepEqual(
        found.map((entry) => entry && fromUtf8(entry.value)),
        ['hello', undefined, '{"name":"Ada"}'].slice(0, keys.length),
      );
      const listed: string[] = [];
      for await (const { key } of client.scan('by-grpc')) listed.push(fromUtf8(key));
      assert.deepEqual(listed, ['by-grpc']);
    });

    test('a client is told when a key changes that it has read in any way', needs('tracking'), async () => {
      const ways = [
        ['STRLEN k'],
        ['SET a 1', 'STRLEN k', 'SET a 2'],
        ['MULTI', 'SET a 1', 'STRLEN k', 'EXEC'],
        ['SMEMBERS k'],
      ];
      for (const lines of ways) {
        const [listener, reader] = [new RespWire(node.port), new RespWire(node.port)];
        const id = (await listener.send('CLIENT', 'ID')).slice(1, -2);
        await listener.send('SUBSCRIBE', '__redis__:invalidate');
        await reader.send('CLIENT', 'TRACKING', 'ON', 'REDIRECT', id);
        await reader.pipeline(lines.map((line) => line.split(' ')));
        await send('SET k 1', 'DEL k');
        assert.match(await listener.next(), /invalidate\r\n\*1\r\n\$1\r\nk\r\n$/, lines.join());
        for (const one of [listener, reader]) one.close();
      }
    });

    test('each read counts once as a hit or a miss, in every protocol', needs('one count of hits'), async () => {
      const counts = async (): Promise<number[]> =>
        [...(await wire.send('INFO', 'stats')).matchAll(/keyspace_(?:hits|misses):(\d+)/g)].map(([, n]) => Number(n));
      // I/O threads report their counts a moment later.
      await http(node.port, 'GET', '/-/metrics');
      const [hits, misses] = (await counts()) as [number, number];
      await send('GET text');
      await send('SET a 1', 'HGET user name', 'SET a 2');
      await send('MULTI', 'SET a 1', 'GET missing', 'EXEC');
      await wire.send('EVAL', "return redis.call('GET', 'text')", '0');
      await ask('GET', '/missing');
      await http(node.port, 'GET', '/-/metrics');
      assert.deepEqual(await counts(), [hits + 3, misses + 2]);
    });
  });
