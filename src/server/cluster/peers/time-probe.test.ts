import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { LogTime } from '../../log/log-time.ts';
import { TimeProbe } from './time-probe.ts';

/** A leader and its follower, which begin with the same log time. */
function pair() {
  const requests: Uint8Array[] = [];
  const [leader, follower] = [true, false].map((isLeader) => {
    const clock = new HandClock();
    const time = new LogTime(clock);
    const sendFrame = (_to: number, _kind: number, frame: Uint8Array) => (requests.push(frame) > 0 ? 'sent' : 'busy');
    const links = { sendFrame };
    time.stamp();
    return { clock, time, probe: new TimeProbe({ links, log: { isLeader, leader: () => 1 }, time, clock }) };
  });
  return {
    ...{ leader: leader!, follower: follower!, requests },
    pass: (ms: number): void => {
      for (const { clock } of [leader!, follower!]) clock.pass(ms);
    },
    apply: (stampMs: number): void => {
      follower!.time.observe(stampMs);
      follower!.probe.check(stampMs);
    },
  };
}

test('a follower adopts the log time of a leader whose clock was set back', () => {
  const { leader, follower, requests, pass, apply } = pair();
  leader.clock.wallAheadMs -= 3_600_000;
  pass(600_000);
  const stampMs = leader.time.stamp();
  apply(stampMs);
  apply(stampMs);
  assert.equal(requests.length, 1);
  follower.probe.receive(1, leader.probe.handleRequest(requests[0]!));
  assert.equal(follower.time.stamp(), stampMs + 1);
});

test('a late entry and a late response leave a right clock as it is', () => {
  const { leader, follower, requests, pass, apply } = pair();
  pass(10);
  const stampMs = leader.time.stamp();
  pass(5_000);
  apply(stampMs);
  const response = leader.probe.handleRequest(requests[0]!);
  pass(5_000);
  follower.probe.receive(1, response);
  assert.equal(follower.time.stamp(), follower.clock.wallMs());
});

test('a follower asks nothing about a recent stamp', () => {
  const { leader, requests, pass, apply } = pair();
  const stampMs = leader.time.stamp();
  pass(100);
  apply(stampMs);
  assert.deepEqual(requests, []);
});
