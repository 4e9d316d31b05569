import assert from 'node:assert/strict';
import { test } from 'node:test';
import { durationMs } from './duration.ts';

test('a duration is a number with a unit, or a number of milliseconds', () => {
  const rows = {
    '1500': 1_500,
    '250ms': 250,
    '1.5s': 1_500,
    '5m': 300_000,
    '2 h': 7_200_000,
    '1w': 604_800_000,
    '-1d': -864e5,
    '5 min': 300_000,
    '1h30m': 5_400_000,
    '1 hour 30 minutes': 5_400_000,
    '2 days': 172_800_000,
    '1m500ms': 60_500,
    '-1h30m': -5_400_000,
  };
  for (const [text, ms] of Object.entries(rows)) assert.equal(durationMs(text), ms, text);
  for (const text of [
    '',
    's',
    '1x',
    '1.s',
    '1e3',
    '1s2',
    'Infinity',
    '5S',
    '-',
    '1h30',
    '1 constructor',
    '1h-30m',
    '1,5h',
  ])
    assert.equal(durationMs(text), undefined, text);
});

test('the parsing time is proportional to the length of the text, also if it is not a duration', () => {
  // With quadratic time, this test would take hours.
  assert.equal(durationMs(`1${' '.repeat(10_000_000)}x`), undefined);
  assert.equal(durationMs(`${' '.repeat(10_000_000)}1${' '.repeat(10_000_000)}`), 1);
});
