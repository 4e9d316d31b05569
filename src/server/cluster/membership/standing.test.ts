import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GossipMember } from './membership-view.ts';
import { hasDeadVoter, isVoteNeeded, type VoterView } from './standing.ts';

/**
 * A letter for each voter: it runs (`r`), is down (`d`) or stops (`s`). This node is the first one, or else a learner.
 */
function standingOf(voters: string, isLearner = false): VoterView {
  const ids = [...voters].map((_, at) => at + 1);
  const member = (raftId: number) =>
    ({ raftId, status: 'alive', mayVote: true, voterLimit: 5, isStopping: voters[raftId - 1] === 's' }) as GossipMember;
  return {
    selfId: isLearner ? 9 : 1,
    leader: 1,
    confState: { voters: ids, learners: [9] },
    gossip: [...ids, 9].map(member),
    ensureConnected: ({ raftId }) => voters[raftId - 1] !== 'd',
  };
}

test('a new member waits while a dead voter lowers what the cluster survives', () => {
  const waits = (all: string[], isLearner = false) => all.filter((one) => hasDeadVoter(standingOf(one, isLearner)));
  assert.deepEqual(waits(['r', 'rr', 'rrr', 'rrd', 'rrrd', 'rrrrd', 'rrrdd']), ['rrrd', 'rrrdd']);
  assert.deepEqual(waits(['rrd', 'rrrrr', 'rrrrd'], true), ['rrd', 'rrrrd']);
});

test('a vote is needed while a voter is down and the others that stay are no majority', () => {
  const all = ['s', 'sr', 'srr', 'srd', 'ssd', 'sdd', 'ssr', 'srrrd', 'srrdd', 'ssrrd'];
  assert.deepEqual(
    all.filter((one) => isVoteNeeded(standingOf(one))),
    ['srd', 'srrdd'],
  );
  assert.equal(isVoteNeeded(standingOf('rrd', true)), false);
  for (const two of ['ssr', 'ssrrd', 'ssrdd']) assert.ok(isVoteNeeded({ ...standingOf(two), selfId: 2 }), two);
});
