import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UploadRate } from './upload-rate.ts';

const calls = (...sizes: readonly number[]) => sizes.map((requestBytes) => ({ requestBytes }));

test('the estimate assumes a slow link until an upload has succeeded, and again after a failure', () => {
  const rate = new UploadRate();
  assert.equal(rate.estimateMs(calls(320_000)), 10_000);
  rate.record(960_000, 10, true);
  assert.equal(rate.estimateMs(calls(320_000)), 10);
  rate.record(960_000, 10, false);
  assert.equal(rate.estimateMs(calls(320_000)), 10_000);
});

test('large requests delay the oldest call, but small ones do not', () => {
  const rate = new UploadRate();
  assert.deepEqual([rate.estimateMs([]), rate.estimateMs(calls(32, 32_000, 320_000, 320_000))], [0, 20_001]);
});

test('a call that has moved from another server does not rely on the measured rate', () => {
  const rate = new UploadRate();
  rate.record(960_000, 10, true);
  assert.equal(rate.estimateMs([{ requestBytes: 320_000, hasMoved: true }, ...calls(320_000)]), 10_010);
});
