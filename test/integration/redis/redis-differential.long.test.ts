/** Sends the same commands to dcache and to Redis. The replies must be equal, byte for byte. */

import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { after, before, describe, test } from 'node:test';
import { Redis } from 'ioredis';
import { SeededRandom } from '#base';
import { eventually, freePort, seedCount, spawnRedis } from '#testing';
import { newRedis } from '../../fuzz/newer.ts';
import { engine, Node, ofCluster } from '../support/harness.ts';
import { places } from '../support/redis-places.ts';
import { RespWire } from '../support/resp-wire.ts';
import { collections } from './redis-collections.ts';
import { databases, questions, scripts, subscribers, trackers, transactions } from './redis-commands.ts';
import { functions } from './redis-function-calls.ts';
import { luaIntegers } from './redis-lua-integers.ts';
import { luaValues } from './redis-lua-values.ts';
import { asOfRedis74, flagsThatDiffer, isOpenBesideRedis8, newerCommands } from './redis-newer.ts';
import { comparable, typeCases } from './redis-types.ts';

/** An engine answers as the Redis in the `PATH`. */
const program = engine ? 'redis-server' : newRedis();
const skip = !program && 'there is no Redis 8; NEW_REDIS_SERVER can name it';

describe('beside a real Redis', { skip }, () => {
  let node: Node;
  let redis: ChildProcess;
  let ports: { ours: number; theirs: number };

  before(async () => {
    node = (await Node.create('n1', ['--resp'])).start('--bootstrap');
    const theirs = await freePort();
    redis = spawnRedis(theirs, [], program!);
    ports = { ours: node.rpcPort, theirs };
    for (const port of Object.values(ports))
      await eventually('it answers', async () => {
        const wire = new RespWire(port);
        const reply = await wire.send('SET', 'ready', '1').finally(() => wire.close());
        return reply === '+OK\r\n';
      });
  });

  after(async () => {
    redis.kill();
    await Promise.all([node.kill(), once(redis, 'close')]);
  });

  const keys = ['a', 'b', 'c', 'missing', ''];
  const values = [
    '1',
    '10',
    '-5',
    '3.5',
    'text',
    '',
    '9223372036854775807',
    '-9223372036854775808',
    '01',
    ' 1',
    'é',
    '\0\r\n',
  ];
  const numbers = [
    '0',
    '1',
    '-1',
    '5',
    '100',
    '-100',
    'x',
    '',
    '9223372036854775807',
    '9223372036854775808',
    '1.5',
    '2',
    '3',
  ];

  const floats = [
    '0.1',
    '-0.1',
    '0.024390243902439025',
    '-0.024390243902439025',
    '1e-17',
    '3e5',
    '0x10',
    '.5',
    'nan',
    '1e',
  ];
  const setOptions = ['NX', 'XX', 'GET', 'KEEPTTL', 'EX 100', 'PX 100000', 'EX n', 'EXAT 99999999999'];
  const expireOptions = ['NX', 'XX', 'GT', 'LT'];

  /**
   * Templates of commands. `k` stands for a key, `v` for a value, `n` for an integer, `f` for a floating-point number,
   * `s` for an option of SET, `e` for an option of EXPIRE.
   */
  const forms = [
    ...[
      'GET k',
      'SET k v',
      'SET k v NX',
      'SET k v XX',
      'SET k v GET',
      'SET k v XX GET',
      'SET k v KEEPTTL',
      'SET k v EX n',
    ],
    ...[
      'SET k v PX 100000',
      'SET k v EX 100 NX',
      'SET k v NX XX',
      'SET k v s s',
      'SET k v s s s',
      'SET k v NX GET',
      'SET k v EX',
      'SET k v EX 10 PX 10',
      'SET k v FOO',
      'SET k',
    ],
    ...['SET k v EXAT 99999999999', 'SETNX k v', 'SETEX k n v', 'PSETEX k 100000 v', 'GETSET k v', 'GETDEL k'],
    ...[
      'GETEX k',
      'GETEX k PERSIST',
      'GETEX k EX 100',
      'GETEX k EX',
      'MGET k k k',
      'MSET k v k v',
      'MSET k v k',
      'MSETNX k v k v',
    ],
    ...[
      'APPEND k v',
      'STRLEN k',
      'GETRANGE k n n',
      'SUBSTR k n n',
      'SETRANGE k 3 v',
      'SETRANGE k -1 v',
      'SETRANGE k n v',
    ],
    ...[
      'INCR k',
      'DECR k',
      'INCRBY k n',
      'DECRBY k n',
      'INCRBYFLOAT sum 1.5',
      'INCRBYFLOAT sum -0.25',
      'INCRBYFLOAT sum 1e2',
      'INCRBYFLOAT sum f',
      'INCRBYFLOAT k f',
      'INCRBYFLOAT sum x',
      'DEL k',
      'DEL k k',
      'UNLINK k k',
    ],
    ...['EXISTS k k k', 'TOUCH k k', 'TYPE k', 'DBSIZE', 'RENAME k k', 'RENAMENX k k', 'COPY k k', 'COPY k k REPLACE'],
    ...[
      'EXPIRE k 100',
      'EXPIRE k 100 NX',
      'EXPIRE k 200 XX',
      'EXPIRE k 50 GT',
      'EXPIRE k 300 LT',
      'EXPIRE k 1 NX XX',
      'EXPIRE k n',
      'EXPIRE k 100 e e',
      'EXPIRE k 300 e e e',
    ],
    ...[
      'EXPIRE k 100 FOO',
      'EXPIRE k 100 GT LT',
      'PEXPIRE k 100000',
      'EXPIREAT k 99999999999',
      'PEXPIREAT k 99999999999000',
    ],
    ...[
      'TTL k',
      'PERSIST k',
      'EXPIRETIME missing',
      'PERSIST missing',
      'LCS k k',
      'LCS k k LEN',
      'LCS k k IDX',
      'LCS k k LEN IDX',
    ],
    ...['LCS k k IDX MINMATCHLEN 2 WITHMATCHLEN', 'PING', 'PING v', 'ECHO v', 'SELECT n', 'FLUSHDB'],
    ...[
      'SETBIT k n n',
      'SETBIT k 100 1',
      'GETBIT k n',
      'BITCOUNT k',
      'BITCOUNT k n n',
      'BITCOUNT k n n BIT',
      'BITPOS k 1 n n',
    ],
    ...[
      'BITPOS k 0',
      'BITPOS k 0 n',
      'BITOP AND k k k',
      'BITOP NOT k k',
      'BITOP XOR k k k k',
      'BITFIELD k GET u8 n SET i5 #1 n',
    ],
    ...['BITFIELD k OVERFLOW SAT INCRBY i8 0 n OVERFLOW FAIL INCRBY u4 100 n', 'BITFIELD_RO k GET i64 n'],
    ...[
      'SELECT 0',
      'SELECT 1',
      'SELECT 2',
      'MOVE k 1',
      'MOVE k n',
      'COPY k k DB 1',
      'COPY k k DB 2 REPLACE',
      'COPY k k DB n',
    ],
    ...[
      'FLUSHALL ASYNC',
      'FLUSHALL FOO',
      'GET',
      'GET k k',
      'NOSUCH k v',
      'WATCH k',
      'UNWATCH',
      'MULTI',
      'EXEC',
      'DISCARD',
      'EXEC',
    ],
    ...['NOSUCH k', 'KEYS nothing*', 'RANDOMKEY k', 'CLIENT GETNAME', 'CLIENT SETNAME n', 'WAIT 0 0'],
  ];

  for (let seed = 1; seed <= seedCount(40, 4); seed++)
    test(`random commands get the same replies (seed ${seed})`, async () => {
      const random = new SeededRandom(seed);
      const pick = (list: readonly string[]): string => list[random.below(list.length)]!;
      const [ours, theirs] = [new RespWire(ports.ours), new RespWire(ports.theirs)];
      const said: string[] = [];
      try {
        await Promise.all([ours.send('FLUSHALL'), theirs.send('FLUSHALL')]);
        const lists: Readonly<Record<string, readonly string[]>> = { k: keys, v: values, n: numbers, f: floats };
        for (let step = 0; step < 300; step++) {
          const args = pick(forms)
            .replace(/\b[se]\b/g, (kind) => pick(kind === 's' ? setOptions : expireOptions))
            .split(' ')
            .map((word, at) => (at > 0 && Object.hasOwn(lists, word) ? pick(lists[word]!) : word));
          // If a watched key was missing, and was created and deleted since, Redis regards it as changed and dcache
          // does not. So the key is created first.
          if (args[0] === 'WATCH') await Promise.all([ours, theirs].map((wire) => wire.send('SETNX', args[1]!, 'x')));
          const [mine, right] = await Promise.all([ours.send(...args), theirs.send(...args)]);
          said.push(`${JSON.stringify(args)} -> ${JSON.stringify(right)}`);
          if (/TTL|EXPIRETIME/.test(args[0]!) && isAlmost(mine, right)) continue;
          assert.equal(mine, right, [...said.slice(-40), `not ${JSON.stringify(mine)}`].join('\n'));
        }
      } finally {
        ours.close();
        theirs.close();
      }
    });

  for (const { name, next } of typeCases)
    for (let seed = 1; seed <= seedCount(6, 2); seed++)
      test(`random commands for ${name} get the same replies (seed ${seed})`, async () => {
        const random = new SeededRandom(seed);
        const pick = (list: readonly string[]): string => list[random.below(list.length)]!;
        const [ours, theirs] = [new RespWire(ports.ours), new RespWire(ports.theirs)];
        const said: string[] = [];
        try {
          const version = seed % 2 === 0 ? '3' : '2';
          for (const wire of [ours, theirs]) {
            await wire.send('FLUSHALL');
            await wire.send('HELLO', version);
          }
          for (let step = 0; step < 400; step++) {
            const args = next(pick);
            if (args[0] === 'WATCH') await Promise.all([ours, theirs].map((wire) => wire.send('SETNX', args[1]!, 'x')));
            const reference = await theirs.send(...args);
            // Redis 8 no longer sorts numbers that begin with a space.
            if (!engine && reference.includes("can't be converted into double")) continue;
            const replies = [await ours.send(...args), reference];
            const [mine, right] = replies.map((reply) => comparable(args, asOfRedis74(args, reply)));
            said.push(`${JSON.stringify(args)} -> ${JSON.stringify(right)}`);
            assert.equal(mine, right, [...said.slice(-40), `not ${JSON.stringify(mine)}`].join('\n'));
          }
        } finally {
          ours.close();
          theirs.close();
        }
      });

  test('commands and subcommands have the arguments, flags, categories and keys of Redis', ofCluster, async () => {
    const clients = [new Redis(ports.ours), new Redis(ports.theirs)];
    type Row = readonly [name: string, ...described: unknown[], tips: unknown, specs: unknown[][], subcommands: Row[]];
    try {
      const names = ((await clients[0]!.call('COMMAND', 'LIST')) as string[]).filter((name) => !name.includes('|'));
      const [ours, theirs] = (await Promise.all(clients.map((client) => client.call('COMMAND', 'INFO', ...names)))) as [
        Row[],
        (Row | null)[],
      ];
      // Redis adds tips, and notes about keys.
      const about = ([name, ...rest]: Row): unknown => [
        name,
        rest[0],
        (rest[1] as string[]).filter((flag) => !flagsThatDiffer.test(`${name} ${flag}`)),
        ...rest.slice(2, -3),
        (rest.at(-2) as unknown[][]).map((spec) => (spec[0] === 'notes' ? spec.slice(2) : spec)),
      ];
      for (const [at, mine] of ours.entries()) {
        const right = theirs[at];
        // SENTINEL belongs to another program of Redis, and DELIFEQ to Valkey. Here, the names of channels have no slots.
        if (!right || /^s((un)?subscribe|publish)$/.test(mine[0])) {
          assert.ok(right || /^(sentinel|delifeq)$/.test(mine[0]));
          continue;
        }
        assert.deepEqual(about(mine), about(right));
        for (const one of mine.at(-1) as Row[]) {
          const same: Row | undefined = (right.at(-1) as Row[]).find(([name]) => name === one[0]);
          assert.deepEqual(about(one), same && about(same));
        }
      }
    } finally {
      for (const client of clients) client.disconnect();
    }
  });

  test('a HyperLogLog can be copied to the other server', async () => {
    const wires = [new RespWire(ports.ours), new RespWire(ports.theirs)];
    try {
      for (const count of [5, 5_000])
        for (const [from, to] of [wires, wires.toReversed()]) {
          await from!.send('DEL', 'p');
          await from!.send('PFADD', 'p', ...Array.from({ length: count }, (_, at) => `element ${at}`));
          const reply = Buffer.from(await from!.send('GET', 'p'), 'latin1');
          await to!.send('SET', 'p', reply.subarray(reply.indexOf('\n') + 1, -2));
          // An element that exists changes nothing.
          for (const command of [
            ['PFCOUNT', 'p'],
            ['PFADD', 'p', 'element 1'],
            ['PFADD', 'p', 'new'],
            ['PFCOUNT', 'p'],
          ])
            assert.equal(await to!.send(...command), await from!.send(...command), command.join(' '));
        }
    } finally {
      for (const wire of wires) wire.close();
    }
  });

  const lists = {
    collections,
    places,
    databases,
    functions,
    'scripts that convert values': luaValues,
    'scripts with large integers': luaIntegers,
    questions,
    scripts,
    subscribers,
    transactions,
    ...(engine === undefined ? { trackers, 'commands that have changed since 7.0': newerCommands } : {}),
  };
  for (const [who, list] of Object.entries(lists))
    test(`${who} get the same replies`, async () => {
      const [ours, theirs] = [new RespWire(ports.ours), new RespWire(ports.theirs)];
      try {
        await Promise.all([ours.send('FLUSHALL'), theirs.send('FLUSHALL')]);
        for (const args of list) {
          // The node answers this itself, and an engine of 7.0 demands an argument after the name.
          if (engine && /^COMMAND GETKEYS\w* \S+$/.test(args.join(' '))) continue;
          const replies = await Promise.all([ours.send(...args), theirs.send(...args)]);
          const [mine, right] = replies.map((reply) => asOfRedis74(args, reply));
          if (!isOpenBesideRedis8(args)) assert.equal(mine, right, JSON.stringify(args));
        }
      } finally {
        ours.close();
        theirs.close();
      }
    });
});

/** Whether two times in seconds differ only because one server was slower. */
function isAlmost(one: string, other: string): boolean {
  const [first, second] = [one, other].map((reply) => Number(reply.slice(1)));
  return first! > 0 && second! > 0 && Math.abs(first! - second!) < 30;
}
