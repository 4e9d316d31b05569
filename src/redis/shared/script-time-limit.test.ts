import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startTimeLimit } from './script-time-limit.ts';

/** The time at which a script is ended, and how often it was announced. `keysAt` gives the keys that it has used by a time. */
function endOf(
  keysAt: (ms: number) => number,
  timeoutMs?: number,
  largestSize = 0,
): { endMs: number; announcements: number } {
  let [nowMs, announcements] = [0, 0];
  const options = { monotonicMs: () => nowMs, timeoutMs, announceBusy: () => void announcements++ };
  const poll = startTimeLimit(
    options,
    () => keysAt(nowMs),
    () => largestSize,
  );
  assert.throws(
    () => {
      for (; nowMs < 1e6; nowMs += 10) poll();
    },
    { code: 'timeout', message: /--script-timeout/ },
  );
  return { endMs: Math.round(nowMs / 100) * 100, announcements };
}

test('an endless loop ends after the timeout, and other nodes are told that this one is busy', () => {
  assert.deepEqual(
    endOf(() => 1),
    { endMs: 1_000, announcements: 10 },
  );
  assert.deepEqual(
    endOf(() => 1, 30),
    { endMs: 100, announcements: 0 },
  );
});

test('work on new keys does not count, and earns at most as much time again for what follows', () => {
  assert.equal(endOf((ms) => 100 * Math.min(ms, 6_000)).endMs, 13_000);
  assert.equal(endOf((ms) => 5_000 * Math.min(ms, 200)).endMs, 1_400);
});

test('a script cannot extend its time by using a new key now and then', () => {
  assert.equal(endOf((ms) => ms / 10).endMs, 1_000);
});

test('a script has the time to read a large collection before it uses further keys', () => {
  assert.equal(endOf(() => 1, 1_000, 1_000_000).endMs, 6_000);
});
