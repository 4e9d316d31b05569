import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { withHedging } from './hedged-storage.ts';
import type { ObjectStorage } from './storage.ts';

/** An object store that swallows all requests of its first seconds. */
function stalling(stallMs: number, isUrgent = false) {
  const clock = new HandClock();
  const endMs = clock.monotonicMs() + stallMs;
  const counts = { sent: 0, answered: 0 };
  const send = (): Promise<unknown> => {
    counts.sent++;
    return clock.monotonicMs() < endMs ? new Promise(() => {}) : Promise.resolve(counts.answered++);
  };
  const hedging = { clock, stalledMs: 1_000, isUrgent: () => isUrgent, isRestoring: () => false };
  return { clock, counts, storage: withHedging({ get: send, put: send } as unknown as ObjectStorage, hedging) };
}

test('a small request outlives a stall of several seconds, before the failover timeout ends', async () => {
  const { clock, counts, storage } = stalling(6_000);
  const request = storage.get('handover');
  clock.pass(7_000);
  assert.equal(counts.answered, 1);
  await request;
  clock.pass(60_000);
  assert.equal(counts.answered, 1);
});

test('a bulk transfer gets one copy, and only if it is urgent', () => {
  for (const isUrgent of [false, true]) {
    const { clock, counts, storage } = stalling(Number.POSITIVE_INFINITY, isUrgent);
    void storage.get('parts/1');
    void storage.put('log/1', { chunks: [new Uint8Array(2 ** 20)] });
    clock.pass(60_000);
    assert.equal(counts.sent, isUrgent ? 4 : 2);
  }
});
