import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { encodeRespReply, RespReplyWriter } from './reply-writer.ts';

test('many small replies take few parts', () => {
  const writer = new RespReplyWriter();
  for (let count = 0; count < 1_000; count++) writer.write('abc');
  assert.equal(writer.take().length, 1);
});

test('integers are written exactly at each number of digits, and beyond 32 bits', () => {
  const limits = [2 ** 31, 2 ** 32, 2 ** 53 - 2, ...Array.from({ length: 16 }, (_, digits) => 10 ** digits)];
  for (const value of limits.flatMap((limit) => [limit - 1, limit, limit + 1, -limit]))
    assert.equal(String(encodeRespReply(value, 2)), `:${value}\r\n`);
});

test('parts contain exactly the replies since the last ones, whatever their sizes, and later replies do not change them', async () => {
  const size = fc.oneof(fc.nat(20), fc.nat(5_000), fc.constantFrom(16_383, 16_384, 65_536));
  await fc.assert(
    fc.property(fc.array(fc.array(size, { maxLength: 40, size: 'max' }), { maxLength: 5 }), (turns) => {
      const writer = new RespReplyWriter();
      let fill = 0;
      const taken = turns.map((sizes) => {
        const values = sizes.map((bytes) => Buffer.alloc(bytes, ++fill));
        for (const value of values) writer.write(value);
        const expected = values.map((value) => `$${value.length}\r\n${value.toString('latin1')}\r\n`).join('');
        assert.equal(writer.length, expected.length);
        return { parts: writer.take(), expected };
      });
      for (const { parts, expected } of taken) assert.ok(Buffer.concat(parts).toString('latin1') === expected);
    }),
  );
});
