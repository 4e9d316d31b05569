import assert from 'node:assert/strict';
import { test } from 'node:test';
import { alignToBeat, withBeat } from './aligned-clock.ts';
import type { Clock } from './clock.ts';

test('periodic timers fire together, also if they are a little early or late', () => {
  /** When a timer fires that starts at `nowMs`. */
  const fires = (nowMs: number, delayMs: number): number => nowMs + alignToBeat(nowMs, delayMs);
  for (const nowMs of [1_000, 1_003, 1_100, 1_179])
    assert.deepEqual(
      [200, 1_000, 5_000].map((delayMs) => Math.floor(fires(nowMs, delayMs))),
      [1_200, 2_000, 6_000],
      `started at ${nowMs}`,
    );
  assert.equal(fires(1_500, 2_000), 3_000, 'whole seconds fire at whole seconds');
  assert.equal(fires(1_199, 200), 1_400, 'one that was early does not fire twice');
  for (const delayMs of [0, 50, 300]) assert.equal(alignToBeat(1_003, delayMs), delayMs, 'other intervals are exact');
});

/** A clock with a beat. `pass` advances the time, and returns when timers of the underlying clock have fired. */
function make(): { readonly clock: Clock; readonly pass: (untilMs: number) => readonly number[] } {
  let nowMs = 30;
  const timers = new Set<{ readonly atMs: number; readonly run: () => void }>();
  const after: Clock['after'] = (delayMs, run) => {
    const timer = { atMs: nowMs + delayMs, run };
    timers.add(timer);
    return () => void timers.delete(timer);
  };
  const pass = (untilMs: number): readonly number[] => {
    const fired: number[] = [];
    for (;;) {
      const [timer] = [...timers].sort((a, b) => a.atMs - b.atMs);
      if (timer === undefined || timer.atMs > untilMs) return fired;
      timers.delete(timer);
      nowMs = timer.atMs;
      fired.push(nowMs);
      timer.run();
    }
  };
  const every = (): never => assert.fail('not aligned');
  return { clock: withBeat({ monotonicMs: () => nowMs, wallMs: () => 0, after, every }, 0), pass };
}

test('all periodic timers share one timer, which only fires for beats with calls', () => {
  const { clock, pass } = make();
  const calls: string[] = [];
  const every = (intervalMs: number): (() => void) =>
    clock.every(intervalMs, () => void calls.push(`${intervalMs} at ${clock.monotonicMs()}`));
  every(1_000);
  every(2_000);
  const stop = every(400);
  assert.deepEqual(pass(1_100), [400, 800, 1_000]);
  stop();
  assert.deepEqual(pass(3_000), [1_200, 2_000, 3_000]);
  assert.deepEqual(calls, ['400 at 400', '400 at 800', '1000 at 1000', '2000 at 2000', '1000 at 2000', '1000 at 3000']);
});

test('a call that throws stops neither its own timer nor the other calls of its beat', () => {
  const { clock, pass } = make();
  const calls: string[] = [];
  clock.every(200, () => {
    if (calls.push('first') === 1) throw new Error('once');
  });
  clock.every(200, () => void calls.push('second'));
  assert.throws(() => pass(200), /once/);
  pass(400);
  assert.deepEqual(calls, ['first', 'second', 'first', 'second']);
});
