import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { until } from '#testing';
import { codeOf, TestCluster } from './test/cluster.ts';

test('a new leader can commit although its follower has more uncommitted entries than it may leave unapplied', async () => {
  await using cluster = new TestCluster({ maxUnappliedBytes: 10_000 });
  const leader = await cluster.bootstrap(3);
  await leader.propose(utf8('first=1'));
  await until('all have applied it', () => [2, 3].every((id) => cluster.map(id).values.has('first')));
  cluster.network.filter = (_from, to) => to !== 1;
  void codeOf(leader.propose(utf8(`large=${'v'.repeat(20_000)}`)));
  await until('both followers have the entry', () => [2, 3].every((id) => cluster.node(id).stats().logBytes > 20_000));
  await cluster.stop(1);
  await cluster.write('last=1');
  await until('both have applied the last entry', () => [2, 3].every((id) => cluster.map(id).values.has('last')));
  assert.equal(cluster.map(2).values.get('large')?.length, 20_000);
});
