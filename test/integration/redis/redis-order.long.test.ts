/** The commands of a connection run in their order, and scripts and waiting clients of all nodes are served as by one Redis. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { after, before, beforeEach, describe, test } from 'node:test';
import { eventually } from '#testing';
import { Cluster, type Node, ofCluster } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

const digestOf = (script: string): string => createHash('sha1').update(script).digest('hex');

describe('on three nodes', ofCluster, () => {
  let cluster: Cluster;
  let leader: Node;
  let followers: [Node, Node];
  const wires: RespWire[] = [];
  const connect = (node: Node): RespWire => wires[wires.push(new RespWire(node.rpcPort)) - 1]!;

  /** Sends a command that waits, and returns when the leader has it. A script on the same node follows it there. */
  async function wait(
    node: Node,
    ...args: string[]
  ): Promise<{ readonly reply: Promise<string>; readonly wire: RespWire }> {
    const [wire, other] = [connect(node), connect(node)];
    const id = (await wire.send('CLIENT', 'ID')).slice(1, -2);
    const reply = wire.send(...args);
    await eventually('it waits', async () => / flags=b /.test(await other.send('CLIENT', 'LIST', 'ID', id)));
    for (let round = 0; round < 2; round++) await other.send('EVAL', 'return 1', '0');
    return { reply, wire };
  }

  before(async () => {
    cluster = await Cluster.start(3, ['--resp']);
  });

  beforeEach(async () => {
    leader = await cluster.leader();
    followers = cluster.nodes.filter((node) => node !== leader) as [Node, Node];
  });

  after(() => {
    for (const wire of wires) wire.close();
    return cluster.destroy();
  });

  test('another client sees the writes of a pipeline in their order, and its reads see their places', async () => {
    const reader = connect(followers[1]);
    for (const writer of [connect(leader), connect(followers[0])])
      for (let round = 0; round < 20; round++) {
        const keys = Array.from({ length: 8 }, (_, at) => `order ${wires.indexOf(writer)} ${round}:${at}`);
        const key = (at: number): string => keys[at]!;
        // PING ends a run. EXISTS must find the key before it, and not the one behind it.
        const sent = writer.pipeline([
          ...[['INCR', key(0)], ['EXISTS', key(0), key(1)], ['INCR', key(1)], ['PING']],
          ...[
            ['EVAL', "return redis.call('INCR', KEYS[1])", '1', key(2)],
            ['EXISTS', key(2), key(3)],
          ],
          ...[['INCR', key(3)], ['PING'], ['MULTI'], ['INCR', key(4)], ['EXEC'], ['INCR', key(5)], ['PING']],
          ...[['INCRBYFLOAT', key(6), '1'], ['PING'], ['INCR', key(7)]],
        ]);
        for (let values = ''; !values.endsWith('$1\r\n1\r\n');) {
          values = await reader.send('MGET', ...keys);
          assert.match(values, /^\*8\r\n(\$1\r\n1\r\n)*(\$-1\r\n)*$/);
        }
        assert.equal(
          (await sent).join('').replaceAll('\r\n', ' '),
          ':1 :1 :1 +PONG :1 :1 :1 +PONG +OK +QUEUED *1 :1 :1 +PONG $1 1 +PONG :1 ',
        );
      }
  });

  test('a message arrives after the writes that its publisher has sent before it', async () => {
    const [subscriber, writer] = [connect(followers[1]), connect(followers[0])];
    await connect(followers[1]).send('CONFIG', 'SET', 'notify-keyspace-events', 'K$');
    await subscriber.pipeline([
      ['SUBSCRIBE', '__keyspace@0__:told'],
      ['SUBSCRIBE', 'news'],
    ]);
    for (let round = 0; round < 30; round++) {
      await writer.pipeline([
        ['SET', 'told', '1'],
        ['PUBLISH', 'news', 'written'],
      ]);
      assert.match((await subscriber.next()) + (await subscriber.next()), /\r\nset\r\n.*\r\nwritten\r\n$/s);
    }
    await writer.send('CONFIG', 'SET', 'notify-keyspace-events', '');
  });

  for (const { situation, writes, events } of [
    {
      situation: 'that follows a change of the settings',
      writes: (round: number) => [`CONFIG SET latency-monitor-threshold ${1_000 + round}`, 'SET observed 1'],
      events: ['set'],
    },
    {
      situation: 'that has several',
      writes: () => ['RPUSH observed 1', 'LPOP observed'],
      events: ['rpush', 'lpop', 'del'],
    },
  ])
    test(`a message arrives after all notifications of an earlier write ${situation}`, async (t) => {
      const [subscriber, writer] = [connect(followers[1]), connect(followers[0])];
      await writer.send('DEL', 'observed');
      await subscriber.send('CONFIG', 'SET', 'notify-keyspace-events', 'KA');
      t.after(() => writer.send('CONFIG', 'SET', 'notify-keyspace-events', ''));
      for (const channel of ['__keyspace@0__:observed', 'news']) await subscriber.send('SUBSCRIBE', channel);
      const expected = [...events, 'written', ...events, 'written'];
      for (let round = 0; round < 20; round += 2) {
        const commands = [round, round + 1].flatMap((one) => [...writes(one), 'PUBLISH news written']);
        // The node then receives the messages together with the writes, before it has applied those.
        followers[1].signal('SIGSTOP');
        await writer.pipeline(commands.map((command) => command.split(' ')));
        followers[1].signal('SIGCONT');
        const received: string[] = [];
        while (received.length < expected.length) received.push((await subscriber.next()).split('\r\n').at(-2)!);
        assert.deepEqual(received, expected);
      }
    });

  for (const mode of [[], ['BCAST']])
    test(`a message arrives between the invalidations of its publisher's writes, with ${['TRACKING', ...mode].join(' ')}`, async (t) => {
      const [subscriber, writer] = [connect(followers[1]), connect(followers[0])];
      t.after(() => subscriber.close());
      await subscriber.pipeline([
        ['HELLO', '3'],
        ['CLIENT', 'TRACKING', 'ON', ...mode],
        ['SUBSCRIBE', 'news'],
      ]);
      for (let round = 0; round < 10; round++) {
        await subscriber.send('MGET', 'earlier', 'next');
        followers[1].signal('SIGSTOP');
        for (const command of ['SET earlier 1', 'PUBLISH news written', 'SET next 1', 'PUBLISH news end'])
          await writer.send(...command.split(' '));
        followers[1].signal('SIGCONT');
        for (const expected of ['earlier', 'written', 'next', 'end'])
          assert.equal((await subscriber.next()).split('\r\n').at(-2), expected);
      }
    });

  test('a client of a follower has the invalidation for its own write before its next reply', async () => {
    const wire = connect(followers[0]);
    await wire.pipeline([
      ['HELLO', '3'],
      ['CLIENT', 'TRACKING', 'ON'],
    ]);
    for (let round = 0; round < 20; round++) {
      await wire.send('GET', 'tracked');
      const replies = [await wire.send('SET', 'tracked', '1'), await wire.send('PING'), await wire.next()];
      assert.deepEqual(
        replies.map((reply) => reply.slice(0, 2)),
        ['+O', '>2', '+P'],
      );
    }
    await wire.send('QUIT');
  });

  test('of scripts that write only if KEYS, SCAN, DBSIZE or RANDOMKEY find nothing, one wins', async () => {
    const all = cluster.nodes.map(connect);
    for (const wire of all) await wire.send('SELECT', '5');
    const frees = ["#redis.call('KEYS', '*') == 0", "#redis.call('SCAN', 0)[2] == 0"];
    for (const isFree of [...frees, "redis.call('DBSIZE') == 0", "not redis.call('RANDOMKEY')"])
      for (let round = 0; round < 5; round++) {
        await all[0]!.send('FLUSHDB');
        const script = `if ${isFree} then redis.call('SET', KEYS[1], 1) return 1 end return 0`;
        const won = await Promise.all(all.map((wire, at) => wire.send('EVAL', script, '1', `lock ${at}`)));
        assert.deepEqual(won.sort(), [':0\r\n', ':0\r\n', ':1\r\n'], isFree);
      }
  });

  test('every node knows a script when SCRIPT LOAD has answered, and so does the rest of its transaction', async () => {
    const [loader, other] = followers.map(connect) as [RespWire, RespWire];
    for (let round = 0; round < 100; round++) {
      await loader.send('SCRIPT', 'LOAD', `return ${round}`);
      assert.equal(await other.send('EVALSHA_RO', digestOf(`return ${round}`), '0'), `:${round}\r\n`);
    }
    const queue = [['MULTI'], ['SCRIPT', 'LOAD', 'return -1'], ['EVALSHA', digestOf('return -1'), '0'], ['EXEC']];
    assert.match((await loader.pipeline(queue)).at(-1)!, /\r\n:-1\r\n$/);
  });

  test('a script of a follower gets a reply of many megabytes, and is applied once', async () => {
    const script = "return {redis.call('INCR', KEYS[1]), string.rep('x', 5000000)}";
    const [reply, count] = await connect(followers[0]).pipeline([
      ['EVAL', script, '1', 'large reply'],
      ['GET', 'large reply'],
    ]);
    assert.ok(reply === `*2\r\n:1\r\n$5000000\r\n${'x'.repeat(5_000_000)}\r\n`, reply!.slice(0, 100));
    assert.equal(count, '$1\r\n1\r\n');
  });

  test('waiting clients of all nodes get items in the order of their arrival', async () => {
    const nodes = [followers[0], leader, followers[1], leader, followers[0]];
    const waiting = [];
    for (const node of nodes) waiting.push((await wait(node, 'BLPOP', 'fair', '0')).reply);
    const writer = connect(leader);
    for (const [at, reply] of waiting.entries()) {
      await writer.send('RPUSH', 'fair', String(at));
      assert.equal(await reply, `*2\r\n$4\r\nfair\r\n$1\r\n${at}\r\n`);
    }
  });

  test('a waiting client gets an item although the next command deletes the key', async () => {
    const writer = connect(followers[1]);
    await writer.send('XGROUP', 'CREATE', 'brief group', 'g', '$', 'MKSTREAM');
    for (const [waits, adds] of [
      ['BLPOP|brief list|0', 'RPUSH|brief list|item'],
      ['BZPOPMIN|brief set|0', 'ZADD|brief set|1|item'],
      ['XREAD|BLOCK|0|STREAMS|brief stream|$', 'XADD|brief stream|*|field|item'],
      ['XREADGROUP|GROUP|g|c|BLOCK|0|STREAMS|brief group|>', 'XADD|brief group|*|field|item'],
    ] as const) {
      const { reply } = await wait(followers[0], ...waits.split('|'));
      await writer.pipeline([adds.split('|'), ['DEL', adds.split('|')[1]!]]);
      assert.match(await reply, /\r\nitem\r\n/);
    }
    for (const expires of ['EXPIRE', 'PEXPIREAT']) {
      const { reply } = await wait(followers[0], 'BLPOP', 'brief list', '0');
      await writer.pipeline([
        ['RPUSH', 'brief list', 'item'],
        [expires, 'brief list', '0'],
      ]);
      assert.match(await reply, /\r\nitem\r\n/);
    }
  });

  test('a read in the pipeline that adds an item does not find it if a client waits for it', async () => {
    for (const [waits, adds, counts] of [
      ['BLPOP|taken list|0', 'RPUSH|taken list|item', 'LLEN|taken list'],
      ['BZPOPMIN|taken set|0', 'ZADD|taken set|1|item', 'ZCARD|taken set'],
    ] as const) {
      const { reply } = await wait(followers[0], ...waits.split('|'));
      assert.deepEqual(await connect(followers[1]).pipeline([adds.split('|'), counts.split('|')]), [
        ':1\r\n',
        ':0\r\n',
      ]);
      assert.match(await reply, /\r\nitem\r\n/);
    }
  });

  test('commands behind a waiting one do not run after their client has gone', async () => {
    const [other, writer] = [connect(followers[0]), connect(leader)];
    const { wire } = await wait(followers[0], 'BLPOP', 'never', '0');
    void wire.send('SET', 'behind', '1');
    wire.close();
    await eventually('it has gone', async () => !/ flags=b /.test(await other.send('CLIENT', 'LIST')));
    await other.send('EVAL', 'return 1', '0');
    await writer.send('RPUSH', 'never', 'item');
    await eventually('the item stays', async () => (await other.send('LLEN', 'never')) === ':1\r\n');
    assert.equal(await other.send('EXISTS', 'behind'), ':0\r\n');
  });

  test('a malformed command gets its error, and those around it run', async () => {
    const replies = await connect(followers[0]).pipeline([
      ['INCR', 'around'],
      ['APPEND', 'k'],
      ['XREAD', 'STREAMS', 'a', 'b', 'c'],
      ['INCR', 'around'],
    ]);
    assert.deepEqual(
      replies.map((reply) => reply.slice(0, 4)),
      [':1\r\n', '-ERR', '-ERR', ':2\r\n'],
    );
  });

  test('when the leader is killed, a client continues to wait, and a script that has published does not run again', async () => {
    const { reply } = await wait(followers[0], 'BLPOP', 'later', '0');
    const [writer, publisher, subscriber] = [connect(followers[1]), connect(followers[0]), connect(followers[0])];
    await subscriber.send('SUBSCRIBE', 'once');
    // This node gets the messages only after the leader has died.
    followers[1].signal('SIGSTOP');
    const published = publisher.pipeline([
      ['EVAL', "return redis.call('PUBLISH', 'once', 'first')", '0'],
      ['PUBLISH', 'once', 'second'],
    ]);
    assert.match(await subscriber.next(), /\r\nfirst\r\n$/);
    await leader.kill();
    followers[1].signal('SIGCONT');
    await published;
    assert.match(await subscriber.next(), /\r\nsecond\r\n$/);
    assert.equal(await writer.send('RPUSH', 'later', 'item'), ':1\r\n');
    assert.match(await reply, /\r\nitem\r\n$/);
  });
});
