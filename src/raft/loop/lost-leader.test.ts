import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Role } from '../core/message.ts';
import { LostLeader } from './lost-leader.ts';

/** How often node 2 campaigns during the succession of node 1, if it stays a candidate with these rejections. */
function campaigns(voters: readonly number[], rejectedVotes: number): number {
  let count = 0;
  const status = () => ({ confState: { voters } });
  const core = { id: 2, leader: 1, role: Role.candidate, rejectedVotes, status, campaign: () => count++ };
  const lostLeader = new LostLeader(core as never, { storage: { isFull: false } } as never);
  lostLeader.mark();
  while (lostLeader.tick(/* isPromised */ false));
  return count;
}

test('a candidate campaigns again at its turn only if the vote is split', () => {
  assert.deepEqual([campaigns([1, 2, 3], 0), campaigns([1, 2, 3], 1)], [0, 4]);
  assert.deepEqual([campaigns([1, 2, 3, 4, 5], 1), campaigns([1, 2, 3, 4, 5], 2)], [0, 4]);
  assert.equal(campaigns([1, 2], 0), 0);
});
