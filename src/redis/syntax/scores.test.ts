import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { parseScoreRange } from './scores.ts';

test('a bound of negative zero equals zero', () => {
  for (const zero of ['-0', '-0.0', '-0e5', '-1e-999'])
    assert.deepEqual(parseScoreRange(utf8(`(${zero}`), utf8(zero)), {
      by: 'score',
      min: { value: 0, isOpen: true },
      max: { value: 0, isOpen: false },
    });
});
