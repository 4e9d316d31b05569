import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Message, MessageType, makeMessage, Role } from '../core/message.ts';
import type { RawNode } from '../core/raw-node.ts';
import { LeaderWork } from './busy.ts';
import { BusyAnnouncer } from './own-work.ts';

const timeoutMs = 500;

/** A leader whose log ends at `core.lastIndex`, and one follower. `sent` keeps the messages, so that tests can repeat them. */
function pair() {
  const time = { nowMs: 1_000 };
  const clock = { monotonicMs: () => time.nowMs };
  const core = {
    id: 1,
    term: 2,
    role: Role.leader as Role,
    lastIndex: 5,
    basicStatus: () => core,
    status: () => ({ confState: { voters: [1, 2], votersOutgoing: [], learners: [] } }),
  };
  const follower = new LeaderWork(clock, timeoutMs);
  const sent: Message[] = [];
  const link = { isUp: true };
  const leader = new BusyAnnouncer(clock, timeoutMs, core as unknown as RawNode, (message) => {
    sent.push(message);
    if (link.isUp) follower.onMessage(message);
  });
  /** For how much longer a condition holds, in steps of 10 ms. */
  const lastsMs = (isTrue: () => boolean): number => {
    const startMs = time.nowMs;
    while (isTrue() && time.nowMs - startMs < 60_000) time.nowMs += 10;
    const passedMs = time.nowMs - startMs;
    time.nowMs = startMs;
    return passedMs;
  };
  const waitMs = (): number => lastsMs(() => follower.mayBeRunning(core.term));
  return {
    time,
    core,
    leader,
    follower,
    sent,
    link,
    waitMs,
    excuseMs: () => lastsMs(() => leader.shouldTolerateSilence),
  };
}

test('an announcement lasts for ten timeouts during the work, and as long as the work took after it', () => {
  for (const [workMs, afterMs] of [
    [0, 0],
    [300, 300],
    [4_000, 1_000],
  ] as const) {
    const { time, leader, waitMs, excuseMs } = pair();
    leader.announce();
    assert.deepEqual([waitMs(), excuseMs()], [5_000, 5_000]);
    time.nowMs += workMs;
    leader.onTurnDone(5);
    assert.deepEqual([waitMs(), excuseMs()], [afterMs, timeoutMs + afterMs]);
  }
});

test('the work includes applying its entries, but the wait for their commit excuses no follower', () => {
  const { core, leader, waitMs, excuseMs } = pair();
  leader.announce();
  core.lastIndex = 6;
  leader.onTurnDone(5);
  assert.deepEqual([waitMs(), excuseMs()], [5_000, timeoutMs]);
  core.lastIndex = 7;
  leader.onTurnDone(6);
  assert.equal(waitMs(), 0);
});

test('followers get three times as long as the leader to apply an entry', () => {
  const { leader, excuseMs } = pair();
  leader.announce();
  leader.onLongEntry(700);
  leader.onTurnDone(5);
  assert.equal(excuseMs(), timeoutMs + 2_100);
});

test('work that outlasts its announcement does not keep the leader', () => {
  const { time, leader, excuseMs } = pair();
  leader.announce();
  time.nowMs += 5_000;
  leader.onTurnDone(5);
  assert.equal(excuseMs(), 0);
});

test('late messages neither end newer work nor begin work that has ended', () => {
  const { leader, follower, sent, waitMs } = pair();
  leader.announce();
  leader.onTurnDone(5);
  const [begin, end] = sent as [Message, Message];
  follower.onMessage(begin);
  assert.equal(waitMs(), 0);
  leader.announce();
  follower.onMessage(end);
  follower.onMessage(makeMessage(MessageType.heartbeat, 2, { from: 1, term: 2 }));
  assert.equal(waitMs(), 5_000);
});

test('a lost end is repeated', () => {
  const { leader, link, waitMs } = pair();
  leader.announce();
  link.isUp = false;
  leader.onTurnDone(5);
  link.isUp = true;
  leader.tick();
  assert.equal(waitMs(), 0);
});

test('a held announcement is renewed until its release', () => {
  const { time, leader, waitMs } = pair();
  leader.announce();
  const release = leader.hold();
  for (let left = 10; left > 0; left--) {
    time.nowMs += 1_000;
    leader.tick();
    leader.onTurnDone(5);
    assert.equal(waitMs(), 5_000);
  }
  release();
  leader.onTurnDone(5);
  assert.equal(waitMs(), 1_000);
});

test('an announcement without an end lasts for ten timeouts, and none beyond its term', () => {
  const { time, core, follower, waitMs } = pair();
  for (const rejectHint of [1, 2]) {
    time.nowMs += 1_000;
    follower.onMessage(makeMessage(MessageType.heartbeat, 2, { from: 1, term: 2, reject: true, rejectHint }));
    follower.onMessage(makeMessage(MessageType.heartbeat, 2, { from: 1, term: 2 }));
    assert.equal(waitMs(), 5_000);
  }
  core.term = 3;
  assert.equal(waitMs(), 0);
});
