import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulateLatency } from './latency.ts';

const zones = { hopMs: 0.35, syncMs: 2, workload: 'set' } as const;

test('writes do not wait for the slow disk of a lease holder', async () => {
  for (const slowSyncMs of [15, 30]) {
    const { meanMs } = await simulateLatency({ ...zones, hasReaders: true, slowSyncMs, calls: 100 });
    assert.ok(meanMs < 4, `${meanMs} ms`);
  }
});

test('one slow disk delays no request on any node', async () => {
  for (const slow of ['leader', 'follower'] as const) {
    const traffic = { workload: 'page', at: 'all', hasReaders: true, rate: 20, calls: 60 } as const;
    const { p99Ms } = await simulateLatency({ ...zones, ...traffic, slow, slowSyncMs: 500 });
    assert.ok(p99Ms < 50, `${p99Ms} ms with a slow ${slow}`);
  }
});

test('a lease holder that pauses repeatedly delays few writes', async () => {
  const { meanMs } = await simulateLatency({
    ...zones,
    syncMs: 0,
    hasReaders: true,
    pauseMs: 50,
    rate: 50,
    calls: 200,
  });
  assert.ok(meanMs < 3, `${meanMs} ms`);
});

test('a commit index that arrives during a sync causes no further sync', async () => {
  const { syncsPerCall } = await simulateLatency({ ...zones, slow: 'leader', slowSyncMs: 15 });
  assert.ok(syncsPerCall <= 3, `${syncsPerCall} syncs`);
});

test('with reads at lease, only the two writes of a page take network hops', async () => {
  const { meanMs } = await simulateLatency({ hopMs: 1, syncMs: 0, workload: 'page', readsAtLease: true });
  assert.equal(Math.round(meanMs), 8);
});
