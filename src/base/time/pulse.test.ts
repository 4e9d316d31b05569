import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pulse } from './pulse.ts';

/** A clock with one timer, because the pulse never needs two. */
class OneTimer {
  #nowMs = 0;
  #timer: { readonly atMs: number; readonly run: () => void } | undefined;

  after(delayMs: number, run: () => void): () => void {
    assert.equal(this.#timer, undefined);
    const timer = { atMs: this.#nowMs + delayMs, run };
    this.#timer = timer;
    return () => {
      if (this.#timer === timer) this.#timer = undefined;
    };
  }

  get isWaiting(): boolean {
    return this.#timer !== undefined;
  }

  pass(byMs: number): void {
    const endMs = this.#nowMs + byMs;
    for (let timer = this.#timer; timer && timer.atMs <= endMs; timer = this.#timer) {
      this.#nowMs = timer.atMs;
      this.#timer = undefined;
      timer.run();
    }
    this.#nowMs = endMs;
  }
}

test('the interval is longer while nothing happens, and short again after something has', () => {
  const clock = new OneTimer();
  const calls: number[] = [];
  let isActive = false;
  let quietMs = 200;
  const run = (passedMs: number): boolean => {
    calls.push(passedMs);
    return isActive;
  };
  const pulse = new Pulse({ clock, intervalMs: 50, quietMs: () => quietMs, quietAfter: 20, run });
  const callsIn = (ms: number): readonly number[] => {
    calls.length = 0;
    clock.pass(ms);
    return calls;
  };
  pulse.start();
  assert.deepEqual(callsIn(1_000), new Array(20).fill(50));
  assert.deepEqual(callsIn(1_000), new Array(5).fill(200));
  isActive = true;
  assert.deepEqual(callsIn(300), [200, 50, 50]);
  isActive = false;
  assert.equal(callsIn(1_000).length, 20);
  quietMs = 70;
  // The next call was planned with the old value.
  assert.deepEqual(callsIn(340), [200, 70, 70]);
  pulse.hurry();
  assert.deepEqual(callsIn(100), [50, 50]);
  pulse.stop();
  pulse.hurry();
  assert.deepEqual(callsIn(1_000), []);
  assert.equal(clock.isWaiting, false);
});
