import assert from 'node:assert/strict';
import { test } from 'node:test';
import { continuationOf } from './continuation.ts';
import { BacklogState } from './stream-codec.ts';

function continues(members: number, isOnlyVoter: boolean, ...standings: (keyof typeof BacklogState)[]): boolean {
  const start = { term: 1, number: 5, coveredIndex: 0 };
  const slice = { after: start, start, batches: [] };
  const reports = standings.map((name) => ({ backlogState: BacklogState[name], slice }));
  return continuationOf({ term: 2, members, isOnlyVoter, publishingIndex: 0, reports }) !== undefined;
}

test('only the survivor of two voters continues the stream from its own backlog', () => {
  assert.equal(continues(2, true, 'complete'), true);
  assert.equal(continues(2, true, 'incomplete'), false);
  assert.equal(continues(2, false, 'complete'), false);
  assert.equal(continues(3, true, 'complete'), false);
});

test('after a restart, the only voter does not trust the backlog of its learner', () => {
  assert.equal(continues(2, true, 'incomplete', 'complete'), false);
});
