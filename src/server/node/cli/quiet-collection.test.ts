import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { collectWhenQuiet } from './quiet-collection.ts';

const mib = 1_048_576;

/** Returns a function that lets a process run for some seconds, and returns the number of collections so far. */
function start(heapBytes = 20 * mib) {
  const clock = new HandClock();
  let cpuMs = 0;
  let bytes = 80 * mib;
  let collections = 0;
  collectWhenQuiet(clock, { cpuMs: () => cpuMs, residentBytes: () => bytes, heapBytes: () => heapBytes }, () => {
    collections++;
  });
  return (seconds: number, { share = 0.01, growthBytes = 0 } = {}): number => {
    bytes += growthBytes;
    for (let second = 0; second < seconds; second++) {
      cpuMs += 1_000 * share;
      clock.pass(1_000);
    }
    return collections;
  };
}

test('a process that has grown collects once when it becomes quiet, and not while it is busy', () => {
  const run = start();
  assert.deepEqual([run(100), run(100, { share: 0.05, growthBytes: 30 * mib }), run(5), run(600)], [0, 0, 1, 1]);
});

test('a process that grows slowly collects at most once a minute', () => {
  const run = start();
  const growth = { growthBytes: 7 * mib };
  assert.deepEqual([run(5, growth), run(5, growth), run(5, growth), run(50, growth), run(5)], [0, 1, 1, 1, 2]);
});

test('a large heap is left to V8, because the pause would be long', () => {
  assert.equal(start(65 * mib)(100, { growthBytes: 30 * mib }), 0);
});
