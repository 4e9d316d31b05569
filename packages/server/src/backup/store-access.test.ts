import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '@dcache/testing';
import { memberTags } from '../members/member-tags.js';
import { StoreAccess } from './store-access.js';
import type { LeaseState } from './writer-lease.js';

test('a follower has the lease state of its leader, but waits only a limited time for a confirmation', () => {
  const clock = new HandClock();
  const tags = new Map<string, string | undefined>([[memberTags.raftId, '1']]);
  const accessOf = (term: number | undefined, state: LeaseState): StoreAccess =>
    new StoreAccess(
      {
        clock,
        lease: { state, hasExpired: state !== 'valid' },
        node: { leaderTerm: () => term, cluster: () => 'c' },
        group: { log: { leader: () => 1 } },
        localNode: { membersOf: () => [{ tags }], setStoreAccess: (tag?: string) => tags.set(memberTags.store, tag) },
        tasks: { errors: new Map(), repeat: (_name: string, _interval: unknown, run: () => void) => run() },
        chain: { polls: 0 },
        timing: { confirmMs: 4_000, leaseMs: 9_000, stepDownMs: 4_000 },
      } as never,
      () => false,
    );
  const follower = accessOf(undefined, 'valid');
  for (const state of ['confirming', 'valid', 'expired', 'confirming'] as const) {
    accessOf(1, state).start();
    assert.equal(follower.leaseState, state);
    clock.pass(12_999);
    assert.equal(follower.leaseState, state);
  }
  clock.pass(1);
  assert.equal(follower.leaseState, 'expired');
});
