import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { utf8 } from '#base';
import { addDecimals } from '../syntax/decimal.ts';
import { matches } from '../syntax/glob.ts';

describe('patterns', () => {
  const cases = [
    ['*', '', true],
    ['a*c', 'abbc', true],
    ['a*c', 'abbd', false],
    ['a?c', 'abc', true],
    ['a?c', 'ac', false],
    ['h[ae]llo', 'hello', true],
    ['h[^e]llo', 'hello', false],
    ['h[a-c]llo', 'hbllo', true],
    ['h[c-a]llo', 'hbllo', true],
    [String.raw`a\*`, 'a*', true],
    [String.raw`a\*`, 'ab', false],
    ['*a*b*c', 'xxaxxbxxc', true],
  ] as const;
  for (const [pattern, text, expected] of cases)
    test(`${pattern} ${expected ? 'matches' : 'does not match'} ${text || 'nothing'}`, () =>
      assert.equal(matches(utf8(pattern), utf8(text)), expected));

  test('with many stars are compared quickly', () => {
    assert.equal(matches(utf8('a*'.repeat(50)), utf8(`${'a'.repeat(10_000)}b`)), true);
    assert.equal(matches(utf8(`${'a*'.repeat(50)}c`), utf8('a'.repeat(10_000))), false);
  });
});

describe('sums of decimal numbers', () => {
  const cases = [
    ['0.1', '0.2', '0.3'],
    ['10.50', '0.1', '10.6'],
    ['5.0e3', '2.0e2', '5200'],
    ['-1', '1', '0'],
    ['.5', '-1', '-0.5'],
    ['0', '1e-17', '0.00000000000000001'],
    ['0.02439024390243902', '-0.024390243902439025', '0'],
    ['0x1.8', '0x1p4', '17.5'],
    ['0', '3.3333333333333333333333', '3.33333333333333333'],
  ] as const;
  for (const [a, b, sum] of cases) test(`${a} + ${b} = ${sum}`, () => assert.equal(addDecimals(a, b), sum));

  test('throw for an invalid number', () => {
    for (const text of ['', 'x', '1 ', '0x', '.', '1e', 'nan', '1e99999', '1e-5000'])
      assert.throws(() => addDecimals(text, '1'), /valid float/);
    for (const text of ['inf', '-Infinity']) assert.throws(() => addDecimals(text, '1'), /NaN or Infinity/);
  });
});
