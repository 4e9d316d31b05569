/** Values go from Redis to this server and back with DUMP and RESTORE. */
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { after, before, describe, test } from 'node:test';
import { Redis } from 'ioredis';
import { startRedis, type TestRedis } from '#server/testing';
import { eventually, freePort, spawnRedis, whyNoRedis } from '#testing';

const long = 'long '.repeat(5_000);
const numbers = [
  0, 1, -1, 12, 13, 127, 128, -4_096, 4_095, -4_097, 32_767, -32_769, 8_388_607, -8_388_609, 2_147_483_648,
];
const integers = [...numbers, '9223372036854775807', '-9223372036854775808', '007', '1.5', '+1', ''].map(String);
const texts = [...integers, 'x'.repeat(63), 'x'.repeat(64), 'y'.repeat(5_000), long, 'zwölf\0\r\n'];
const many = Array.from({ length: 3_000 }, (_, at) => `member ${at % 7} ${at}`);

/** Each command creates a value, and the last one reads it. */
const samples: Readonly<
  Record<string, { readonly write: readonly (readonly string[])[]; readonly read: readonly string[] }>
> = {
  ...Object.fromEntries(texts.map((text, at) => [`string ${at}`, { write: [['SET', 'k', text]], read: ['GET', 'k'] }])),
  'a short list': { write: [['RPUSH', 'k', ...texts]], read: ['LRANGE', 'k', '0', '-1'] },
  'a long list': { write: [['RPUSH', 'k', ...many]], read: ['LRANGE', 'k', '0', '-1'] },
  'a set of integers': { write: [['SADD', 'k', ...numbers.map(String)]], read: ['SMEMBERS', 'k'] },
  'a set of small integers': { write: [['SADD', 'k', '1', '2', '-3']], read: ['SMEMBERS', 'k'] },
  'a set': { write: [['SADD', 'k', ...texts]], read: ['SMEMBERS', 'k'] },
  'a small hash': { write: [['HSET', 'k', 'a', '1', 'b', '-300', 'c', 'text']], read: ['HGETALL', 'k'] },
  'a hash': { write: [['HSET', 'k', ...texts.flatMap((text) => [text, `${text}!`])]], read: ['HGETALL', 'k'] },
  'a small sorted set': {
    write: [['ZADD', 'k', '1', 'a', '-2.5', 'b', 'inf', 'c', '-inf', 'd', '1e300', 'e']],
    read: ['ZRANGE', 'k', '0', '-1', 'WITHSCORES'],
  },
  'a sorted set': {
    write: [['ZADD', 'k', ...many.flatMap((member, at) => [String(at / 3), member])]],
    read: ['ZRANGE', 'k', '0', '-1', 'WITHSCORES'],
  },
  'a stream': {
    write: [
      ['XADD', 'k', '1-1', 'a', '1', 'b', '-300'],
      ['XADD', 'k', '1-18446744073709551615', 'a', 'text', 'b', ''],
      ['XADD', 'k', '5-0', 'other', long],
      ...[8_190, 16_376, 16_377, 16_378, 16_379].map((size) => ['XADD', 'k', '*', 'size', 'x'.repeat(size)]),
      ...many.slice(0, 300).map((member) => ['XADD', 'k', '*', 'member', member]),
      ['XDEL', 'k', '5-0'],
      ['XGROUP', 'CREATE', 'k', 'unused', '$'],
      ['XGROUP', 'CREATE', 'k', 'readers', '0'],
      ['XREADGROUP', 'GROUP', 'readers', 'first', 'COUNT', '3', 'STREAMS', 'k', '>'],
      ['XREADGROUP', 'GROUP', 'readers', 'second', 'COUNT', '200', 'STREAMS', 'k', '>'],
      ['XGROUP', 'CREATECONSUMER', 'k', 'readers', 'idle'],
      ['XACK', 'k', 'readers', '1-1'],
    ],
    read: ['XINFO', 'STREAM', 'k', 'FULL', 'COUNT', '0'],
  },
  'a small stream': {
    write: [
      ['XADD', 'k', '1-1', 'a', '1', 'b', 'text'],
      ['XADD', 'k', '2-1', 'a', '1', 'b', '2'],
      ['XADD', 'k', '3-1', 'other', '1'],
      ['XDEL', 'k', '2-1'],
      ['XGROUP', 'CREATE', 'k', 'g', '0'],
      ['XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'k', '>'],
    ],
    read: ['XRANGE', 'k', '-', '+'],
  },
  'a stream without entries': {
    write: [
      ['XGROUP', 'CREATE', 'k', 'group', '$', 'MKSTREAM'],
      ['XSETID', 'k', '18446744073709551615-18446744073709551615', 'ENTRIESADDED', '9', 'MAXDELETEDID', '8-1'],
    ],
    read: ['XINFO', 'STREAM', 'k', 'FULL', 'COUNT', '0'],
  },
};

/** Removes the field `active-time`, which Redis 7.0 lacks. */
function withoutActivity(reply: unknown): unknown {
  if (!Array.isArray(reply)) return reply;
  return reply.filter((one, at) => one !== 'active-time' && reply[at - 1] !== 'active-time').map(withoutActivity);
}

describe('beside a real Redis', { skip: whyNoRedis() }, () => {
  let server: TestRedis;
  let process: ChildProcess;
  let ours: Redis;
  let theirs: Redis;

  before(async () => {
    const port = await freePort();
    process = spawnRedis(port);
    server = await startRedis();
    ours = new Redis(server.url);
    theirs = new Redis(port, '127.0.0.1');
    theirs.on('error', () => {});
    await eventually('Redis answers', async () => (await theirs.ping()) === 'PONG');
  });

  after(async () => {
    for (const client of [ours, theirs]) client.disconnect();
    process.kill();
    await Promise.all([server.stop(), once(process, 'close')]);
  });

  const readOf = async (client: Redis, [name, ...args]: readonly string[]): Promise<unknown> => {
    const reply = await client.call(name!, ...args);
    // The nodes of the tree are those of another one.
    if (name === 'XINFO') return withoutActivity((reply as unknown[]).toSpliced(2, 4));
    // Redis 7.0 prints 17 digits of a score. Later versions and this server print the fewest that give the same number.
    if (name === 'ZRANGE')
      return (reply as string[]).map((one, at) => (at % 2 === 0 ? one : Number(one.replace('inf', 'Infinity'))));
    // The order of sets and hashes is not defined.
    if (name === 'SMEMBERS') return (reply as string[]).sort();
    if (name !== 'HGETALL') return reply;
    const all = reply as string[];
    return all.flatMap((field, at) => (at % 2 === 0 ? [`${field}=${all[at + 1]}`] : [])).sort();
  };

  for (const [title, { write, read }] of Object.entries(samples))
    test(`${title} is the same after each way`, async () => {
      for (const [from, to] of [
        [theirs, ours],
        [ours, theirs],
        [ours, ours],
      ] as const) {
        await Promise.all([from.flushall(), to.flushall()]);
        for (const [name, ...args] of write) await from.call(name!, ...args);
        const expected = await readOf(from, read);
        const dumped = await from.dumpBuffer('k');
        await to.restore('k', 0, dumped, 'REPLACE');
        assert.deepEqual(await readOf(to, read), expected);
      }
    });

  test('a damaged value, an existing key and wrong arguments cause the errors of Redis', async () => {
    await Promise.all([ours.flushall(), theirs.flushall()]);
    await Promise.all([ours.set('old', '1'), theirs.set('old', '1')]);
    const dumped = await theirs.dumpBuffer('old');
    const damaged = Buffer.from(dumped);
    damaged[2]! ^= 1;
    for (const args of [
      ['old', '0', dumped],
      ['new', '0', damaged],
      ['new', '0', 'x'],
      ['new', '-1', dumped],
      ['new', 'x', dumped],
      ['new', '0', dumped, 'NONSENSE'],
      ['new', '0', dumped, 'IDLETIME'],
      ['new', '0', dumped, 'IDLETIME', '-1'],
      ['new', '0', dumped, 'IDLETIME', '5', 'FREQ', '3'],
      ['new', '0', dumped, 'FREQ', '3', 'IDLETIME', '5'],
      ['new', '0', dumped, 'FREQ', '-1'],
      ['new', '0', dumped, 'FREQ', '256'],
      ['past', '1', dumped, 'ABSTTL'],
      ['new', '100000', dumped, 'REPLACE', 'IDLETIME', '5'],
    ] as const) {
      const [mine, right] = await Promise.all(
        [ours, theirs].map((client) => client.call('RESTORE', ...args).catch((error: Error) => error.message)),
      );
      assert.equal(mine, right, args.slice(3).join(' '));
    }
    assert.deepEqual(await Promise.all([ours.exists('past'), ours.dump('past')]), [0, null]);
    assert.ok((await ours.pttl('new')) > 90_000);
  });

  /** Adds the version and the checksum, so that only the reader of the value can find a fault. */
  const sealed = async (body: Buffer): Promise<Buffer> => {
    const { crc64 } = await import('../../../src/protocol/rdb/crc64.ts');
    const sum = Buffer.alloc(8);
    sum.writeBigUInt64LE(crc64(body));
    return Buffer.concat([body, sum]);
  };

  test('any damaged bytes cause an error, and no more', async () => {
    await ours.flushall();
    await theirs.call('HSET', 'h', 'a', '1', 'b', 'x'.repeat(60), 'c', long);
    for (const [name, ...args] of samples['a small stream']!.write) await theirs.call(name!, ...args);
    await theirs.function('LOAD', "#!lua name=l\nredis.register_function('f', function() return 'x' end)");
    for (const [dumped, ...command] of [
      [await theirs.dumpBuffer('h'), 'RESTORE', 'h', '0'],
      [await theirs.dumpBuffer('k'), 'RESTORE', 'k', '0'],
      [(await theirs.callBuffer('FUNCTION', 'DUMP')) as Buffer, 'FUNCTION', 'RESTORE'],
    ] as const)
      for (let at = 0; at < dumped.length - 10; at++)
        for (const bit of [1, 0x80]) {
          const damaged = Buffer.from(dumped.subarray(0, -8));
          damaged[at]! ^= bit;
          const [name, ...rest] = command;
          const reply = await ours
            .call(name, ...rest, await sealed(damaged), 'REPLACE')
            .catch((error: Error) => error.message);
          if (name === 'FUNCTION') assert.match(String(reply), /^(OK|ERR .*)$/s);
          else assert.match(String(reply), /^(OK|ERR Bad data format: .*)$/);
        }
    assert.equal(await ours.ping(), 'PONG');
  });

  test('a member that occurs twice causes an error', async () => {
    const [set, hash, sortedSet] = [
      '\x02\x02\x01a\x01a',
      '\x04\x02\x01a\x01b\x01a\x01c',
      `\x05\x02${'\x01a\0\0\0\0\0\0\0\0'.repeat(2)}`,
    ];
    for (const [body, clients] of [
      [set, [ours, theirs]],
      // By default, Redis does not check small ones.
      [hash, [ours]],
      [sortedSet, [ours]],
    ] as const) {
      const payload = await sealed(Buffer.from(`${body}\x09\0`, 'latin1'));
      for (const client of clients) await assert.rejects(client.restore('twice', 0, payload), /ERR Bad data format/);
    }
  });

  test('libraries of functions can be dumped and restored on the other server', async () => {
    for (const [from, to] of [
      [ours, theirs],
      [theirs, ours],
    ] as const) {
      for (const client of [from, to]) await client.function('FLUSH');
      await from.function('LOAD', "#!lua name=one\nredis.register_function('f', function() return 'one' end)");
      await from.function('LOAD', `#!lua name=two\nredis.register_function('g', function() return '${long}' end)`);
      await to.function('RESTORE', (await from.callBuffer('FUNCTION', 'DUMP')) as Buffer);
      assert.deepEqual(await Promise.all([to.fcall('f', 0), to.fcall('g', 0)]), ['one', long]);
    }
  });
});
