import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { HandClock } from '#testing';
import { LogTime } from './log-time.ts';

test('the first stamp of a cluster is the wall clock', () => {
  const clock = new HandClock();
  assert.equal(new LogTime(clock).stamp(), clock.wallMs());
});

test('stamps increase with the monotonic clock, also if the wall clock is set back by an hour', () => {
  const clock = new HandClock();
  const time = new LogTime(clock);
  const first = time.stamp();
  clock.pass(1000);
  assert.equal(time.stamp(), first + 1000);
  clock.wallAheadMs -= 3_600_000;
  const before = time.stamp();
  clock.pass(1000);
  const after = time.stamp();
  assert.ok(
    after >= before + 500 && after < before + 1000,
    'it goes on slower than real time until the wall catches up',
  );
});

test('after an error into the future is corrected, log time runs at half speed until the wall clock has reached it', () => {
  const clock = new HandClock();
  clock.wallAheadMs += 100_000;
  const time = new LogTime(clock);
  time.stamp();
  clock.wallAheadMs -= 100_000;
  for (let i = 0; i < 210; i++) {
    clock.pass(1000);
    time.stamp();
  }
  assert.equal(time.stamp(), clock.wallMs());
});

test('a new leader continues from the last applied stamp', () => {
  const clock = new HandClock();
  const time = new LogTime(clock);
  time.observe(clock.wallMs() + 60_000);
  assert.equal(time.nowMs(), clock.wallMs() + 60_000);
  clock.pass(100);
  assert.equal(time.nowMs(), clock.wallMs() - 100 + 60_000 + 50);
});

/** The log time of a restarted process that has read an old stamp from its log. */
function restarted(
  agreedAheadMs: () => number | undefined,
  { downMs = 25_000 } = {},
): { clock: HandClock; time: LogTime; lastMs: number } {
  const clock = new HandClock();
  const lastMs = clock.wallMs() - downMs;
  const time = new LogTime(clock, () => {
    const aheadMs = agreedAheadMs();
    return aheadMs === undefined ? undefined : clock.monotonicMs() + aheadMs;
  });
  time.observe(lastMs);
  return { clock, time, lastMs };
}

test('after a time in which no node ran, the first new stamp includes it', () => {
  const { clock, time } = restarted(() => clock.wallAheadMs);
  assert.equal(time.nowMs(), clock.wallMs());
  assert.equal(time.knownMs(), 0, 'it does not know yet, so it tells nobody');
  assert.equal(time.stamp(), clock.wallMs());
  assert.equal(time.knownMs(), clock.wallMs());
});

test('after a restart, a wall clock that differs from the majority changes log time only slowly', () => {
  for (const agreed of [() => undefined, () => -1e9]) {
    const { clock, time, lastMs } = restarted(agreed);
    clock.wallAheadMs += 86_400_000;
    clock.pass(1_000);
    assert.equal(time.stamp(), lastMs + 2_000);
  }
});

test('a change of the wall clock while the process runs does not change log time at once', () => {
  const { clock, time } = restarted(() => clock.wallAheadMs);
  const first = time.stamp();
  clock.wallAheadMs += 86_400_000;
  clock.pass(10);
  assert.equal(time.stamp(), first + 20);
});

test('only a process that has just started accepts log time from a peer', () => {
  const { clock, time, lastMs } = restarted(() => clock.wallAheadMs);
  time.observePeer(0);
  time.observePeer(lastMs + 5_000);
  assert.equal(time.nowMs(), lastMs + 5_000, 'the cluster ran on, with its clock behind');
  time.observePeer(lastMs + 9_000);
  assert.equal(time.nowMs(), lastMs + 5_000);
});

test('a recent stamp of the leader shows the current log time, an old one does not', () => {
  const { clock, time, lastMs } = restarted(() => clock.wallAheadMs);
  time.observe(lastMs + 10_000);
  assert.equal(time.knownMs(), 0);
  time.observe(clock.wallMs() - 400);
  assert.equal(time.knownMs(), clock.wallMs());
});

test('an entry that is applied long after it was written does not set log time back', () => {
  const clock = new HandClock();
  const time = new LogTime(clock);
  const first = time.stamp();
  // Its leader failed before the entry was committed. The next one was elected 17 seconds later.
  clock.pass(17_000);
  time.observe(first + 50);
  assert.equal(time.nowMs(), first + 17_000);
  assert.equal(time.stamp(), first + 17_000);
});

test('a node whose clock runs much faster than that of the leader keeps the log time of the leader', () => {
  const clock = new HandClock();
  const time = new LogTime(clock);
  const first = time.stamp();
  // Because its wall clock is ahead, its own log time would run at double speed.
  clock.wallAheadMs += 3_600_000;
  for (let passedMs = 100; passedMs <= 60_000; passedMs += 100) {
    clock.pass(300);
    time.observe(first + passedMs);
    if (passedMs % 1_000 === 0) time.correct(first + passedMs, 0);
  }
  assert.equal(time.stamp(), first + 60_001);
});

test('a follower that applies entries after a pause does not stamp faster than real time as the leader', () => {
  for (const idleMs of [0, 100_000]) {
    const clock = new HandClock();
    const time = new LogTime(clock);
    time.observePeer(clock.wallMs());
    clock.pass(idleMs);
    const writtenMs = clock.wallMs();
    clock.pass(5_000);
    time.observe(writtenMs + 1);
    time.observe(writtenMs + 2);
    const first = time.stamp();
    clock.pass(10_000);
    assert.equal(time.stamp() - first, 10_000);
  }
});

test('a time that was long on its way does not leave a new process behind its right clock', () => {
  const heard = restarted(() => undefined);
  heard.time.observePeer(heard.clock.wallMs() - 2_000);
  const agreed = restarted(() => agreed.clock.wallAheadMs - 2_000);
  for (const { clock, time } of [heard, agreed]) assert.equal(time.stamp(), clock.wallMs());
});

test('a round trip sets log time back only as far as it proves, and never below an applied stamp', () => {
  const clock = new HandClock();
  const time = new LogTime(clock);
  const first = time.stamp();
  clock.pass(10_000);
  time.correct(first + 7_000, 3_000);
  assert.equal(time.nowMs(), first + 10_000, 'the response may have been late');
  time.correct(first + 5_000, 99);
  assert.equal(time.nowMs(), first + 5_100);
  time.observe(first + 5_050);
  time.correct(first + 4_000, 0);
  assert.equal(time.stamp(), first + 5_050);
});

test('stamps never decrease, whatever the clocks do, and nowMs has no side effects', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.record({ mono: fc.nat(5000), wall: fc.integer({ min: -1e7, max: 1e7 }), seen: fc.nat(1e6) })),
      (steps) => {
        const clock = new HandClock();
        const time = new LogTime(clock);
        let last = 0;
        for (const step of steps) {
          clock.stand(step.mono);
          clock.wallAheadMs += step.wall - step.mono;
          if (step.seen % 3 === 0) time.observe(last + step.seen);
          const now = time.nowMs();
          assert.equal(time.nowMs(), now);
          const stamp = time.stamp();
          assert.ok(stamp >= last);
          assert.equal(stamp, now);
          last = stamp;
        }
      },
    ),
  );
});

test('a late stamp of an earlier leader does not set the time of a node back', () => {
  for (const wallAheadMs of [0, 3_600_000]) {
    const clock = new HandClock();
    const time = new LogTime(clock);
    const first = time.stamp();
    clock.wallAheadMs += wallAheadMs;
    clock.pass(30_000);
    time.observe(first + 15_000);
    assert.equal(time.nowMs(), first + 30_000, `with a wall clock that is ${wallAheadMs} ms ahead`);
  }
});
