import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { SharedBudget } from '#base';
import { HandClock } from '#testing';
import { decompress } from './compression.ts';

test('a message is decompressed only when the memory of all clients has room for it', async () => {
  const budget = new SharedBudget({ maxBytes: 1_000_000, clock: new HandClock() });
  const packed = gzipSync(Buffer.alloc(300_000));
  const shares = Array.from({ length: 20 }, () => budget.open(() => {}));
  const results = shares.map((share) => decompress(packed, 'gzip', 400_000, share));
  assert.equal((await results[0])?.length, 300_000);
  assert.ok(budget.usedBytes >= 300_000 && budget.usedBytes <= budget.maxBytes);
  for (const share of shares) share.close();
  assert.equal((await Promise.all(results)).at(-1), undefined);
  assert.equal(budget.usedBytes, 0);
});
