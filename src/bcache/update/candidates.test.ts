import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { BusMember } from '../bus/bus.ts';
import { candidatesOf } from './candidates.ts';

const member = (id: string, startedMs?: number, protocol = 3): BusMember => ({
  id,
  address: '',
  protocol,
  ...(startedMs === undefined ? {} : { startedMs }),
});

test('a new member coordinates nothing before all others know it', () => {
  const members = [member('a', 1_000), member('b', 2_000), member('new', 50_000)];
  assert.deepEqual(candidatesOf('a', members, 55_000), { ids: ['a', 'b'], untilMs: 60_000 });
  assert.deepEqual(candidatesOf('new', members, 60_000), { ids: ['a', 'b', 'new'], untilMs: Infinity });
});

test('in a new cluster the oldest member coordinates alone, and joins do not change that', () => {
  const members = [member('b', 2_000), member('a', 1_000)];
  assert.deepEqual(candidatesOf('b', members, 3_000).ids, ['a']);
  assert.deepEqual(candidatesOf('c', [...members, member('c', 2_500)], 3_000).ids, ['a']);
});
