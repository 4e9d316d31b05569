import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeRespReply, nullArray } from '#protocol';
import { ReplyReader, type RespDouble, requestBytes } from '#protocol/commands';
import { slotOf } from '#redis';
import { EngineError, type EngineReply, toReply } from './reply.ts';

test('replies do not depend on how their bytes were divided', () => {
  const text =
    '+OK\r\n:-42\r\n:9223372036854775807\r\n$5\r\na\r\nbc\r\n$-1\r\n$0\r\n\r\n*-1\r\n*0\r\n' +
    '*3\r\n*2\r\n:1\r\n*0\r\n$1\r\nx\r\n-ERR no\r\n-MOVED 1 a:2\r\n';
  const right = [
    ...['OK', -42, 9223372036854775807n, 'a\r\nbc', null, '', nullArray, []],
    ...[[[1, []], 'x', new EngineError('ERR no')], new EngineError('MOVED 1 a:2')],
  ];
  const plain = (reply: EngineReply): unknown =>
    reply instanceof Uint8Array ? reply.toString() : Array.isArray(reply) ? reply.map(plain) : reply;
  const bytes = Buffer.from(text);
  for (let size = 1; size <= bytes.length; size++) {
    const reader = new ReplyReader();
    const replies: unknown[] = [];
    for (let at = 0; at < bytes.length; at += size) {
      reader.push(bytes.subarray(at, at + size));
      for (let reply = reader.next(); reply !== undefined; reply = reader.next()) replies.push(plain(reply));
    }
    assert.deepEqual(replies, right, `chunks of ${size} bytes`);
  }
});

test('integers around 2^53 are exact', () => {
  const reader = new ReplyReader();
  for (let integer = 2n ** 53n - 100n; integer < 2n ** 53n + 100n; integer++) {
    reader.push(Buffer.from(`:${integer}\r\n:-${integer}\r\n`));
    assert.deepEqual([reader.next(), reader.next()].map(String), [`${integer}`, `-${integer}`]);
  }
});

test('replies of RESP3 keep their types', () => {
  const reader = new ReplyReader();
  const text =
    '%2\r\n+a\r\n,3.25\r\n$1\r\nb\r\n~1\r\n%0\r\n_\r\n#t\r\n#f\r\n,-inf\r\n(123456789012345678901\r\n=6\r\ntxt:ab\r\n~0\r\n';
  reader.push(Buffer.from(text));
  const replies: EngineReply[] = [];
  for (let reply = reader.next(); reply !== undefined; reply = reader.next()) replies.push(reply);
  assert.equal(Buffer.concat(replies.map((reply) => encodeRespReply(toReply(reply), 3))).toString(), text);
});

test('a double has the value of its text', () => {
  const reader = new ReplyReader();
  reader.push(Buffer.from(',-3.25\r\n,inf\r\n,-inf\r\n,nan\r\n'));
  for (const value of [-3.25, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, Number.NaN])
    assert.equal((reader.next() as RespDouble).value, value);
});

test('a request has the bytes of its arguments', () => {
  const bytes = requestBytes(['SET', 'ä', Buffer.from([0, 255])]);
  assert.equal(bytes.toString('latin1'), '*3\r\n$3\r\nSET\r\n$2\r\n\xc3\xa4\r\n$2\r\n\x00\xff\r\n');
});

test('keys have the slots of the Redis Cluster specification', () => {
  for (const [key, slot] of [
    ['123456789', 0x31c3],
    ['{user1000}.following', slotOf(Buffer.from('user1000'))],
    ['foo{}{bar}', 8363],
    ['foo{{bar}}zap', slotOf(Buffer.from('{bar'))],
  ] as const)
    assert.equal(slotOf(Buffer.from(key)), slot, key);
});

test('a reply above the limit becomes an error, and the next one is read', () => {
  const long = `$300\r\n${'\n'.repeat(300)}\r\n`;
  const bytes = Buffer.from(
    `${long}:1\r\n*2\r\n%1\r\n+a\r\n${long}$1\r\nb\r\n:2\r\n*50\r\n${':7\r\n'.repeat(50)}:3\r\n`,
  );
  for (let size = 1; size <= bytes.length; size++) {
    const reader = new ReplyReader(200);
    const replies: unknown[] = [];
    for (let at = 0; at < bytes.length; at += size) {
      reader.push(bytes.subarray(at, at + size));
      for (let reply = reader.next(); reply !== undefined; reply = reader.next())
        replies.push(reply instanceof EngineError ? /exceeds 200 bytes/.test(reply.message) : reply);
    }
    assert.deepEqual(replies, [true, 1, true, 2, true, 3], `chunks of ${size} bytes`);
  }
});
