/** A request of a few bytes cannot make a node copy or expand gigabytes. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { startRedis, type TestRedis } from '#server/testing';
import { RespWire } from '../support/resp-wire.ts';

const large = 'x'.repeat(1_000_000);
const refused = /^-ERR this request reads or creates more than \d+ bytes; request fewer/;
const repeated = (count: number, ...words: string[]): string[] => new Array(count).fill(words).flat();
const streams = ['STREAMS', ...repeated(300, 'stream'), ...repeated(300, '0')];

/** Adds the version and the checksum of a dump. */
function sealed(...parts: Uint8Array[]): Buffer {
  const body = Buffer.concat([...parts, Uint8Array.of(10, 0)]);
  let sum = 0n;
  for (const byte of body) {
    sum ^= BigInt(byte);
    for (let bit = 0; bit < 8; bit++) sum = (sum >> 1n) ^ (sum & 1n ? 0x95ac9329ac4bc9b5n : 0n);
  }
  const end = Buffer.alloc(8);
  end.writeBigUInt64LE(sum);
  return Buffer.concat([body, end]);
}

/** A compressed string of the byte 1. In a listpack, each pair of them is an element. */
function ones(copies: number, bytes: number = 1 + 264 * copies): Uint8Array {
  const head = Buffer.from([0xc3, 0x80, 0, 0, 0, 0, 0x80, 0, 0, 0, 0, 0, 1]);
  head.writeUInt32BE(2 + 3 * copies, 2);
  head.writeUInt32BE(bytes, 7);
  return Buffer.concat([head, Buffer.alloc(3 * copies, Uint8Array.of(0xe0, 255, 0))]);
}

describe('the memory of a request', () => {
  let redis: TestRedis;
  let wire: RespWire;
  const exec = async (commands: string[][]): Promise<string> =>
    (await wire.pipeline([['MULTI'], ...commands, ['EXEC']])).at(-1)!;

  before(async () => {
    redis = await startRedis();
    wire = new RespWire(redis.port);
    await wire.pipeline([
      ['SET', 'value', large],
      ['HSET', 'hash', 'f', large],
      ['ZADD', 'sorted', '1', large],
      ['RPUSH', 'list', large],
      ['XADD', 'stream', '1-1', 'f', large],
      ['XGROUP', 'CREATE', 'stream', 'group', '0'],
      ['XREADGROUP', 'GROUP', 'group', 'reader', 'STREAMS', 'stream', '>'],
    ]);
  });

  after(async () => {
    wire.close();
    await redis.stop();
  });

  const commands: Readonly<Record<string, readonly (string | Buffer)[]>> = {
    MGET: ['MGET', ...repeated(300, 'value')],
    'MGET in steps': ['MGET', ...repeated(11_000, 'value')],
    HMGET: ['HMGET', 'hash', ...repeated(300, 'f')],
    XREAD: ['XREAD', ...streams],
    'XREAD with BLOCK': ['XREAD', 'BLOCK', '1000', ...streams],
    XREADGROUP: ['XREADGROUP', 'GROUP', 'group', 'reader', ...streams],
    XCLAIM: ['XCLAIM', 'stream', 'group', 'other', '0', ...repeated(300, '1-1')],
    'XCLAIM for a long name': [
      'XCLAIM',
      'stream',
      'group',
      large.slice(0, 900_000),
      '0',
      ...repeated(300, '1-1'),
      'JUSTID',
    ],
    SORT: ['SORT', 'list', 'BY', 'nothing', ...repeated(300, 'GET', '#')],
    'COMMAND DOCS': ['COMMAND', 'DOCS', ...repeated(30_000, 'client')],
    'RESTORE of a compressed listpack': ['RESTORE', 'new', '0', sealed(Uint8Array.of(20), ones(10_000))],
    'a call of a script': ['EVAL', "return #redis.call('HMGET', 'hash', unpack(ARGV))", '0', ...repeated(300, 'f')],
    'values that a script creates': ['EVAL', "for i = 1, 300 do redis.call('SETRANGE', i, 1000000, 'x') end", '0'],
  };
  for (const [name, command] of Object.entries(commands))
    test(`is limited for ${name}`, async () => {
      assert.match((await wire.send(...command)).slice(0, 200), refused);
      assert.equal(await wire.send('DBSIZE'), ':5\r\n');
    });

  test('is limited for all commands of a transaction together, which then writes nothing', async () => {
    assert.match(await exec([['SET', 'new', '1'], ...new Array(300).fill(['HGET', 'hash', 'f'])]), refused);
    assert.equal(await wire.send('EXISTS', 'new'), ':0\r\n');
  });

  test('does not count what a transaction has dropped', async () => {
    assert.equal(await exec(new Array(200).fill(['HSTRLEN', 'hash', 'f'])), `*200\r\n${':1000000\r\n'.repeat(200)}`);
  });

  test('is not allocated for a length that a dump only claims', async () => {
    const reply = await wire.send('RESTORE', 'new', '0', sealed(Uint8Array.of(0), ones(1, 100_000_000)));
    assert.match(reply, /^-ERR Bad data format/);
  });

  test('may exceed the limit to read a large collection once', async () => {
    for (let i = 0; i < 140; i++) await wire.send('RPUSH', 'long', large);
    assert.equal(await wire.send('SORT', 'long', 'BY', 'nothing', 'LIMIT', '0', '0'), '*0\r\n');
  });
});
