import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { HandClock } from '#testing';
import { EngineCache } from './engine-cache.ts';
import type { EngineLink } from './engine-link.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as (options?: { readonly type: 'minor' }) => void;

test('the request of a finished batch is freed without a full garbage collection', async () => {
  const link = { runScript: async () => null, isCluster: false };
  const cache = new EngineCache(link as unknown as EngineLink, new HandClock(), () => []);
  const runBatch = async (): Promise<void> => {
    // A caller refers to its request, which has about 80 KB here.
    const caller = { failsFast: true, leftAtMs: undefined, checkedAtMs: 0, request: new Array(10_000).fill(0.5) };
    await cache.read(Uint8Array.of(1), { caller, order: { hasDuplicate: false } });
  };
  await runBatch();
  collect();
  const startBytes = process.memoryUsage().heapUsed;
  for (let batch = 0; batch < 40; batch++) {
    await runBatch();
    collect({ type: 'minor' });
  }
  const keptBytes = process.memoryUsage().heapUsed - startBytes;
  assert.ok(keptBytes < 1_000_000, `${keptBytes} bytes are still in use`);
});
