import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AccessPeriods } from './access-periods.ts';
import { TouchSample } from './touch-sample.ts';

test('ids with the same low bits are each returned once, unless they were forgotten', () => {
  const sample = new TouchSample(new AccessPeriods(() => 1_000));
  for (const id of [1, 4_097, 8_193, 12_289]) sample.note(id);
  sample.forget(1);
  sample.forget(8_193);
  sample.note(4_097);
  assert.deepEqual(
    sample.take(10).sort((a, b) => a - b),
    [4_097, 12_289],
  );
  assert.deepEqual(sample.take(10), []);
});
