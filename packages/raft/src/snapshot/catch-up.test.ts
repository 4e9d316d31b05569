import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CatchUp } from './catch-up.js';

const entryBytes = 10_000;
const budgetEntries = 1_000;

function transferring(): CatchUp {
  const catchUp = new CatchUp({ budgetBytes: () => budgetEntries * entryBytes, silenceMs: 3_000, timeoutMs: 30_000 });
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

test('a follower that soon needs another snapshot does not slow writers again', () => {
  const catchUp = transferring();
  catchUp.onTransferEnd(2, true, 0);
  catchUp.onTransfer(2, 0, 60_000);
  catchUp.onApplied(900, 900 * entryBytes, 60_000);
  assert.equal(catchUp.isThrottled(60_000), false);
});
