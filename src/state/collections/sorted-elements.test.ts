import assert from 'node:assert/strict';
import { test } from 'node:test';
import { logSortRules } from './sorted-elements.ts';

test('the log reads the numbers of SORT as all released versions do', () => {
  const cases = [
    ['\xa0 1.5', 1.5],
    ['-0x1.8p1', -3],
    ['-inf', Number.NEGATIVE_INFINITY],
    ['0xep-2000', 0],
    ['0x1p-2000', undefined],
    ['0x0p2000', undefined],
    [`0x1${'0'.repeat(300)}p-1200`, undefined],
    ['1\0', undefined],
    [' ', undefined],
    [`${'1'.repeat(4_000_000)}x`, undefined],
    [`0x${'1'.repeat(4_000_000)}x`, undefined],
  ] as const;
  for (const [text, value] of cases) assert.equal(logSortRules.toNumber(text), value, text.slice(0, 20));
});
