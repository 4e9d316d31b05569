import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommandType, ReplyType } from '#protocol/commands';
import { HandClock, turn } from '#testing';
import { LogTime } from './log-time.ts';
import { WriteBatcher } from './write-batcher.ts';
import { awaitThrottle } from './write-throttle.ts';

for (const [bytes, expectedMs] of [
  [1, 100],
  [1_048_576, 200],
  [6e6, 300],
] as const)
  test(`a write of ${bytes} bytes waits for a throttled log, but not until it would time out`, async () => {
    const clock = new HandClock();
    const startMs = clock.monotonicMs();
    let waitedMs = 0;
    const propose = async () => {
      waitedMs = clock.monotonicMs() - startMs;
      return [{ type: ReplyType.ok, revision: 1 }];
    };
    const throttle = (batchBytes: () => number) => awaitThrottle(() => true, batchBytes, clock, 500);
    void new WriteBatcher(propose, new LogTime(clock), 1e6, { throttle, clock }).append({
      type: CommandType.set,
      key: Uint8Array.of(1),
      value: new Uint8Array(bytes),
      ttlMs: 0,
      flags: 0,
    });
    for (let step = 0; step < 100; step++) {
      clock.pass(5);
      await turn();
    }
    assert.ok(waitedMs >= expectedMs && waitedMs < expectedMs + 100, `${waitedMs} ms`);
  });
