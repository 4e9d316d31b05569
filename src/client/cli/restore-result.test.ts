import assert from 'node:assert/strict';
import { test } from 'node:test';
import { exitCodeOfRestore } from './restore-result.ts';

test('a restore is incomplete if entries did not fit, but not if they expired or newer writes replaced them', () => {
  const whole = { restored: 5, expired: 1, skipped: 1, evicted: 0, dropped: 0 };
  assert.deepEqual([whole, { ...whole, dropped: 1 }, { ...whole, evicted: 1 }].map(exitCodeOfRestore), [0, 7, 7]);
});
