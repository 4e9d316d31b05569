import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SnapshotRetry } from './snapshot-retry.ts';

test('the delay after a failed snapshot doubles up to a limit, and a success resets it', () => {
  const retry = new SnapshotRetry();
  const nextDelay = (): number => 1 + Array.from({ length: 10_000 }).findIndex(() => retry.advance(true));
  assert.deepEqual(Array.from({ length: 11 }, nextDelay), [6, 12, 24, 48, 96, 192, 384, 768, 1_536, 3_072, 3_072]);
  for (let interval = 0; interval < 10; interval++) assert.equal(retry.advance(false), false);
  assert.equal(nextDelay(), 6);
});
