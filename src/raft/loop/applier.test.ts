import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock, utf8 } from '#base';
import { turn, until } from '#testing';
import { TestCluster } from '../test/cluster.ts';

test('the log keeps a batch until its last slice is applied, because an election reads it', async () => {
  let spentMs = 0;
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + spentMs };
  await using cluster = new TestCluster({ clock, trailingBytes: 1024, electionTicks: 1_000 });
  await cluster.start(1, { clock: systemClock, bootstrap: { context: utf8('n1') } });
  const leader = await cluster.leader();
  const follower = await cluster.addVoter(leader, 2);
  await until('the follower votes', () => follower.status().confState.voters.length === 2);
  const map = cluster.map(2);
  const apply = map.apply.bind(map);
  map.apply = (entry) => {
    // Each entry ends its slice, and takes an election timeout.
    spentMs += 10_000;
    return apply(entry);
  };
  const count = 20;
  const writes = Promise.allSettled(
    Array.from({ length: count }, (_, key) => leader.propose(utf8(`${key}=${'x'.repeat(1024)}`))),
  );
  while (map.applied.length < count) {
    assert.doesNotThrow(() => follower.mayAskWitness);
    await turn();
  }
  await writes;
  const { firstIndex, appliedIndex } = follower.status();
  assert.ok(firstIndex >= appliedIndex, 'the log is compacted after the batch');
});
