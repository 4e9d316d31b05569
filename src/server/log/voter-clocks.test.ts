import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { VoterClocks } from './voter-clocks.ts';

const day = 86_400_000;

test("the agreed time is the latest one that a majority of the voters' clocks have reached", () => {
  const clock = new HandClock();
  const clocks = new VoterClocks(clock);
  const nowMs = clock.wallMs();
  assert.equal(clocks.agreedMs([1], 1), nowMs, 'alone, this node is the majority');
  assert.equal(clocks.agreedMs([1, 2, 3], 1), undefined, 'one of three says nothing');
  clocks.observePeer(2, nowMs + day);
  assert.equal(clocks.agreedMs([1, 2, 3], 1), nowMs, 'one clock ahead moves nobody');
  assert.equal(clocks.agreedMs([1, 2], 1), nowMs);
  clocks.observePeer(3, nowMs - day);
  assert.equal(clocks.agreedMs([1, 2, 3], 1), nowMs);
  assert.equal(clocks.agreedMs([2, 3], 1), nowMs - day, 'a learner has no say');
  clock.pass(1_000);
  assert.equal(clocks.agreedMs([1, 2, 3], 1), nowMs + 1_000);
  assert.equal(clocks.agreedMs([], 1), undefined);
});

test('setting a clock while the process runs has no effect', () => {
  const clock = new HandClock();
  const clocks = new VoterClocks(clock);
  const nowMs = clock.wallMs();
  clock.wallAheadMs += day;
  assert.equal(clocks.agreedMs([1], 1), nowMs);
  assert.equal(clocks.wallMs(), nowMs);
});

test('the clocks of replaced nodes are removed after some time', () => {
  const clock = new HandClock();
  const clocks = new VoterClocks(clock);
  for (let id = 2; id < 1_000; id++) clocks.observePeer(id, clock.wallMs());
  assert.equal(clocks.agreedMs([2, 3, 4], 1), undefined);
  assert.equal(clocks.agreedMs([997, 998, 999], 1), clock.wallMs());
});
