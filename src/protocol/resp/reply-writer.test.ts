import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { isLent, lendBuffer, returnBuffer, times, totalLentLargeBytes } from '#base';
import { RespEncoded } from './reply.ts';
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

test('returning the parts of one writer to the pool changes no output of any writer', async () => {
  const sizes = fc.array(fc.oneof(fc.nat(5_000), fc.constantFrom(8_192, 16_383, 16_384)), { maxLength: 20 });
  const action = fc.constantFrom('keep', 'take', 'takeWhole', 'sent');
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(2), sizes, action), { maxLength: 20, size: 'max' }), (turns) => {
      const clients = times(3, () => ({ writer: new RespReplyWriter(), unsent: [] as Uint8Array[], expected: '' }));
      const send = (client: (typeof clients)[number]): void => {
        const parts = [...client.unsent.splice(0), ...client.writer.take()];
        assert.ok(Buffer.concat(parts).toString('latin1') === client.expected);
        client.expected = '';
        for (const part of parts) returnBuffer(part);
      };
      let fill = 0;
      for (const [at, valueSizes, next] of turns) {
        const client = clients[at]!;
        for (const value of valueSizes.map((size) => Buffer.alloc(size, ++fill))) {
          client.writer.write(value);
          client.expected += `$${value.length}\r\n${value.toString('latin1')}\r\n`;
        }
        if (next === 'take') client.unsent.push(...client.writer.take());
        if (next === 'takeWhole') client.unsent.push(client.writer.takeWhole());
        if (next === 'sent') send(client);
      }
      for (const client of clients) send(client);
    }),
    { numRuns: 30 },
  );
});

test('large output is in lent buffers, which do not count as transfers of large values', () => {
  const writer = new RespReplyWriter();
  const lentBefore = totalLentLargeBytes();
  writer.write(Array(100).fill(Buffer.alloc(5_000)));
  assert.ok(writer.take().slice(0, -1).every(isLent));
  assert.equal(totalLentLargeBytes(), lentBefore);
});

test('a reply that was encoded in advance survives the release of its copy', () => {
  const part = lendBuffer(20_000).fill(1);
  returnBuffer(encodeRespReply(new RespEncoded([part]), 2));
  assert.ok(isLent(part) && part.every((byte) => byte === 1));
});
