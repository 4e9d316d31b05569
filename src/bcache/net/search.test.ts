import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { FormerMembers } from './search.ts';

test('the address of a former member is forgotten after an hour', () => {
  const clock = new HandClock();
  const former = new FormerMembers(clock);
  for (const address of ['a:1', 'b:1']) {
    former.add(address);
    clock.pass(40 * 60_000);
  }
  assert.deepEqual(former.addresses, ['b:1']);
});
