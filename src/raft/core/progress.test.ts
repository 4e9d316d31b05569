import assert from 'node:assert/strict';
import { test } from 'node:test';
import { emptyConfiguration } from './configuration.ts';
import { Progress, ProgressState } from './progress.ts';
import { Tracker } from './tracker.ts';

function replicating(matchIndex: number): Progress {
  const progress = new Progress(2, matchIndex + 1, false, 8, 1000);
  progress.acknowledge(matchIndex);
  progress.becomeReplicate();
  return progress;
}

test('while replicating, the next index advances with each append, up to the inflight limit', () => {
  const progress = replicating(5);
  progress.recordAppend(3, 30, 4);
  assert.deepEqual([progress.nextIndex, progress.matchIndex, progress.inflights.count], [9, 5, 1]);
  progress.acknowledge(8);
  progress.inflights.freeTo(8);
  assert.deepEqual([progress.matchIndex, progress.inflights.count], [8, 0]);
});

test('an acknowledgement that arrives after a later one changes nothing', () => {
  const progress = replicating(5);
  assert.equal(progress.acknowledge(4), false);
  assert.deepEqual([progress.matchIndex, progress.nextIndex], [5, 6]);
});

test('a rejection of an entry that is known to be stored is ignored as old', () => {
  const progress = replicating(5);
  progress.recordAppend(3, 30, 5);
  assert.equal(progress.recordRejection(5, 2), false);
  assert.equal(progress.recordRejection(3, 2), false);
  assert.equal(progress.nextIndex, 9);
  assert.equal(progress.recordRejection(8, 5), true);
  assert.equal(progress.nextIndex, 6);
});

test('a rejection of an earlier probe is ignored as old', () => {
  const progress = new Progress(2, 10, false, 8, 1000);
  progress.recordAppend(1, 10, 5);
  assert.equal(progress.recordRejection(7, 3), false);
  assert.deepEqual([progress.nextIndex, progress.isPaused], [10, true]);
  assert.equal(progress.recordRejection(9, 3), true);
  assert.deepEqual([progress.nextIndex, progress.isPaused], [4, false]);
});

test('a hint never moves the next index into the stored part of the log, nor forward', () => {
  const progress = new Progress(2, 10, false, 8, 1000);
  progress.acknowledge(6);
  progress.nextIndex = 10;
  assert.equal(progress.recordRejection(9, 2), true);
  assert.equal(progress.nextIndex, 7);
  progress.nextIndex = 10;
  assert.equal(progress.recordRejection(9, 50), true);
  assert.equal(progress.nextIndex, 9);
});

test('after a snapshot, probing starts behind it; after a failed one, behind the last matching entry', () => {
  const progress = new Progress(2, 10, false, 8, 1000);
  progress.becomeSnapshot(20);
  assert.deepEqual([progress.isPaused, progress.nextIndex], [true, 21]);
  progress.becomeProbe();
  assert.deepEqual([progress.state, progress.nextIndex, progress.pendingSnapshot], [ProgressState.probe, 21, 0]);
  progress.becomeSnapshot(30);
  progress.pendingSnapshot = 0;
  progress.becomeProbe();
  assert.equal(progress.nextIndex, 1);
});

test('a commit index is sent only if it can advance that of the member', () => {
  const progress = replicating(5);
  progress.recordAppend(2, 10, 3);
  assert.equal(progress.canUseCommit(3), false, 'it was sent already');
  assert.equal(progress.canUseCommit(4), true);
  progress.recordAppend(0, 0, 7);
  assert.equal(progress.canUseCommit(9), false, 'the member has nothing beyond what was covered');
});

test('a member that a change removes and adds again gets new progress; others keep theirs', () => {
  const tracker = new Tracker(8, 1000);
  const configuration = { ...emptyConfiguration, voters: [1, 2] };
  tracker.switchTo({ configuration, left: new Set() }, 0);
  for (const member of tracker.members) member.acknowledge(5);
  tracker.switchTo({ configuration, left: new Set([2]) }, 9);
  assert.deepEqual([tracker.matchIndex(1), tracker.matchIndex(2), tracker.get(2)?.nextIndex], [5, 0, 9]);
});

test('a new member counts as active until the first quorum check', () => {
  const tracker = new Tracker(8, 1000);
  tracker.switchTo({ configuration: { ...emptyConfiguration, voters: [1, 2, 3] }, left: new Set() }, 0);
  assert.equal(tracker.isQuorumActive(), true);
  for (const member of tracker.members) member.isExcused = member.id === 1;
  assert.equal(tracker.isQuorumActive(), false);
});
