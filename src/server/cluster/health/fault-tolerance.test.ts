import assert from 'node:assert/strict';
import { test } from 'node:test';
import { toleratedFailures } from './fault-tolerance.ts';

/** The voters with the ids up to `running` can commit. */
function tolerated(voters: number, running: number, backupVotes = false, outgoing = 0): number {
  const ids = (length: number): number[] => Array.from({ length }, (_, at) => at + 1);
  const confState = { voters: ids(voters), votersOutgoing: ids(outgoing) };
  return toleratedFailures({
    leader: 1,
    confState,
    canCommit: (id) => id <= running,
    backupVotesFor: () => backupVotes,
    areLinked: () => true,
    mayFailOver: () => false,
    reachesStore: () => true,
  });
}

test('a cluster survives failures as long as a majority of its voters remains', () => {
  assert.deepEqual(
    [1, 2, 3, 4, 5].map((voters) => tolerated(voters, voters)),
    [0, 0, 1, 1, 2],
  );
  assert.deepEqual(
    [4, 3, 2].map((running) => tolerated(5, running)),
    [1, 0, 0],
  );
  assert.equal(tolerated(3, 3, false, 2), 0, 'both halves of a joint configuration count');
});

test('the vote of the backup helps only two voters that both run', () => {
  assert.deepEqual(
    [tolerated(2, 2, true), tolerated(2, 1, true), tolerated(3, 2, true), tolerated(1, 1, true)],
    [1, 0, 0, 0],
  );
});
