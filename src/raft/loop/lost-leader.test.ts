import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Role } from '../core/message.ts';
import { LostLeader } from './lost-leader.ts';

interface Election {
  readonly id?: number;
  readonly role?: Role;
  readonly voters?: readonly number[];
  readonly rejectedVotes?: number;
}

/** How often a node campaigns after it has lost node 1 and a new term has begun. */
function campaigns({ id = 2, role = Role.candidate, voters = [1, 2, 3], rejectedVotes = 0 }: Election): number {
  let count = 0;
  const status = () => ({ confState: { voters } });
  const campaign = (): void => {
    count++;
    core.role = Role.preCandidate;
  };
  const core = { id, leader: 1, term: 5, role, rejectedVotes, status, campaign };
  const lostLeader = new LostLeader(core as never, { storage: { isFull: false } } as never);
  lostLeader.mark();
  core.term++;
  for (let tick = 0; tick < 20; tick++) lostLeader.tick(/* isPromised */ false);
  return count;
}

test('a candidate campaigns again only if the vote is split', () => {
  const rejections = (voters: number[], counts: number[]) =>
    counts.map((rejectedVotes) => campaigns({ voters, rejectedVotes }));
  assert.deepEqual(rejections([1, 2, 3], [0, 1]), [0, 1]);
  assert.deepEqual(rejections([1, 2, 3, 4, 5], [1, 2]), [0, 1]);
  assert.deepEqual(rejections([1, 2], [0]), [0]);
});

test('only the first successor resolves a split vote, so that a slow link does not split it again', () => {
  assert.equal(campaigns({ id: 3, rejectedVotes: 1 }), 0);
});

test('a node that has voted does not interrupt that election at its turn', () => {
  for (const id of [2, 3]) assert.equal(campaigns({ id, role: Role.follower }), 0);
});
