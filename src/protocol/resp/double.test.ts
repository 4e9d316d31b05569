import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { numberPartOf, parseAnyDouble, parseDouble } from './double.ts';

const infinity = Number.POSITIVE_INFINITY;

test('numbers are read as strtod reads them, and those out of range are refused as scores', () => {
  const cases: readonly (readonly [text: string, value: number | undefined, isScore?: false])[] = [
    ['0x0p2000', 0],
    ['-0x0.0p99999999999999999999', -0],
    ['0e999', 0],
    ['0x.8', 0.5],
    ['0X1.P+1', 2],
    [`0x1${'0'.repeat(300)}p-1200`, 1],
    [`0x0.${'0'.repeat(299)}1p1200`, 1],
    ['0x1p-1074', Number.MIN_VALUE],
    ['0x1.1p-1075', Number.MIN_VALUE],
    ['0x1p-1075', 0, false],
    ['0xep-2000', 0, false],
    ['1e-400', 0, false],
    ['0x1.fffffffffffffp1023', Number.MAX_VALUE],
    ['0x1.fffffffffffff8p1023', infinity, false],
    [`0x1p${'9'.repeat(400)}`, infinity, false],
    ['-1e999', -infinity, false],
    ['-Infinity', -infinity],
    ['0x20000000000001', 2 ** 53],
    ['0x20000000000003', 2 ** 53 + 4],
    [`0x20000000000001.${'0'.repeat(40)}1`, 2 ** 53 + 2],
    ...['', '.', '0x', '0x.', '0x1p', '1e', 'nan', 'infinit', ' 1', '1 ', '1\n', '0b1'].map(
      (text) => [text, undefined] as const,
    ),
  ];
  for (const [text, value, isScore = true] of cases) {
    assert.equal(parseAnyDouble(text), value, text);
    assert.equal(parseDouble(text), isScore ? value : undefined, text);
  }
});

test('the hexadecimal form of a double is read as that double', async () => {
  await fc.assert(
    fc.property(fc.double({ min: 0, noNaN: true, noDefaultInfinity: true }), (value) => {
      const [bits] = new BigUint64Array(Float64Array.of(value).buffer);
      const exponent = Number(bits! >> 52n);
      const fraction = BigInt.asUintN(52, bits!).toString(16).padStart(13, '0');
      assert.equal(parseDouble(`0x${Math.min(exponent, 1)}.${fraction}p${Math.max(exponent, 1) - 1_023}`), value);
    }),
  );
});

test('texts of millions of digits are read, which would take hours in quadratic time', () => {
  const digits = '1'.repeat(4_000_000);
  for (const text of [`${digits}x`, `0x${digits}x`, `1.${digits}x`, `1e${digits}x`])
    assert.equal(parseDouble(text), undefined);
  assert.equal(parseDouble(`0x0.${digits}`), 1 / 15);
});

test('a string of C ends at a zero byte, and only its own white space is skipped', () => {
  assert.deepEqual(['\t 1', '1\0x', ' ', '\xa01'].map(numberPartOf), ['1', '1', ' ', '\xa01']);
});
