import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { seedCount } from '#testing';
import { MsgpackReader, MsgpackWriter, TruncatedError, WireError } from './msgpack.ts';

function written(write: (out: MsgpackWriter) => void): string {
  const out = new MsgpackWriter();
  write(out);
  return Buffer.from(out.copy()).toString('hex');
}

function reader(hex: string): MsgpackReader {
  return new MsgpackReader(new Uint8Array(Buffer.from(hex, 'hex')));
}

test('integers are encoded with the fewest bytes', () => {
  const cases: [number, string][] = [
    [0, '00'],
    [127, '7f'],
    [128, 'cc80'],
    [255, 'ccff'],
    [256, 'cd0100'],
    [65_535, 'cdffff'],
    [65_536, 'ce00010000'],
    [2 ** 32 - 1, 'ceffffffff'],
    [2 ** 32, 'cf0000000100000000'],
    [-1, 'ff'],
    [-32, 'e0'],
    [-33, 'd0df'],
    [-129, 'd1ff7f'],
    [-32_769, 'd2ffff7fff'],
  ];
  for (const [value, hex] of cases) {
    assert.equal(
      written((out) => out.int(value)),
      hex,
    );
    assert.equal(reader(hex).int(), value);
  }
});

test('strings and bytes are encoded as raw, never as str8 or bin', () => {
  assert.equal(written((out) => out.text('a'.repeat(31))).slice(0, 2), 'bf');
  assert.equal(written((out) => out.text('a'.repeat(32))).slice(0, 6), 'da0020');
  assert.equal(written((out) => out.raw(new Uint8Array(70_000))).slice(0, 10), 'db00011170');
  assert.equal(
    written((out) => out.bytes(new Uint8Array(0))),
    'c0',
  );
});

test('the formats of newer and other encoders can be read', () => {
  assert.equal(reader('d903616263').text(), 'abc');
  assert.equal(reader('c403616263').text(), 'abc');
  assert.equal(reader('c50003616263').text(), 'abc');
  assert.equal(reader('c600000003616263').text(), 'abc');
  // A positive number in a signed format, as go-msgpack 2 writes Go ints above 127.
  assert.equal(reader('d100ff').int(), 255);
  assert.equal(reader('d20000ffff').int(), 65_535);
  assert.equal(reader('d300000000ffffffff').int(), 2 ** 32 - 1);
  assert.equal(reader('de0001a161c3').map(), 1);
  assert.equal(reader('df00000001').map(), 1);
  assert.equal(reader('dd00000002').array(), 2);
  assert.equal(reader('c0').int(), 0);
  assert.equal(reader('05').float(), 5);
});

test('a value of the wrong type or out of range is refused', () => {
  assert.throws(() => reader('cb3ff0000000000000').int(), WireError);
  assert.throws(() => reader('a161').int(), WireError);
  assert.throws(() => reader('01').text(), WireError);
  assert.throws(() => reader('cf0020000000000000').int(), /outside the safe integer range/);
  assert.throws(() => reader('ce00010000').uint(0xffff), /must be from 0 to 65535/);
  assert.throws(() => reader('ff').uint(10), /must be from 0 to 10/);
});

test('a struct skips unknown values of every type', () => {
  const unknown = ['01', 'ff', 'c0', 'c2', 'cb3ff0000000000000', 'ca3f800000', 'a161', 'da000161', 'd90161'];
  unknown.push('c40161', '920102', '81a16101', 'cfffffffffffffffff', 'd3ffffffffffffffff', 'd0ff', 'd1ffff');
  for (const value of unknown) {
    let known = 0;
    const input = reader(`82a178${value}a16b07`);
    input.struct((key) => {
      if (key !== 'k') return false;
      known = input.int();
      return true;
    });
    assert.equal(known, 7, value);
    assert.equal(input.remaining, 0, value);
  }
});

test('deep nesting, huge structs and too many unknown values are refused', () => {
  assert.throws(() => reader('91'.repeat(100)).skip(), /are nested more/);
  assert.throws(() => reader('deffff').struct(() => false), /; the limit is 256/);
  const flood = new MsgpackWriter().map(1).text('x').array(40_000);
  for (let i = 0; i < 40_000; i++) flood.int(1);
  assert.throws(() => new MsgpackReader(flood.copy()).struct(() => false), /unrecognized values/);
});

test('an incomplete value gives another error than an invalid one', () => {
  const whole = new MsgpackWriter().map(2).text('aa').text('b'.repeat(40)).text('c').array(1).float(1.5).copy();
  for (let cut = 0; cut < whole.length; cut++)
    assert.throws(() => new MsgpackReader(whole.subarray(0, cut)).skip(), TruncatedError);
});

test('names that are not UTF-8 keep their bytes', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
      const text = new MsgpackReader(new MsgpackWriter().raw(bytes).copy()).text();
      assert.deepEqual(new MsgpackReader(new MsgpackWriter().text(text).copy()).raw(), bytes);
    }),
    { numRuns: seedCount(3000, 1000) },
  );
});

test('text in any language survives encoding and decoding', async () => {
  await fc.assert(
    fc.property(fc.string({ unit: 'grapheme' }), (text) => {
      assert.equal(new MsgpackReader(new MsgpackWriter().text(text).copy()).text(), text);
    }),
  );
});
