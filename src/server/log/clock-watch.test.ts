import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createClockWatch, minDurationMs, warningIntervalMs } from './clock-watch.ts';
import { LogTime } from './log-time.ts';

const hourMs = 3_600_000;

/** A leader that stamps an entry and checks its clock once a second. */
function startLeader() {
  let elapsedMs = 0;
  let offsetMs = 0;
  const clock = { monotonicMs: () => elapsedMs, wallMs: () => 1e12 + elapsedMs + offsetMs };
  const time = new LogTime(clock);
  const warnings: string[] = [];
  const check = createClockWatch(time, clock, { warn: (_, message) => void warnings.push(message) });
  const pass = (ms: number): void => {
    for (const endMs = elapsedMs + ms; elapsedMs < endMs; elapsedMs += 1_000) {
      time.stamp();
      check();
    }
  };
  pass(60_000);
  return { warnings, pass, setClock: (byMs: number) => (offsetMs += byMs) };
}

for (const [byMs, difference] of [
  [hourMs, /clock is 35\d\d s ahead of the cluster's time/],
  [-hourMs, /clock is 35\d\d s behind the cluster's time/],
] as const)
  test(`a clock that is set by ${byMs} ms causes a warning at a limited rate, until log time has reached it`, () => {
    const { warnings, pass, setClock } = startLeader();
    setClock(byMs);
    pass(warningIntervalMs);
    assert.equal(warnings.length, 1);
    assert.match(warnings[0]!, difference);
    pass(warningIntervalMs);
    assert.equal(warnings.length, 2);
    pass(2 * hourMs);
    warnings.length = 0;
    pass(hourMs);
    assert.deepEqual(warnings, []);
  });

test('a small or brief difference causes no warning', () => {
  const { warnings, pass, setClock } = startLeader();
  setClock(-4_000);
  pass(60_000);
  setClock(hourMs);
  pass(minDurationMs / 2);
  setClock(-hourMs);
  pass(60_000);
  assert.deepEqual(warnings, []);
});

test('a pause does not count toward the duration of a difference', () => {
  let elapsedMs = 0;
  const clock = { monotonicMs: () => elapsedMs, wallMs: () => 1e12 + elapsedMs };
  const time = new LogTime(clock);
  const check = createClockWatch(time, clock, { warn: (_, message) => assert.fail(message) });
  check();
  elapsedMs += 2 * minDurationMs;
  // A peer sent this during the pause.
  time.observePeer(clock.wallMs() - 7_000);
  for (; elapsedMs < 60_000; elapsedMs += 1_000) check();
});
