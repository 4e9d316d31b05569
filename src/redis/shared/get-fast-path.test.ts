import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { utf8 } from '#base';
import { encodeRespReply, RespRequestReader, typedValue } from '#protocol';
import { Store } from '#store';
import { GetFastPath } from './get-fast-path.ts';

const fastPath = new GetFastPath();
const store = new Store();
let revision = 0;
const write = (key: string, value: Uint8Array, flags = 0): unknown =>
  store.set(utf8(key), value, { revision: ++revision, flags });

write('a', utf8('one'));
write('empty', new Uint8Array());
write(
  'bytes',
  Uint8Array.from({ length: 300 }, (_, i) => i),
);
write('html', typedValue('text/x-own', utf8('<h1>')).value, typedValue('text/x-own', utf8('<h1>')).flags);
write('k'.repeat(999), utf8('long key'));
write('large', new Uint8Array(65_530));

const bytesOf = (...args: string[]): Buffer =>
  Buffer.from(`*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`, 'latin1');

const run = (bytes: Uint8Array, version: 2 | 3 = 2): [left: number, answers: string] => {
  const at = fastPath.run(bytes, (key) => store.view(key), version);
  return [bytes.length - at, fastPath.take().toString('latin1')];
};

test('complete GETs are answered one after the other, with the replies of the general path', () => {
  const request = Buffer.concat([bytesOf('GET', 'a'), bytesOf('get', 'none'), bytesOf('gEt', 'empty')]);
  assert.deepEqual(run(request), [0, '$3\r\none\r\n$-1\r\n$0\r\n\r\n']);
  assert.deepEqual([fastPath.count, fastPath.hits, Buffer.from(fastPath.key).toString()], [3, 2, 'empty']);
  assert.deepEqual(run(request, 3), [0, '$3\r\none\r\n_\r\n$0\r\n\r\n']);
  assert.equal(
    run(bytesOf('GET', 'bytes'))[1],
    Buffer.from(encodeRespReply(store.get(utf8('bytes'))!.value, 2)).toString('latin1'),
  );
  assert.deepEqual(run(bytesOf('GET', 'k'.repeat(999))), [0, '$8\r\nlong key\r\n']);
});

test('any other command, and everything after it, is left to the general path', () => {
  const others = [
    bytesOf('GET', 'html'),
    bytesOf('GET', 'large'),
    bytesOf('GET', 'k'.repeat(1_000)),
    bytesOf('GET', ''),
    bytesOf('GET'),
    bytesOf('GET', 'a', 'b'),
    bytesOf('SET', 'a', 'b'),
    bytesOf('GEX', 'a'),
    Buffer.from('GET a\r\n'),
    Buffer.from('*2\r\n$3\r\nGET\r\n$01\r\na\r\n'),
    Buffer.from('*2\r\n$3\r\nGET\r\n$1\r\nabc'),
    Buffer.from('*2\r\n$3\r\nGET\r\n$1\rxa\r\n'),
    Buffer.from('*2\r\n$3\r\nGET\r\n$-1\r\n'),
  ];
  for (const other of others) {
    const behind = Buffer.concat([other, bytesOf('GET', 'a')]);
    assert.deepEqual(
      run(Buffer.concat([bytesOf('GET', 'a'), behind])),
      [behind.length, '$3\r\none\r\n'],
      String(other),
    );
  }
  const whole = bytesOf('GET', 'a');
  for (let length = 0; length < whole.length; length++) assert.deepEqual(run(whole.subarray(0, length)), [length, '']);
});

test('each command is executed once, however its bytes are divided into chunks', async () => {
  const command = fc.oneof(
    fc.constantFrom('a', 'none', 'empty', 'html', 'bytes').map((key) => ['GET', key]),
    fc.array(fc.constantFrom('GET', 'a', 'ping', ''), { minLength: 1, maxLength: 3 }),
  );
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 20 }), fc.array(fc.nat(40), { minLength: 1 }), (commands, cuts) => {
      const reader = new RespRequestReader({ maxArgumentBytes: 1_000, maxCommandBytes: 10_000 });
      const all = Buffer.concat(commands.map((args) => bytesOf(...args)));
      const taken: string[][] = [];
      for (let from = 0, i = 0; from < all.length; i++) {
        const chunk = all.subarray(from, from + 1 + cuts[i % cuts.length]!);
        from += chunk.length;
        const keys: string[] = [];
        const find = (key: Uint8Array) => {
          keys.push(Buffer.from(key).toString());
          return store.view(key);
        };
        const at = reader.heldBytes === 0 ? fastPath.run(chunk, find, 2) : 0;
        for (const key of keys.slice(0, at === 0 ? 0 : fastPath.count)) taken.push(['GET', key]);
        reader.push(chunk.subarray(at));
        for (let args = reader.next(); args; args = reader.next())
          taken.push(args.map((arg) => Buffer.from(arg).toString()));
      }
      assert.deepEqual(taken, commands);
    }),
    { seed: 1, numRuns: 500 },
  );
});
