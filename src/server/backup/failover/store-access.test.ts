import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { type Announcement, encodeTags } from '../../cluster/gossip/announcement.ts';
import type { LeaseState } from '../lease/writer-lease.ts';
import { StoreAccess } from './store-access.ts';

/** A leader and its follower. Each call of `leader.start` is one check. */
function twoMembers() {
  const clock = new HandClock();
  let tags = new Map<string, string>();
  const announce = (change: Partial<Announcement>): void => {
    tags = new Map(Object.entries(encodeTags({ raftId: 1, ...change })));
  };
  const lease = { state: 'valid' as LeaseState, checkState: (): LeaseState => lease.state };
  const silence = { isOutage: false };
  const errors = new Map<string, Error>();
  const accessOf = (term: number | undefined): StoreAccess =>
    new StoreAccess(
      {
        clock,
        lease: term === undefined ? { checkState: () => 'valid' } : lease,
        node: { leaderTerm: () => term, cluster: () => 'c' },
        replica: { log: { leader: () => 1, status: () => ({ confState: { voters: [1, 2] } }) } },
        localNode: { membersOf: () => [{ tags }], announce },
        tasks: { errors, repeat: (_name: string, _interval: unknown, run: () => void) => run() },
        timing: { pollMs: 1_000, stepDownMs: 4_000 },
      } as never,
      silence,
      () => false,
    );
  const leader = accessOf(1);
  const tagAfter = (ms: number): string | undefined => {
    clock.pass(ms);
    leader.start();
    return tags.get('store');
  };
  return { clock, lease, silence, errors, tagAfter, follower: accessOf(undefined) };
}

test('a follower has the lease state of its leader, but waits only a limited time for a confirmation', () => {
  const { clock, lease, tagAfter, follower } = twoMembers();
  for (const state of ['confirming', 'valid', 'expired', 'confirming'] as const) {
    lease.state = state;
    assert.equal(tagAfter(0), state === 'expired' ? state : undefined);
    assert.equal(follower.checkLeaseState(), state);
    assert.equal(follower.isLeaderFailing, state !== 'valid');
    clock.pass(19_999);
    assert.equal(follower.checkLeaseState(), state);
  }
  clock.pass(1);
  assert.equal(follower.checkLeaseState(), 'expired');
});

test('a leader tells its follower of an outage of the object store, and of its end', () => {
  const { silence, tagAfter, follower } = twoMembers();
  silence.isOutage = true;
  assert.deepEqual([tagAfter(1_000), follower.isLeaderFailing], ['failing', true]);
  silence.isOutage = false;
  assert.deepEqual([tagAfter(1_000), follower.isLeaderFailing], [undefined, false]);
});

test('a follower learns of a failed task that is no reason for another leader', () => {
  const { errors, tagAfter, follower } = twoMembers();
  errors.set('snapshot', new Error('the bucket is full'));
  for (let check = 0; check < 10; check++) assert.equal(tagAfter(1_000), undefined);
  assert.equal(follower.isLeaderFailing, true);
});

test('a leader whose uploads keep failing reports that, although its polls are answered', () => {
  const { errors, tagAfter } = twoMembers();
  errors.set('upload', new Error('access denied'));
  assert.deepEqual([60_000, 1_000, 1_000, 1_000].map(tagAfter), [undefined, undefined, undefined, 'failing']);
  errors.clear();
  assert.equal(tagAfter(1_000), undefined);
});
