import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WriteLosses } from './write-losses.ts';

test('a renewal counts once, whether a node first applies it or first hears of it', () => {
  const [leader, follower] = [new WriteLosses(), new WriteLosses()];
  for (const atMs of [10, 20]) leader.recordFromLog('reset', atMs);
  follower.merge(leader.last!);
  for (const atMs of [10, 20]) follower.recordFromLog('reset', atMs);
  leader.merge(follower.last!);
  for (const { last } of [leader, follower]) assert.deepEqual(last, { cause: 'reset', atMs: 20, count: 2 });
});

test('members converge on the latest loss, and the count never falls', () => {
  const [old, restarted] = [new WriteLosses(), new WriteLosses()];
  for (const atMs of [10, 20]) old.record('restore-backup', atMs);
  restarted.record('takeover', 30);
  old.merge(restarted.last!);
  restarted.merge(old.last!);
  for (const { last } of [old, restarted]) assert.deepEqual(last, { cause: 'takeover', atMs: 30, count: 2 });
});

test('a witnessed loss counts even if the clock is behind the previous one', () => {
  const losses = new WriteLosses();
  losses.recordFromLog('keep-keys', 5_000);
  losses.record('takeover', 1_000.5);
  assert.deepEqual(losses.last, { cause: 'takeover', atMs: 5_001, count: 2 });
});

test('the warning lasts an hour', () => {
  const losses = new WriteLosses();
  assert.equal(losses.warningAt(0), undefined);
  losses.record('takeover', 1_000);
  assert.match(losses.warningAt(3_600_999)!, /^at 1970-01-01T00:00:01.000Z, the cluster continued .*TAKEOVER/);
  assert.equal(losses.warningAt(3_601_000), undefined);
});
