import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PipelineLimit } from '#base';
import { seeds } from '#testing';
import { simulateBurst, simulateSlowDisk, simulateStall } from './run.ts';

test('a node that can keep up slows no client, and keeps the writes of those that leave early', async (t) => {
  const halve = t.mock.method(PipelineLimit.prototype, 'halve');
  const untestedSyncsMs = new Set([5, 100, 600]);
  for (const seed of seeds({ missing: () => [...untestedSyncsMs].map((ms) => `syncs of ${ms} ms`) })) {
    const { options, violation } = await simulateSlowDisk(seed);
    untestedSyncsMs.delete(options.syncMs);
    assert.deepEqual([violation, halve.mock.callCount()], [undefined, 0], `seed ${seed}`);
  }
});

test('the check finds a limit that throttles the clients of a slow disk', async (t) => {
  t.mock.getter(PipelineLimit.prototype, 'depth', () => 2);
  assert.match((await simulateSlowDisk(5)).violation ?? '', /taken longer/);
});

test('the limit ends after a stall of the disks in which clients have timed out', async (t) => {
  for (const seed of seeds()) {
    const result = await simulateStall(seed);
    t.diagnostic(JSON.stringify(result));
    assert.ok(result.timeouts > 0 && result.recoveryMs < 25_000, JSON.stringify(result));
  }
});

for (const protocol of ['redis', 'grpc'] as const)
  test(`a burst ends (${protocol})`, async (t) => {
    for (const seed of seeds()) {
      const result = await simulateBurst(seed, protocol);
      t.diagnostic(JSON.stringify(result));
      assert.ok(result.timeouts > 0 && result.recoveryMs < 60_000, JSON.stringify(result));
    }
  });

test('without the limit, resent commands keep a burst going', async (t) => {
  t.mock.method(PipelineLimit.prototype, 'halve', () => {});
  assert.equal((await simulateBurst(2, 'redis')).recoveryMs, Number.POSITIVE_INFINITY);
});
