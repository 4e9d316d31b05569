import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultLimits, RespRequestReader } from '@dcache/protocol';
import fc from 'fast-check';
import { plainSet } from './set-fast-path.js';

const limits = { maxKeyBytes: 20, maxValueBytes: 200 };

const bytesOf = (...args: readonly (string | Uint8Array)[]): Buffer =>
  Buffer.concat(args.flatMap((arg) => [Buffer.from(`$${arg.length}\r\n`), Buffer.from(arg), Buffer.from('\r\n')]));
const commandOf = (...args: readonly (string | Uint8Array)[]): Buffer =>
  Buffer.concat([Buffer.from(`*${args.length}\r\n`), bytesOf(...args)]);

test('a SET has the same key and value as in the general path', () => {
  const bytes = (maxLength: number): fc.Arbitrary<Uint8Array> => fc.uint8Array({ minLength: 1, maxLength });
  fc.assert(
    fc.property(fc.constantFrom('SET', 'set', 'sEt'), bytes(20), bytes(200), (name, key, value) => {
      fc.pre(key[0] !== 0xff);
      const chunk = commandOf(name, key, value);
      const reader = new RespRequestReader({ maxArgumentBytes: 1_000, maxCommandBytes: 1_000 });
      reader.push(chunk);
      const [, sameKey, sameValue] = reader.next()!;
      const command = plainSet(chunk, limits)!;
      assert.deepEqual([new Uint8Array(command.key), new Uint8Array(command.value)], [sameKey, sameValue]);
      for (let end = 0; end < chunk.length; end++) assert.equal(plainSet(chunk.subarray(0, end), limits), undefined);
    }),
    { numRuns: 50 },
  );
});

for (const [what, chunk] of [
  ['another command', commandOf('GET', 'a', 'b')],
  ['an option', commandOf('SET', 'a', 'b', 'NX')],
  ['two commands', Buffer.concat([commandOf('SET', 'a', 'b'), commandOf('SET', 'a', 'c')])],
  ['an empty value', commandOf('SET', 'a', '')],
  ['a key above the limit', commandOf('SET', 'k'.repeat(21), 'b')],
  ['a value above the limit', commandOf('SET', 'a', 'v'.repeat(201))],
  ['a key that may belong to another database', commandOf('SET', Uint8Array.of(0xff, 1), 'b')],
  ['a wrong length', Buffer.from('*3\r\n$3\r\nSET\r\n$2\r\na\r\n$1\r\nb\r\n')],
  ['a length with a leading 0', Buffer.from('*3\r\n$3\r\nSET\r\n$01\r\na\r\n$1\r\nb\r\n')],
  ['an inline command', Buffer.from('SET a b\r\n')],
] as const)
  test(`the general path handles ${what}`, () => assert.equal(plainSet(chunk, limits), undefined));

test('a value of 99,999 bytes is within the default limits', () => {
  assert.equal(plainSet(commandOf('SET', 'a', 'x'.repeat(99_999)), defaultLimits)?.value.length, 99_999);
});
