import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CatchUp } from './catch-up.ts';

const entryBytes = 10_000;
const budgetEntries = 1_000;

function transferring(warnings: string[] = []): CatchUp {
  const logger = { warn: (_: unknown, message: string) => void warnings.push(message) };
  const catchUp = new CatchUp({
    budgetBytes: () => budgetEntries * entryBytes,
    silenceMs: 3_000,
    timeoutMs: 30_000,
    logger,
  });
  catchUp.onTransfer(2, 0, 0);
  return catchUp;
}

test('a follower that is five times slower than the writers catches up within the budget', () => {
  const catchUp = transferring();
  let index = 0;
  let matchIndex = 0;
  let writtenMs = 0;
  for (let nowMs = 0; !catchUp.isIdle; nowMs++) {
    if (!catchUp.isThrottled(nowMs)) {
      catchUp.onApplied(++index, entryBytes, nowMs);
      writtenMs = nowMs;
    }
    if (nowMs < 20_000) catchUp.onAck(2, nowMs);
    else if (nowMs === 20_000) catchUp.onTransferEnd(2, true, nowMs);
    else if (nowMs % 5 === 0) catchUp.onProgress([{ id: 2, matchIndex: ++matchIndex }], nowMs);
    assert.ok(index - matchIndex <= 1.2 * budgetEntries && nowMs - writtenMs < 500 && nowMs < 40_000, `at ${nowMs} ms`);
  }
  assert.ok(index - matchIndex < 20);
});

test('a silent follower does not slow writers, and loses its entries at twice the budget', () => {
  const catchUp = transferring();
  catchUp.onApplied(2_000, 2_000 * entryBytes, 0);
  assert.deepEqual([catchUp.isThrottled(1_000), catchUp.isThrottled(4_000), catchUp.keptAfter], [true, false, 0]);
  catchUp.onApplied(2_001, entryBytes, 4_000);
  assert.ok(catchUp.isIdle);
});

test('a follower slows writers for three snapshots within ten minutes, but not for a fourth', () => {
  const catchUp = transferring();
  const throttles = [1, 2, 3, 20].map((minute) => {
    const nowMs = minute * 60_000;
    catchUp.onTransferEnd(2, true, nowMs);
    catchUp.onTransfer(2, 0, nowMs);
    catchUp.onApplied(900, 900 * entryBytes, nowMs);
    return catchUp.isThrottled(nowMs);
  });
  assert.deepEqual(throttles, [true, true, false, true]);
});

test('a warning names the reason why a follower has lost its entries', () => {
  const warnings: string[] = [];
  for (const nowMs of [1_000, 4_000]) transferring(warnings).onApplied(2_001, 2_001 * entryBytes, nowMs);
  assert.match(warnings[0]!, /clients are writing faster than it can receive/);
  assert.match(warnings[1]!, /stopped acknowledging/);
});
