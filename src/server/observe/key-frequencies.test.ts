import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { HandClock } from '#testing';
import { KeyFrequencies } from './key-frequencies.ts';

test('among a million keys, no other one gets the count of a busy key', () => {
  const frequencies = new KeyFrequencies();
  frequencies.start(new HandClock());
  const key = new Uint8Array(8);
  const keyOf = (id: number): Uint8Array => {
    for (let at = 7, left = id; at >= 0; at--, left = Math.floor(left / 10)) key[at] = 0x30 + (left % 10);
    return key;
  };
  const usesOf = (id: number): number => (id % 10_000 === 0 ? 1_000 : 1);
  for (let id = 0; id < 1_000_000; id++) for (let use = usesOf(id); use > 0; use--) frequencies.add(keyOf(id));
  for (let id = 0; id < 1_000_000; id++) {
    const excess = frequencies.countOf(keyOf(id)) - usesOf(id);
    if (excess < 0 || excess > 10) assert.fail(`the count of ${id} is wrong by ${excess}`);
  }
});

test('counts are shared with other threads, halved each minute, and forgotten at the next start', () => {
  const clock = new HandClock();
  const main = new KeyFrequencies();
  const other = new KeyFrequencies(main.buffer);
  assert.equal(other.isOn, false);
  main.start(clock);
  assert.equal(other.isOn, true);
  for (let use = 0; use < 100; use++) other.add(utf8('key'));
  clock.pass(120_000);
  assert.equal(main.countOf(utf8('key')), 25);
  main.stop();
  assert.equal(other.isOn, false);
  main.start(clock);
  assert.equal(main.countOf(utf8('key')), 0);
});
