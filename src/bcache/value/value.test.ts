import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { BytesError } from '#base';
import { extendedFormat, UnreadableValue } from '../core/record/entry.ts';
import { CacheError } from '../errors.ts';
import { createCopier } from './copy.ts';
import { decodeValue } from './decode.ts';
import { encodeValue } from './encode.ts';

const roundTrip = (value: unknown): unknown => decodeValue(encodeValue(value)).value;

const anything = fc.anything({
  withBigInt: true,
  withDate: true,
  withMap: true,
  withSet: true,
  withTypedArray: true,
  withSparseArray: true,
  withBoxedValues: true,
});

test('a decoded value equals the copy of structuredClone', async () => {
  await fc.assert(
    fc.property(anything, (value) => {
      assert.deepStrictEqual(roundTrip(value), structuredClone(value));
    }),
    { numRuns: 500 },
  );
});

test('an invalid date stays an invalid date', () => {
  const date = roundTrip(new Date(Number.NaN));
  assert.ok(date instanceof Date && Number.isNaN(date.getTime()));
});

test('all kinds of text are preserved: Latin-1, other letters, lone surrogates, long texts', () => {
  for (const text of ['', 'é'.repeat(40), 'ÿ', '日本', '😀', '\ud800', `x${'\udc00'.repeat(50)}`, 'a'.repeat(100_000)])
    assert.equal(roundTrip(text), text);
});

test('a short text is preserved wherever its only letter beyond Latin-1 is', () => {
  for (const text of ['Łodz', 'Wrocław', '5 €']) assert.equal(roundTrip(text), text);
});

test('special numbers are preserved: minus zero, NaN, infinities, large integers', () => {
  for (const value of [0, -0, -1, NaN, Infinity, -Infinity, 2 ** 53 - 1, -(2 ** 53), 2 ** 60, 1.5])
    assert.ok(Object.is(roundTrip(value), value), String(value));
});

test('shared and circular references are preserved, even with many objects', () => {
  const shared = { name: 'shared' };
  const value: Record<string, unknown> = { first: shared, second: shared, map: new Map([[shared, shared]]) };
  value['self'] = value;
  for (let i = 0; i < 140; i++) value[`part${i}`] = { i, shared };
  const copy = roundTrip(value) as Record<string, unknown>;
  assert.equal(copy['self'], copy);
  assert.equal(copy['first'], copy['second']);
  assert.equal((copy['part139'] as Record<string, unknown>)['shared'], copy['first']);
});

test('an error keeps its message, name and cause; a property named __proto__ stays a property', () => {
  const copy = roundTrip(new RangeError('too far', { cause: { at: 3 } })) as Error;
  assert.deepEqual([copy.message, copy.name, copy.cause], ['too far', 'RangeError', { at: 3 }]);
  const hostile = roundTrip(JSON.parse('{"__proto__": {"isAdmin": true}}')) as object;
  assert.equal(Object.getPrototypeOf(hostile), Object.prototype);
  assert.deepEqual(Object.keys(hostile), ['__proto__']);
});

test('an error is an instance of the same built-in class as after structuredClone', () => {
  class OwnError extends RangeError {}
  const named = Object.assign(new Error('x'), { name: 'HttpError' });
  const errors = [new TypeError('x'), new SyntaxError('x'), new URIError('x'), new OwnError('x'), new Error('x')];
  for (const error of errors) {
    const decoded = decodeValue(encodeValue(error)).value as Error;
    assert.equal(Object.getPrototypeOf(decoded), Object.getPrototypeOf(structuredClone(error)));
    assert.deepEqual(Object.keys(decoded), []);
    assert.equal(String(decoded), String(structuredClone(error)));
  }
  assert.equal(String(decodeValue(encodeValue(named)).value), 'HttpError: x');
});

test('a function, a symbol, a promise or shared memory is refused, and the error says where it is', () => {
  const isRefused = (value: unknown, where: RegExp): void =>
    assert.throws(
      () => encodeValue(value),
      (error) => error instanceof CacheError && error.code === 'not-cloneable' && where.test(error.message),
    );
  isRefused(() => {}, /the value is a function/);
  isRefused({ a: [1, { b: Symbol('x') }] }, /at \.a\[1\]\.b is a symbol/);
  isRefused({ later: Promise.resolve() }, /at \.later is a Promise/);
  isRefused(new Uint8Array(new SharedArrayBuffer(8)), /shared memory/);
  let deep: unknown = 1;
  for (let i = 0; i < 100_000; i++) deep = [deep];
  isRefused(deep, /^the value at .{1,101} is an object nested more than 500 levels deep; it cannot be cached$/);
  // The next value is encoded correctly.
  assert.deepEqual(roundTrip({ a: 1 }), { a: 1 });
});

test('bytes that are not a complete value are an error', () => {
  const bytes = encodeValue({ list: [1, 'two', new Map([['three', new Uint8Array(4)]])], date: new Date(5) });
  for (let end = 0; end < bytes.length; end++)
    assert.throws(() => decodeValue(bytes.subarray(0, end)), BytesError, `cut at ${end}`);
  for (const at of bytes.keys())
    for (let byte = 0; byte < 256; byte++) {
      const changed = Uint8Array.from(bytes).fill(byte, at, at + 1);
      try {
        decodeValue(changed);
      } catch (error) {
        // In the extended format, an unknown tag may come from a later version.
        const expected = changed[0] === extendedFormat ? UnreadableValue : BytesError;
        assert.ok(error instanceof expected, `${byte} at ${at}: ${error}`);
      }
    }
  // A wrong count does not allocate memory.
  assert.throws(() => decodeValue(new Uint8Array([1, 12, 0xff, 0xff, 0xff, 0x7f])), BytesError);
});

test('the encoded bytes are fixed', () => {
  const value = { n: 300, s: 'é', l: [null, true, -2], b: new Uint8Array([7]), d: new Date(0) };
  assert.equal(
    Buffer.from(encodeValue(value)).toString('hex'),
    '010e0509016e04ac02' + '0901730901e9' + '09016c0c0301020501' + '0901621400' + '0107' + '090164110000000000000000',
  );
});

test('with freeze, all readers get the same frozen object, or a copy if the value cannot be frozen', () => {
  const copier = createCopier('freeze');
  const plain = { name: 'Ada', roles: ['admin'] };
  const stored = copier.prepare(plain, false);
  assert.equal(stored.cloneOnGet, false);
  assert.notEqual(stored.value, plain);
  assert.throws(() => ((stored.value as typeof plain).roles[0] = 'none'), TypeError);
  plain.roles.push('still mine to change');
  assert.deepEqual(stored.value, { name: 'Ada', roles: ['admin'] });

  const mutable = { at: new Date(1) };
  const held = copier.prepare(mutable, false);
  assert.equal(held.cloneOnGet, true);
  const given = copier.clone(held.value) as typeof mutable;
  given.at.setTime(2);
  assert.equal((held.value as typeof mutable).at.getTime(), 1);
});

test('a Buffer of any length is returned as a Buffer, and nodes that do not know this type read a Uint8Array', () => {
  for (const length of [0, 1, 127, 128, 20_000]) {
    const value = { buffer: Buffer.alloc(length, 7), bytes: new Uint8Array(length) };
    const copy = roundTrip(value) as typeof value;
    assert.deepEqual([Buffer.isBuffer(copy.buffer), Buffer.isBuffer(copy.bytes)], [true, false]);
    assert.deepEqual(copy, value);
  }
  // The length 5 in two bytes, which is a valid varint.
  assert.equal(Buffer.from(encodeValue(Buffer.from('hello'))).toString('hex'), `0114008500${'68656c6c6f'}`);
});

test('an object whose data is not in its properties is refused with its path; instances with fields, and empty ones, are accepted', () => {
  class Money {
    readonly #cents = 5;
    get cents(): number {
      return this.#cents;
    }
  }
  const hidden = [
    new Response('x'),
    new URL('http://127.0.0.1'),
    new Headers(),
    new URLSearchParams('a=1'),
    new Blob(['x']),
    new FormData(),
    [1].values(),
    new Map().entries(),
    (function* () {})(),
    new Intl.NumberFormat(),
    new Money(),
    new TextEncoder(),
  ];
  for (const value of hidden)
    assert.throws(
      () => encodeValue({ list: [value] }),
      (error) => error instanceof CacheError && /at \.list\[0\] is an? \w.*data is not in its/.test(error.message),
    );
  class Nothing {}
  class Named {
    readonly name = 'x';
    greet(): string {
      return this.name;
    }
  }
  assert.deepEqual(roundTrip([new Nothing(), new Named()]), [{}, { name: 'x' }]);
  assert.throws(() => encodeValue([new Named(), Object.create(Named.prototype)]), /at \[1\] is a Named, whose data/);
});
