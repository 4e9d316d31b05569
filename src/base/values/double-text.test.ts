import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatDouble } from './double-text.ts';

test('numbers are written as Redis 7.4 writes them', () => {
  const texts = [
    '0 -0 1000 0.1 19.99 0.30000000000000004 123456789012.5 0.000015 0.000001 1e-7 1.23456e-4 -1.23456789e-5 5e-324',
    '100000000000000000 -4611686018427387904 4611686018427390000 123456789012345690000000 1e+21 -1.2345678e+25',
  ];
  for (const text of texts.join(' ').split(' ')) assert.equal(formatDouble(Number(text)), text);
  assert.deepEqual([1 / 0, -1 / 0].map(formatDouble), ['inf', '-inf']);
});
