/** Redis clients receive keyspace notifications with the same event names as from Redis. */
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { after, before, describe, test } from 'node:test';
import { eventually, freePort, spawnRedis, whyNoRedis } from '#testing';
import { Cluster, Node } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

const words = (line: string): string[] => line.split(' ').map((word) => (word === "''" ? '' : word));

describe('beside a real Redis', { skip: whyNoRedis() }, () => {
  let node: Node;
  let redis: ChildProcess;
  let ports: readonly number[];

  before(async () => {
    node = (await Node.create('n1', ['--resp'])).start('--bootstrap');
    const theirs = await freePort();
    redis = spawnRedis(theirs, ['--databases', '2']);
    ports = [node.rpcPort, theirs];
    for (const port of ports)
      await eventually('it answers', async () => {
        const wire = new RespWire(port);
        return (await wire.send('SET', 'ready', '1').finally(() => wire.close())) === '+OK\r\n';
      });
  });

  after(async () => {
    redis.kill();
    await Promise.all([node.kill(), once(redis, 'close')]);
  });

  test('settings are accepted, returned and refused with the same text', async () => {
    const wires = ports.map((port) => new RespWire(port));
    const flags = ['KEA', 'AKE', 'Kg$', 'Elshzxet', 'KEAn', 'KEAnm', 'Kn', 'Ex', 'g$lshzxetd', "''"];
    const lines = [
      ...flags.flatMap((one) => [`notify-keyspace-events ${one}`, undefined]),
      ...['notify-keyspace-events q', 'foo 1', 'save', 'maxmemory x', 'databases 3', 'maxmemory 1mb maxmemory 2mb'],
      ...['maxmemory 1mb foo 2', 'maxmemory 100mb Notify-Keyspace-Events KE$', undefined, 'appendonly no', 'timeout 0'],
    ];
    for (const line of lines) {
      const args = line === undefined ? ['GET', 'notify-keyspace-events'] : ['SET', ...words(line)];
      const [mine, right] = await Promise.all(wires.map((wire) => wire.send('CONFIG', ...args)));
      assert.equal(mine, right, args.join(' '));
    }
    const limits = await Promise.all(wires.map((wire) => wire.send('CONFIG', 'GET', 'maxmemory')));
    assert.equal(limits[0], limits[1]);
    for (const wire of wires) wire.close();
  });

  test('the same commands cause the same notifications', async () => {
    const commands = [
      ...[
        'SET a 1',
        'SET a 1 EX 100',
        'INCR a',
        'DECRBY a 3',
        'APPEND a x',
        'SETRANGE a 1 yy',
        'SETRANGE a 0',
        'DEL a none',
      ],
      ...['MSET a 1 b 2', 'GETSET a 2', 'SET a 3 KEEPTTL', 'EXPIRE a 100', 'PERSIST a', 'PERSIST a', 'EXPIRE none 1'],
      ...[
        'HSET h a 1 b x',
        'HSET h a 1',
        'HINCRBY h a 2',
        'HINCRBYFLOAT h a 0.5',
        'HDEL h none',
        'HDEL h a b',
        'HSETNX h a 1',
      ],
      ...['SADD s a b', 'SADD s a', 'SMOVE s t a', 'SREM t a', 'SPOP s', 'SADD s a b', 'SADD t b', 'SINTERSTORE u s t'],
      ...[
        'SUNIONSTORE u s t',
        'SDIFFSTORE u t s',
        'RENAME s w',
        'COPY w s',
        'EXPIRE w 100',
        'DEL w s t h',
        'SMOVE none t a',
      ],
      ...[
        'ZADD z 1 a 2 b',
        'ZADD z 1 a',
        'ZADD z 3 a',
        'ZINCRBY z 1 a',
        'ZADD z INCR 1 a',
        'ZREM z a',
        'ZPOPMIN z',
        'ZADD z 1 a 2 b',
      ],
      ...[
        'ZRANGESTORE y z 0 0',
        'ZUNIONSTORE y 1 z',
        'ZINTERSTORE y 1 z',
        'ZDIFFSTORE y 2 z y',
        'ZPOPMAX z',
        'ZMPOP 1 z MIN',
      ],
      ...['ZADD z 1 a 2 b 3 c', 'ZREMRANGEBYRANK z 0 0', 'ZREMRANGEBYSCORE z 2 2', 'ZREMRANGEBYLEX z - +', 'ZREM z a'],
      ...[
        'RPUSH l a b c',
        'LPUSH l x',
        'LPUSHX none x',
        'LPOP l',
        'RPOP l',
        'LINSERT l BEFORE a y',
        'LSET l 0 z',
        'LREM l 1 z',
      ],
      ...[
        'LMOVE l m LEFT RIGHT',
        'RPOPLPUSH l m',
        'RPOPLPUSH m m',

        'LTRIM m 0 0',
        'LTRIM m 5 6',
        'RPUSH l 2 1',
        'SORT l STORE m',
      ],
      ...['LMPOP 1 l RIGHT COUNT 5', 'SORT none STORE m', 'DEL m'],
      ...['SET a 1 EX 100', 'RENAME a b', 'RENAMENX b a', 'COPY a b', 'MOVE b 1', 'COPY a b DB 1 REPLACE', 'DEL a'],
      ...[
        'INCRBYFLOAT a 1.5',
        'SETBIT a 9 1',
        'BITFIELD a SET u8 0 7',
        'BITOP NOT b a',
        'GETEX a EX 9',
        'GETEX a PERSIST',
      ],
      ...['BITFIELD f SET u8 0 1 INCRBY u4 100 2 SET i64 #9 -1', 'BITFIELD f SET u8 0 1 GET u8 8', 'DEL f'],
      ...['SET text 1', 'RPUSH list a', 'XADD stream 1-1 a 1', 'SET r 1 EX 100'],
      // Each replaces another type. EXPIRE NX has an event only if the old TTL is gone.
      ...['text', 'list', 'stream', 'text'].flatMap((key) => [
        `EVAL redis.call('RESTORE','r',0,redis.call('DUMP',KEYS[1]),'REPLACE') 1 ${key}`,
        'EXPIRE r 100 NX',
      ]),
      ...['PFADD p a', 'PFADD p a', 'PFMERGE q p'],
      ...['MULTI', 'INCR x', 'APPEND w 1', 'INCRBYFLOAT y 1', 'RENAME y z', 'SETBIT y 1 1', 'EXEC'],
      ...[
        'MULTI',
        'GET v',
        'SET v 1',
        'SET v 2 EX 9',
        'INCRBYFLOAT v 1',
        'DEL v',
        'RPUSH v a',
        'LPOP v',
        'SET v 3',
        'EXEC',
      ],
      "EVAL redis.call('SET',KEYS[1],1)redis.call('APPEND',KEYS[1],2)redis.call('SET',KEYS[1],3) 1 v",
      // Sent together.
      'INCRBYFLOAT v 1; INCRBYFLOAT v 1; INCRBYFLOAT v 0.5',
      'PFADD hll a; PFADD hll b; PFADD hll a; PFADD hll c; DEL hll',
      ...['SET a 1 EXAT 1', 'GET a', 'SET a 1 GET PXAT 1', 'GET a', 'SET a 1'],
      ...['EXPIRE a -1', 'SETEX a 10 x', 'SETNX a 1', 'GETDEL a', 'SET c 1 PX 5'],
    ];
    const heard = await Promise.all(
      ports.map(async (port) => {
        const [listener, speaker] = [new RespWire(port), new RespWire(port)];
        await speaker.send('CONFIG', 'SET', 'notify-keyspace-events', 'KEA');
        await listener.send('PSUBSCRIBE', '__key*');
        for (const line of commands) await Promise.all(line.split('; ').map((one) => speaker.send(...words(one))));
        const messages: string[] = [];
        while (!/__keyevent@0__:expired\r\n\$1\r\nc\r\n$/.test(messages.at(-1) ?? ''))
          messages.push(await listener.next());
        await speaker.send('CONFIG', 'SET', 'notify-keyspace-events', '');
        for (const wire of [listener, speaker]) wire.close();
        return messages;
      }),
    );
    assert.deepEqual(heard[0], heard[1]);
  });
});

test('a node sends notifications for changes on any node, as soon as it knows the setting', async () => {
  const cluster = await Cluster.start(3, ['--resp']);
  const [first, second] = cluster.nodes.map((node) => new RespWire(node.rpcPort)) as [RespWire, RespWire];
  const wires = [first, second];
  try {
    await first.send('SUBSCRIBE', '__keyevent@0__:set');
    await second.send('CONFIG', 'SET', 'notify-keyspace-events', 'E$');
    const asked = new RespWire(cluster.nodes[0]!.rpcPort);
    wires.push(asked);
    await eventually('the first knows, too', async () =>
      (await asked.send('CONFIG', 'GET', 'notify-keyspace-events')).includes('$E'),
    );
    await second.send('SET', 'k', '1');
    assert.match(await first.next(), /^\*3\r\n\$7\r\nmessage\r\n\$18\r\n__keyevent@0__:set\r\n\$1\r\nk\r\n$/);
  } finally {
    for (const wire of wires) wire.close();
    await cluster.destroy();
  }
});
