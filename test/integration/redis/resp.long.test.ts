/** Redis clients on a cluster of three nodes. They can use any node. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { Redis } from 'ioredis';
import { SeededRandom } from '#base';
import { eventually, temporaryDirectory } from '#testing';
import { Cluster, http, Node } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

/** Continues to reconnect while its node is down. */
const clientOf = (port: number): Redis =>
  new Redis({ port, host: '127.0.0.1', maxRetriesPerRequest: 300, retryStrategy: () => 100 }).on('error', () => {});

describe('a cluster that speaks RESP', () => {
  let cluster: Cluster;
  let clients: Redis[];

  before(async () => {
    cluster = await Cluster.start(3, ['--resp', '--script-timeout', '200ms']);
    clients = cluster.nodes.map((node) => clientOf(node.rpcPort));
  });

  after(async () => {
    for (const client of clients) client.disconnect();
    await cluster.destroy();
  });

  test('a write that one node has acknowledged can be read on every other', async () => {
    for (const [at, client] of clients.entries()) {
      const value = Buffer.from([0, 255, 13, 10, at]);
      await client.set('binary', value);
      for (const other of clients) assert.deepEqual(await other.getBuffer('binary'), value);
    }
    const answer = await cluster.nodes[0]!.get('binary');
    assert.deepEqual(answer.body, Buffer.from([0, 255, 13, 10, 2]));
  });

  test('commands in a pipeline are answered in order, and each sees the effects of the previous ones', async () => {
    const pipeline = clients[1]!.pipeline().del('counter');
    for (let i = 0; i < 500; i++) pipeline.incr('counter').get('counter');
    const replies = (await pipeline.exec())!.map(([error, reply]) => error ?? reply);
    assert.deepEqual(replies.slice(1), Array.from({ length: 500 }, (_, i) => [i + 1, String(i + 1)]).flat());
  });

  test('commands in random pipelines have the same results as one after the other', async () => {
    const random = new SeededRandom(7);
    const keys = ['p', 'q', 'r', 's', 't'];
    const state = new Map<string, string>();
    const pick = (): string => keys[random.below(keys.length)]!;
    for (let round = 0; round < 40; round++) {
      const client = clients[round % clients.length]!;
      const pipeline = client.pipeline();
      const expected: unknown[] = [];
      for (let i = 0; i < 200; i++) {
        const [key, other] = [pick(), pick()];
        const old = state.get(key);
        const write = (value: string, reply: unknown): void => {
          state.set(key, value);
          expected.push(reply);
        };
        switch (random.below(7)) {
          case 0:
            pipeline.set(key, i);
            write(`${i}`, 'OK');
            break;
          case 1: {
            const sum = Number(old ?? 0) + 1;
            pipeline.incr(key);
            write(`${sum}`, sum);
            break;
          }
          case 2:
            pipeline.getset(key, i);
            write(`${i}`, old ?? null);
            break;
          case 3:
            pipeline.del(key);
            expected.push(Number(state.delete(key)));
            break;
          case 4:
            pipeline.mget(key, other);
            expected.push([old ?? null, state.get(other) ?? null]);
            break;
          default:
            pipeline.get(key);
            expected.push(old ?? null);
        }
      }
      const replies = (await pipeline.exec())!.map(([error, reply]) => error ?? reply);
      assert.deepEqual(replies, expected, `round ${round}`);
    }
  });

  test('reads in a pipeline do not delay the writes of other keys', async () => {
    const entries = async (): Promise<number> => (await (await cluster.leader()).status()).appliedIndex;
    const before = await entries();
    const pipeline = clients[0]!.pipeline();
    for (let i = 0; i < 2_000; i++) pipeline.set(`own:${i}`, i).get(`own:${i}`);
    const replies = (await pipeline.exec())!.map(([error, reply]) => error ?? reply);
    assert.deepEqual(replies, Array.from({ length: 2_000 }, (_, i) => ['OK', `${i}`]).flat());
    const written = (await entries()) - before;
    assert.ok(written < 500, `${written} entries of the log for 2,000 writes`);
  });

  test('no increment is lost when clients on all nodes increment at the same time', async () => {
    await clients[0]!.del('shared');
    await Promise.all(clients.map((client) => Promise.all(Array.from({ length: 200 }, () => client.incr('shared')))));
    assert.equal(await clients[2]!.get('shared'), '600');
  });

  test('no write is lost when scripts on all nodes read and write at the same time', async () => {
    const add = "redis.call('SET', KEYS[1], (redis.call('GET', KEYS[1]) or 0) + 1) return redis.call('GET', KEYS[1])";
    // On a busy machine, a script can exceed its time limit. Then it has changed nothing.
    const run = (client: Redis): Promise<unknown> =>
      client.eval(add, 1, 'scripted').catch((error: Error) => {
        if (!/ran for more than 200 ms/.test(error.message)) throw error;
        return run(client);
      });
    const replies = await Promise.all(clients.flatMap((client) => Array.from({ length: 100 }, () => run(client))));
    assert.deepEqual(
      replies.map(Number).sort((a, b) => a - b),
      Array.from({ length: 300 }, (_, i) => i + 1),
    );
  });

  test('an endless script does not affect other clients', async () => {
    const ended = clients[0]!.eval("redis.call('SET', 'never', 1) while true do end", 0);
    await Promise.all([
      assert.rejects(ended, /ran for more than 200 ms/),
      ...clients.map((client, at) => client.set(`other${at}`, 1)),
      // Some of these scripts may be in the same log entry as the endless one.
      ...clients.map((client) => client.eval("return redis.call('INCR', 'beside')", 0)),
    ]);
    assert.deepEqual(await clients[0]!.mget('never', 'beside'), [null, '3']);
  });

  test('EXEC executes all commands, or none if a watched key has changed', async () => {
    const [one, other] = [clients[0]!, clients[1]!];
    await one.mset('from', '10', 'to', '0');
    await one.watch('from');
    await other.set('from', '5');
    assert.equal(await one.multi().decrby('from', 5).incrby('to', 5).exec(), null);
    assert.deepEqual(await other.mget('from', 'to'), ['5', '0']);
    const done = await one.multi().decrby('from', 5).incrby('to', 5).exec();
    assert.deepEqual(done, [
      [null, 0],
      [null, 5],
    ]);
    assert.deepEqual(await other.mget('from', 'to'), ['0', '5']);
  });

  test('SCAN returns every key that exists during the whole scan', async () => {
    const wanted = Array.from({ length: 2_000 }, (_, i) => `scan:${i}`);
    await clients[0]!.mset(...wanted.flatMap((key) => [key, 'x']));
    const seen = new Set<string>();
    let cursor = '0';
    do {
      const [next, keys] = await clients[2]!.scan(cursor, 'MATCH', 'scan:*', 'COUNT', 100);
      for (const key of keys) seen.add(key);
      cursor = next;
      // The number of keys grows during the scan.
      await clients[1]!.mset(...Array.from({ length: 200 }, (_, i) => [`${next}:${i}`, 'x']).flat());
    } while (cursor !== '0');
    assert.deepEqual([...seen].sort(), wanted.sort());
  });

  test('Redis commands are included in the metrics of requests', async () => {
    const { rpcPort } = cluster.nodes[0]!;
    const client = clients[0]!;
    await client.get('no such key');
    await assert.rejects(client.incr('binary'));
    await assert.rejects(client.call('NOSUCH'));
    const text = await (await fetch(`http://127.0.0.1:${rpcPort}/-/metrics`)).text();
    assert.match(text, /_count\{protocol="resp",verb="get"\} [1-9]/);
    for (const code of ['bad-argument', 'unknown-command'])
      assert.match(text, new RegExp(`protocol="resp",code="${code}"\\} 1`));
    await client.slowlog('RESET');
    await client.eval('for i = 1, 1e6 do end', 1, 'scripted');
    const slowest = (await client.slowlog('GET', 20)) as [number, number, number, string[]][];
    assert.ok(slowest.some(([, , , [verb, key]]) => verb === 'eval' && key === 'scripted'));
  });

  test('a client that sends all its commands and then ends its side gets every reply', async () => {
    const socket = connect({ port: cluster.nodes[1]!.rpcPort, host: '127.0.0.1', allowHalfOpen: true });
    socket.end('SET half 1\r\nINCR half\r\nINCR half\r\nGET half\r\n');
    let text = '';
    for await (const chunk of socket) text += String(chunk);
    assert.equal(text, '+OK\r\n:2\r\n:3\r\n$1\r\n3\r\n');
  });

  const counts: Readonly<Record<string, (client: Redis) => Promise<unknown>>> = {
    INCR: (client) => client.incr('survivor:INCR'),
    MULTI: (client) => client.multi().incr('survivor:MULTI').incr('survivor:beside').exec(),
    scripts: (client) => client.eval("return redis.call('INCR', KEYS[1])", 1, 'survivor:scripts'),
  };
  test('acknowledged increments survive the leader, from INCR, MULTI and scripts', async () => {
    const leader = await cluster.leader();
    const [other] = await cluster.followers();
    const client = clientOf(other!.rpcPort);
    const acknowledged = new Map<string, number>();
    const refused = new Map<string, number>();
    const add = (to: Map<string, number>, way: string): unknown => to.set(way, (to.get(way) ?? 0) + 1);
    const countOne = async ([way, one]: [string, (typeof counts)[string]], times: number): Promise<void> => {
      for (let i = 0; i < times; i++)
        await one(client).then(
          () => add(acknowledged, way),
          () => add(refused, way),
        );
    };
    const count = (times: number) => Promise.all(Object.entries(counts).map((way) => countOne(way, times)));
    await count(50);
    const counting = count(200);
    await leader.kill();
    await counting;
    await eventually('writes go on', () => client.set('after', '1').then(() => true));
    for (const way of Object.keys(counts)) {
      const value = Number(await client.get(`survivor:${way}`));
      const [least, lost] = [acknowledged.get(way) ?? 0, refused.get(way) ?? 0];
      assert.ok(value >= least && value <= least + lost, `${way}: ${value}, ${least}, ${lost}`);
      assert.ok(least > 50);
    }
    client.disconnect();
  });
});

test('a node with local reads answers GETs and the commands between them in order, and counts each of them', async () => {
  const node = (await Node.create('n1', ['--resp', '--read-consistency', 'local'])).start('--bootstrap');
  const client = clientOf(node.rpcPort);
  try {
    const large = 'v'.repeat(100_000);
    const pipeline = client
      .pipeline()
      .set('large', large)
      .set('a', 1)
      .get('a')
      .get('large')
      .get('none')
      .incr('a')
      .get('a');
    const replies = (await pipeline.mget('a', 'none').exec())!.map(([error, reply]) => error ?? reply);
    assert.deepEqual(replies, ['OK', 'OK', '1', large, null, 2, '2', ['2', null]]);
    assert.deepEqual((await client.pipeline().get('a').get('none').exec())!.flat(), [null, '2', null, null]);
    const { text } = await http(node.rpcPort, 'GET', '/-/metrics');
    assert.match(text, /^dcache_read_hits_total 5$/m);
    assert.match(text, /^dcache_read_misses_total 3$/m);
    assert.match(text, /^dcache_request_duration_seconds_count{protocol="resp",verb="get"} 6$/m);
  } finally {
    client.disconnect();
    await node.kill();
  }
});

test('tokens can be used as passwords', async () => {
  const dir = temporaryDirectory('dcache-resp-');
  const file = join(dir, 'tokens');
  writeFileSync(file, 'write-me-0123456789abcdef\nread read-me-0123456789abcdef\n', { mode: 0o600 });
  const node = (await Node.create('n1', ['--resp', '--auth-token-file', file])).start('--bootstrap');
  const wire = await eventually('it listens', async () => {
    const opened = new RespWire(node.rpcPort);
    return (await opened.send('PING')).startsWith('-NOAUTH') && opened;
  });
  try {
    assert.equal(await wire.send('GET', 'a'), '-NOAUTH Authentication required.\r\n');
    assert.match(await wire.send('AUTH', 'wrong'), /^-WRONGPASS /);
    assert.equal(await wire.send('AUTH', 'read-me-0123456789abcdef'), '+OK\r\n');
    await eventually('the node serves', async () => (await wire.send('GET', 'a')) === '$-1\r\n');
    assert.match(await wire.send('SET', 'a', '1'), /^-NOPERM /);
    assert.match(await wire.send('EVAL', 'return 1', '0'), /^-NOPERM /);
    assert.match(await wire.send('PUBLISH', 'a', '1'), /^-NOPERM /);
    for (const call of ["'SET', 'a', '1'", "'PUBLISH', 'a', '1'"])
      assert.match(
        await wire.send('EVAL_RO', `return redis.call(${call})`, '0'),
        /^-ERR Write commands are not allowed/,
      );
    assert.match(await wire.send('HELLO', '3', 'AUTH', 'default', 'write-me-0123456789abcdef'), /^%/);
    await eventually('a leader', async () => (await wire.send('SET', 'a', '1')) === '+OK\r\n');
    assert.match(await wire.send('AUTH', 'wrong'), /^-WRONGPASS /);
    assert.equal(await wire.send('SET', 'a', '2'), '+OK\r\n', 'the client stays logged in');
    // The numbers that redis-py reads.
    const info = await wire.send('CLIENT', 'INFO');
    for (const field of ['qbuf', 'qbuf-free', 'argv-mem', 'multi-mem', 'obl', 'oll', 'omem', 'tot-mem', 'redir'])
      assert.match(info, new RegExp(` ${field}=-?\\d+ `));
    assert.match(info, new RegExp(` laddr=127\\.0\\.0\\.1:${node.rpcPort} `));
    assert.equal(await wire.send('EVAL', 'return redis.REDIS_VERSION_NUM', '0'), ':459776\r\n');
  } finally {
    wire.close();
    await node.kill();
  }
});

test('a node that has not joined a cluster yet answers LOADING, as INFO says, and then serves', async () => {
  const [first, node] = [await Node.create('n1', ['--resp']), await Node.create('n2', ['--resp'])];
  const wire = await (async () => {
    node.start('--join', first.serfAddress);
    await eventually('it listens', async () => (await http(node.rpcPort, 'GET', '/-/live')).status === 200);
    return new RespWire(node.rpcPort);
  })();
  try {
    for (const command of ['PING', 'GET k', 'SET k v', 'SET k v EX 5', 'EVAL return(1) 0', 'LPUSH l a'])
      assert.match(await wire.send(...command.split(' ')), /^-LOADING dcache is starting/, command);
    assert.match(await wire.send('INFO', 'persistence'), /\r\nloading:1\r\n/);
    assert.equal(await wire.send('CLIENT', 'SETNAME', 'a'), '+OK\r\n');
    first.start('--bootstrap');
    await eventually('it serves', async () => (await wire.send('PING')) === '+PONG\r\n');
    assert.equal(await wire.send('SET', 'k', 'v'), '+OK\r\n');
    assert.match(await wire.send('INFO', 'persistence'), /\r\nloading:0\r\n/);
    // Later, a node without a leader answers with the reason.
    await first.kill();
    assert.equal(await wire.send('PING'), '+PONG\r\n');
  } finally {
    wire.close();
    await Promise.all([first.kill(), node.kill()]);
  }
});

test('a copied or renamed value keeps its media type, also in transactions and scripts', async () => {
  const node = (await Node.create('n1', ['--resp'])).start('--bootstrap');
  const wire = await (async () => {
    await new Cluster([node]).formed(1);
    return new RespWire(node.rpcPort);
  })();
  try {
    for (const type of ['application/json', 'text/x-own; charset=latin1']) {
      const check = async (key: string): Promise<void> => {
        const { headers, text } = await node.get(key);
        assert.deepEqual([headers['content-type'], text], [type, 'v'], key);
      };
      await http(node.rpcPort, 'PUT', '/a', { headers: { 'content-type': type }, body: 'v' });
      assert.equal(await wire.send('RENAME', 'a', 'b'), '+OK\r\n');
      assert.equal(await wire.send('COPY', 'b', 'c', 'REPLACE'), ':1\r\n');
      for (const command of ['MULTI', 'RENAME c d', 'COPY d e REPLACE']) await wire.send(...command.split(' '));
      assert.equal(await wire.send('EXEC'), '*2\r\n+OK\r\n:1\r\n');
      const script =
        "redis.call('RENAME', 'e', 'f') redis.call('EXPIREAT', 'f', 9000000000) return redis.call('RENAME', 'f', 'g')";
      assert.equal(await wire.send('EVAL', script, '0'), '+OK\r\n');
      for (const key of ['b', 'd', 'g']) await check(key);
      assert.equal(await wire.send('EXPIRETIME', 'g'), ':9000000000\r\n');
    }
  } finally {
    wire.close();
    await node.kill();
  }
});
