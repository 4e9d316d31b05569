import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommandType, ReplyType } from '@dcache/protocol/commands';
import { HandClock, turn } from '@dcache/testing';
import { GroupCommit } from './group-commit.js';
import { LogTime } from './log-time.js';
import { awaitThrottle } from './write-throttle.js';

test('a write waits for a throttled log, but not until it would time out', async () => {
  const clock = new HandClock();
  const startMs = clock.monotonicMs();
  let waitedMs = 0;
  const propose = async () => {
    waitedMs = clock.monotonicMs() - startMs;
    return [{ type: ReplyType.ok, revision: 1 }];
  };
  const throttle = () => awaitThrottle(() => true, clock, 500);
  void new GroupCommit(propose, new LogTime(clock), 1e6, { throttle, clock }).append({ type: CommandType.clear });
  for (let step = 0; step < 100; step++) {
    clock.pass(5);
    await turn();
  }
  assert.ok(waitedMs >= 100 && waitedMs < 200, `${waitedMs} ms`);
});
