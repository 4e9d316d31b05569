import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  ByteReader,
  BytesError,
  ByteWriter,
  compareBytes,
  concatBytes,
  fromUtf8,
  largeBytes,
  tryFromUtf8,
  utf8,
} from './bytes.ts';

const integer = fc.oneof(fc.integer({ min: 0, max: 300 }), fc.maxSafeNat());

test('all values survive writing and reading, for every integer below 2^53', async () => {
  await fc.assert(
    fc.property(integer, integer, fc.uint8Array(), fc.string(), fc.double(), (a, b, bytes, text, float) => {
      const written = new ByteWriter(1).varint(a).u64(b).bytes(bytes).text(text).f64(float).copy();
      const reader = new ByteReader(written);
      assert.equal(reader.varint(), a);
      assert.equal(reader.u64(), b);
      assert.deepEqual(new Uint8Array(reader.bytes()), bytes);
      assert.equal(reader.text(), new TextDecoder().decode(new TextEncoder().encode(text)));
      assert.ok(Object.is(reader.f64(), float));
      reader.end();
    }),
  );
});

test('a list is read with its length, and a length that exceeds the data is refused before anything is read', () => {
  const written = new ByteWriter(1).varint(2).text('a').text('b').varint(0).copy();
  const reader = new ByteReader(written);
  assert.deepEqual(
    reader.many((one) => one.text()),
    ['a', 'b'],
  );
  assert.deepEqual(
    reader.many(() => assert.fail()),
    [],
  );
  reader.end();
  assert.throws(
    () => new ByteReader(new Uint8Array([3, 0, 0])).many(() => assert.fail()),
    /count 3 is too large for the remaining 2 bytes/,
  );
});

test('text keeps a byte order mark, so that different texts stay different', () => {
  for (const text of ['\ufeff', '\ufeffa', 'a\ufeff', '\ufeff\ufeff']) {
    assert.equal(fromUtf8(utf8(text)), text);
    assert.equal(tryFromUtf8(utf8(text)), text);
    assert.equal(new ByteReader(new ByteWriter().text(text).copy()).text(), text);
  }
  assert.equal(tryFromUtf8(new Uint8Array([0xff])), undefined);
});

test('the bytes of the fixed-size integers are big-endian', () => {
  const bytes = new ByteWriter()
    .u8(1)
    .u16(0x0203)
    .u32(0x04050607)
    .u64(2 ** 52 + 9)
    .copy();
  assert.equal(Buffer.from(bytes).toString('hex'), '01020304050607' + '0010000000000009');
});

test('an incomplete value, a long varint and extra bytes are errors that name the offset', () => {
  assert.throws(() => new ByteReader(new Uint8Array([0, 1])).u32(), /expected a u32 at offset 0, but only 2 bytes/);
  assert.throws(() => new ByteReader(new Uint8Array([0x80])).varint(), BytesError);
  assert.throws(() => new ByteReader(new Uint8Array(9).fill(0x80)).varint(), /varint at offset 0/);
  assert.throws(() => new ByteReader(new Uint8Array(8).fill(0xff)).u64(), /2\^53/);
  assert.throws(() => new ByteReader(new Uint8Array([5, 1])).bytes(), /expected 5 bytes at offset 1/);
  assert.throws(() => new ByteReader(new Uint8Array(3)).end(), /3 extra bytes/);
});

test('the writer refuses a negative or fractional number', () => {
  assert.throws(() => new ByteWriter().varint(-1), /0 to 2\^53-1/);
  assert.throws(() => new ByteWriter().u64(1.5), /0 to 2\^53-1/);
});

test('the order of bytes is that of Buffer.compare', async () => {
  await fc.assert(
    fc.property(fc.uint8Array(), fc.uint8Array(), (a, b) => {
      assert.equal(compareBytes(a, b), Buffer.compare(a, b));
    }),
  );
});

test('concatenation copies all parts in order', () => {
  const part = new Uint8Array([1, 2]);
  const whole = concatBytes([part, new Uint8Array(), new Uint8Array([3])]);
  part[0] = 9;
  assert.deepEqual([...whole], [1, 2, 3]);
});

test('bytes that are not UTF-8 are detected', () => {
  assert.equal(tryFromUtf8(new Uint8Array([0xff])), undefined);
  assert.equal(tryFromUtf8(new Uint8Array([0xc3, 0xa9])), 'é');
});

test('a writer returns large arrays without a copy, in their place', () => {
  const large = new Uint8Array(largeBytes).fill(7);
  const fill = (writer: ByteWriter): ByteWriter =>
    writer.u8(1).large(large).u16(2).large(Uint8Array.of(3)).text('a'.repeat(100)).large(large).u8(4);
  const copied = new ByteWriter();
  copied.u8(1).bytes(large).u16(2).bytes(Uint8Array.of(3)).text('a'.repeat(100)).bytes(large).u8(4);
  const writer = fill(new ByteWriter(2));
  const parts = writer.parts();
  assert.equal(parts.filter((part) => part === large).length, 2);
  for (const bytes of [concatBytes(parts), writer.finish(), writer.copy()]) assert.deepEqual(bytes, copied.finish());
  assert.equal(writer.length, copied.length);
  writer.reset();
  assert.deepEqual(writer.u8(5).parts(), [Uint8Array.of(5)]);
  assert.equal(writer.length, 1);
});
