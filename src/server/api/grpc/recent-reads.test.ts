import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RecentReads } from './recent-reads.ts';

test('reads are kept until their client has the response, or until other sessions need the memory', () => {
  const recent = new RecentReads(35_000);
  const results = [[{ value: new Uint8Array(10_000), revision: 1, expiresAtMs: 0, flags: 0 }]];
  const stamp = (session: number, sequence: number, lowestUnanswered = 1) => ({ session, sequence, lowestUnanswered });
  const has = (session: number, sequence: number) => recent.get(stamp(session, sequence), () => {}) === results;
  for (const one of [stamp(1, 1), stamp(1, 2), stamp(1, 3, 2), stamp(2, 1)]) recent.add(one, results);
  assert.deepEqual([has(1, 1), has(1, 2), has(1, 3), has(2, 1)], [false, true, true, true]);
  recent.add(stamp(3, 1), results);
  assert.deepEqual([has(1, 3), has(2, 1), has(3, 1)], [false, true, true]);
});
