import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as fc from 'fast-check';
import {
  encodeRespReply,
  nullArray,
  RespDouble,
  RespError,
  RespMap,
  RespProtocolError,
  RespPush,
  RespRequestReader,
  RespVerbatim,
} from '../index.ts';

const limits = { maxArgumentBytes: 1_000, maxCommandBytes: 2_000 };
const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');

/** All commands of a stream that arrives in these pieces. */
function read(chunks: readonly Uint8Array[], reader = new RespRequestReader(limits)): readonly string[][] {
  const commands: string[][] = [];
  for (const chunk of chunks) {
    reader.push(chunk);
    for (let next = reader.next(); next; next = reader.next())
      commands.push(next.map((one) => Buffer.from(one).toString('latin1')));
  }
  return commands;
}

function encode(args: readonly string[]): Buffer {
  return bytes(`*${args.length}\r\n${args.map((one) => `$${one.length}\r\n${one}\r\n`).join('')}`);
}

describe('requests', () => {
  const latin1 = fc.uint8Array({ maxLength: 40 }).map((some) => Buffer.from(some).toString('latin1'));
  const command = fc.array(latin1, { minLength: 1, maxLength: 5 });

  test('do not depend on how the stream was split', async () => {
    await fc.assert(
      fc.property(fc.array(command, { maxLength: 6 }), fc.array(fc.nat(200)), (commands, cuts) => {
        const whole = Buffer.concat(commands.map(encode));
        const places = [0, ...cuts.filter((at) => at < whole.length).sort((a, b) => a - b), whole.length];
        const chunks = places.slice(1).map((end, at) => whole.subarray(places[at], end));
        assert.deepEqual(read(chunks), commands);
      }),
    );
  });

  test('that are invalid are refused or incomplete, without other effects', async () => {
    const likely = fc.constantFrom('*', '$', '\r\n', '\n', '1', '-1', '3', '"', "'", '\\x', ' ', 'GET', '\0');
    await fc.assert(
      fc.property(fc.array(fc.oneof(likely, latin1)), (parts) => {
        try {
          read([bytes(parts.join(''))]);
        } catch (error) {
          assert.ok(error instanceof RespProtocolError, String(error));
        }
      }),
    );
  });

  test('may be lines, with quotes', () => {
    const line = String.raw`set  "a b\x41\n" 'it\'s' x`;
    assert.deepEqual(read([bytes(`${line}\r\n\r\nping\n`)]), [['set', 'a bA\n', "it's", 'x'], ['ping']]);
    assert.throws(() => read([bytes('get "a\r\n')]), /unbalanced quotes/);
    assert.throws(() => read([bytes('get "a"b\r\n')]), /unbalanced quotes/);
  });

  test('cannot cause an allocation with a false length', () => {
    assert.throws(() => read([bytes('*1\r\n$536870913\r\n')]), /invalid bulk length/);
    assert.throws(() => read([bytes('*1048577\r\n')]), /invalid multibulk length/);
    assert.throws(() => read([bytes('*1\r\n$01\r\na\r\n')]), /invalid bulk length/);
    assert.throws(() => read([bytes('*1\r\n:1\r\n')]), /expected '\$', got ':'/);
    assert.throws(() => read([Buffer.alloc(70_000, 'a')]), /too big inline request/);
  });

  test('have stricter limits before the authentication', () => {
    const stranger = (text: string): unknown => {
      const reader = new RespRequestReader({ maxArgumentBytes: 1e9, maxCommandBytes: 1e9 });
      reader.isStranger = true;
      return read([bytes(text)], reader);
    };
    assert.throws(() => stranger('*11\r\n'), /unauthenticated multibulk length/);
    assert.throws(() => stranger('*1\r\n$16385\r\n'), /unauthenticated bulk length/);
    assert.deepEqual(stranger('*2\r\n$4\r\nAUTH\r\n$1\r\nx\r\n'), [['AUTH', 'x']]);
  });
});

test('replies have the format of the version that the client selected', () => {
  const cases = [
    [undefined, '$-1\r\n', '_\r\n'],
    [nullArray, '*-1\r\n', '_\r\n'],
    [true, ':1\r\n', '#t\r\n'],
    [7n, ':7\r\n', ':7\r\n'],
    ['é', '$2\r\n\xc3\xa9\r\n', '$2\r\n\xc3\xa9\r\n'],
    [new RespDouble(1.5), '$3\r\n1.5\r\n', ',1.5\r\n'],
    [new RespDouble(3.1), '$3\r\n3.1\r\n', ',3.1\r\n'],
    [new RespMap([['a', 1]]), '*2\r\n$1\r\na\r\n:1\r\n', '%1\r\n$1\r\na\r\n:1\r\n'],
    [new RespPush(['a']), '*1\r\n$1\r\na\r\n', '>1\r\n$1\r\na\r\n'],
    [new RespVerbatim('a'), '$1\r\na\r\n', '=5\r\ntxt:a\r\n'],
    [['a', [1]], '*2\r\n$1\r\na\r\n*1\r\n:1\r\n', '*2\r\n$1\r\na\r\n*1\r\n:1\r\n'],
    // Text of a client in an error must not start another reply.
    [new RespError('ERR a\r\n+OK'), '-ERR a  +OK\r\n', '-ERR a  +OK\r\n'],
  ] as const;
  for (const [reply, second, third] of cases) {
    assert.equal(Buffer.from(encodeRespReply(reply, 2)).toString('latin1'), second);
    assert.equal(Buffer.from(encodeRespReply(reply, 3)).toString('latin1'), third);
  }
});
