import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RaftError } from '../errors.ts';
import { type PendingProposal, PendingProposals } from './pending.ts';

/** Adds a proposal at (`index`, `term`) and records its result. */
function propose(
  pending: PendingProposals<string>,
  index: number,
  term: number,
  results: string[],
): PendingProposal<string> {
  return pending.add(
    index,
    term,
    0,
    100,
    (reply) => results.push(`${index}/${term}: ${reply}`),
    (error) => results.push(`${index}/${term}: ${error.code}`),
  );
}

test('the entry that is applied at its index settles a proposal: its own entry, or another one', () => {
  const pending = new PendingProposals<string>();
  const results: string[] = [];
  for (const index of [5, 6, 8]) propose(pending, index, 2, results);
  pending.onApplied(4, 2, 'before');
  pending.onApplied(5, 2, 'five');
  pending.onApplied(6, 3, 'six');
  pending.onApplied(7, 3, 'seven');
  assert.deepEqual(results, ['5/2: five', '6/2: lost']);
  assert.equal(pending.size, 1);
});

test('a proposal is lost only when another entry is applied at its index, not when it is overwritten (Raft §5.4.2, figure 8)', () => {
  const pending = new PendingProposals<string>();
  const results: string[] = [];
  propose(pending, 5, 2, results);
  pending.onLeadershipEnded(1000);
  // This node is leader again and has another entry at the same index. But the old entry may still be committed through
  // another node.
  propose(pending, 5, 4, results);
  assert.deepEqual(results, []);
  pending.onApplied(5, 2, 'the old one');
  assert.deepEqual(results, ['5/2: the old one', '5/4: lost']);
});

test('after the end of the leadership, a proposal waits for some time; then its outcome is unknown', () => {
  const pending = new PendingProposals<string>();
  const results: string[] = [];
  propose(pending, 5, 2, results);
  propose(pending, 6, 2, results);
  pending.onLeadershipEnded(50);
  pending.onApplied(5, 2, 'five');
  pending.expire(49, () => new RaftError('unknown-outcome', 'late'));
  assert.deepEqual(results, ['5/2: five']);
  pending.expire(50, () => new RaftError('unknown-outcome', 'late'));
  assert.deepEqual(results, ['5/2: five', '6/2: unknown-outcome']);
  assert.equal(pending.size, 0);
});

test('the outcome of proposals that a snapshot covers is unknown', () => {
  const pending = new PendingProposals<string>();
  const results: string[] = [];
  for (const index of [5, 6, 7]) propose(pending, index, 2, results);
  pending.onSnapshotInstalled(6);
  assert.deepEqual(results, ['5/2: unknown-outcome', '6/2: unknown-outcome']);
  assert.equal(pending.size, 1);
});

test('an aborted proposal keeps its place in the queue and is settled once', () => {
  const pending = new PendingProposals<string>();
  const results: string[] = [];
  const aborted = propose(pending, 5, 2, results);
  propose(pending, 6, 2, results);
  pending.abort(aborted, new RaftError('aborted', 'no patience'));
  pending.onApplied(5, 2, 'five');
  pending.onApplied(6, 2, 'six');
  assert.deepEqual(results, ['5/2: aborted', '6/2: six']);
});

test('a hundred thousand proposals are settled in order, and the queue stays small', () => {
  const pending = new PendingProposals<number>();
  let sum = 0;
  for (let index = 1; index <= 100_000; index++) {
    pending.add(index, 1, 0, 1, (reply) => (sum += reply), assert.fail);
    if (index > 10) pending.onApplied(index - 10, 1, 1);
  }
  assert.equal(sum, 99_990);
  assert.equal(pending.size, 10);
});
