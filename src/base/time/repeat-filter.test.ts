import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { RepeatFilter, repeatAfterMs } from './repeat-filter.ts';

test('a repeated line is logged once a minute, and a different one immediately', () => {
  const clock = new HandClock();
  const repeats = new RepeatFilter(clock);
  assert.equal(repeats.tryRecord('a'), true);
  assert.equal(repeats.tryRecord('b'), true);
  clock.pass(repeatAfterMs - 1);
  assert.equal(repeats.tryRecord('a'), false);
  clock.pass(1);
  assert.equal(repeats.tryRecord('a'), true);
  assert.equal(repeats.tryRecord('a'), false, 'it was said again just now');
});

test('at most 64 different lines are logged per minute', () => {
  const clock = new HandClock();
  const repeats = new RepeatFilter(clock);
  const said = (from: number): number =>
    Array.from({ length: 1_000 }, (_, i) => repeats.tryRecord(`line ${from + i}`)).filter((isNew) => isNew).length;
  assert.equal(said(0), 64);
  clock.pass(repeatAfterMs - 1);
  assert.equal(said(1_000), 0);
  clock.pass(1);
  assert.equal(said(2_000), 64);
});
