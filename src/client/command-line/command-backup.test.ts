import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parsePointInTime } from './command-backup.ts';

test('a point in time is a time with its zone, or an age with its unit', () => {
  const nowMs = Date.UTC(2030, 0, 31, 14, 15);
  for (const text of [
    '2030-01-31T14:05:00.000Z',
    '2030-01-31 15:05+01:00',
    '10m',
    '600s',
    '9m60s',
    '10 minutes ago',
    '2030-01-31 14:05:00 UTC',
    '2030-01-31T15:05:00+0100',
    '2030-01-31 09:05 -05',
  ])
    assert.equal(parsePointInTime(text, nowMs), nowMs - 600_000, text);
  for (const text of ['', '10', '-10m', '2030-01-31', '2030-01-31T14:05', '2030-02-30T00:00Z', '2030-13-01T00:00Z'])
    assert.throws(() => parsePointInTime(text, nowMs), /it must be a timestamp with a time zone/, text);
});
