import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { until } from '#testing';
import { codeOf, retry, TestCluster } from './test/cluster.ts';

test('a single node creates a cluster at once, and applies proposals in order', async () => {
  await using cluster = new TestCluster();
  const node = await cluster.bootstrap(1);
  assert.equal(await node.propose(utf8('a=1')), undefined);
  const replies = await Promise.all(['a=2', 'a=3', 'b=1'].map((text) => node.propose(utf8(text))));
  assert.deepEqual(replies, ['1', '2', undefined]);
  assert.deepEqual(cluster.map(1).applied, ['a=1', 'a=2', 'a=3', 'b=1']);
  assert.deepEqual(
    cluster.map(1).memberships.map(({ context }) => context),
    ['n1'],
  );
  assert.deepEqual(node.status().confState.voters, [1]);
});

test('three nodes apply the same entries, and new nodes start as learners (thesis §4.2.1)', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(3);
  await Promise.all(Array.from({ length: 100 }, (_, i) => leader.propose(utf8(`k${i}=${i}`))));
  await until('both followers have applied all', () => [2, 3].every((id) => cluster.map(id).applied.length === 100));
  for (const id of [2, 3]) {
    assert.deepEqual(cluster.map(id).applied, cluster.map(1).applied);
    assert.deepEqual(cluster.node(id).status().confState.voters, [1, 2, 3]);
    assert.equal(cluster.node(id).status().leader, 1);
  }
  assert.equal(await codeOf(cluster.node(2).propose(utf8('x=1'))), 'not-leader');
});

test('a linearizable read sees every write that was acknowledged before it, also on a follower (thesis §6.4)', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(3);
  for (let i = 0; i < 20; i++) {
    await leader.propose(utf8(`k=${i}`));
    const { commitIndex } = leader.status();
    const index = await cluster.node(2).readBarrier('linearizable');
    assert.ok(index >= commitIndex, `the read index ${index} is older than the commit index ${commitIndex}`);
    assert.equal(cluster.map(2).values.get('k'), String(i));
    assert.ok(cluster.node(2).status().appliedIndex >= index);
  }
});

test('any node answers a read in an idle cluster', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(3);
  await leader.propose(utf8('k=1'));
  const { commitIndex } = leader.status();
  await until('both followers have applied what is committed', () =>
    [2, 3].every((id) => cluster.node(id).status().appliedIndex === commitIndex),
  );
  for (const id of [1, 2, 3]) assert.equal(await cluster.node(id).readBarrier('linearizable'), commitIndex);
});

test('all reads of one turn share one quorum round', async () => {
  await using cluster = new TestCluster();
  await cluster.bootstrap(3);
  const before = cluster.node(2).stats().readRounds;
  await Promise.all(Array.from({ length: 1000 }, () => cluster.node(2).readBarrier('linearizable')));
  assert.equal(cluster.node(2).stats().readRounds, before + 1);
});

test('lease reads need no quorum round while the lease is valid, on the leader and on a follower (thesis §6.4.1)', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(3);
  await leader.readBarrier('lease');
  assert.equal(leader.isLeaseValid(), true);
  const rounds = leader.stats().readRounds;
  await Promise.all(Array.from({ length: 100 }, () => leader.readBarrier('lease')));
  assert.ok(leader.stats().readRounds <= rounds + 1);
  const follower = cluster.node(2);
  await until('the follower has a lease', () => {
    follower.renewLease();
    return follower.isLeaseValid();
  });
});

test('leadership is transferred to the requested node, and the request ends the lease of that term (thesis §3.10)', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(3);
  await leader.readBarrier('lease');
  const handed = leader.transferLeadership(3);
  assert.equal(leader.isLeaseValid(), false);
  await handed;
  assert.equal((await cluster.leader()).id, 3);
  await until('the old leader follows the new one', () => leader.status().leader === 3);
  assert.equal(await codeOf(leader.propose(utf8('a=1'))), 'not-leader');
  assert.equal(await codeOf(leader.transferLeadership(2)), 'not-leader');
});

test('a read that was sent to the old leader goes to the new one without waiting for its retry', async () => {
  // The read would be retried after an election timeout, which is longer than its own timeout.
  await using cluster = new TestCluster({ electionTicks: 6_000, readTimeoutMs: 20_000 });
  const leader = await cluster.bootstrap(3);
  await cluster.node(2).readBarrier('linearizable');
  cluster.network.cut(1, 2);
  const read = cluster.node(2).readBarrier('linearizable');
  await leader.transferLeadership(3);
  assert.ok((await read) > 0);
});

test('a node that needs compacted entries gets a snapshot in pieces, then the log', async () => {
  await using cluster = new TestCluster({ trailingEntries: 10, snapshotChunkBytes: 50, snapshotWindow: 3 });
  const leader = await cluster.bootstrap(1);
  for (let i = 0; i < 300; i++) await leader.propose(utf8(`key${i}=${i}`));
  assert.ok(leader.status().firstIndex > 250);
  const sent: unknown[] = [];
  leader.on('snapshot-sent', (event) => sent.push(event.to));
  await cluster.addVoter(leader, 2);
  await leader.propose(utf8('last=1'));
  await until('the newcomer has the last write', () => cluster.map(2).values.has('last'));
  assert.deepEqual([...cluster.map(2).values].sort(), [...cluster.map(1).values].sort());
  assert.equal(cluster.map(2).restores, 1);
  assert.deepEqual(sent, [2]);
  assert.equal(cluster.map(1).openSnapshots, 0);
  assert.equal(cluster.node(2).stats().snapshotsInstalled, 1);
  assert.deepEqual(cluster.node(2).status().confState, leader.status().confState);
});

test('a removed voter no longer counts, and the last voter cannot be removed', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(3);
  await leader.changeMembership({ type: 'remove', id: 3 });
  await cluster.stop(3);
  await leader.changeMembership({ type: 'remove', id: 2 });
  await cluster.stop(2);
  await leader.propose(utf8('a=1'));
  assert.equal(await codeOf(leader.changeMembership({ type: 'remove', id: 1 })), 'refused');
  assert.deepEqual((await leader.changeMembership({ type: 'remove', id: 2 })).voters, [1]);
});

test('a leader that removes itself steps down when the other nodes have the change', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(3);
  await leader.changeMembership({ type: 'remove', id: 1 });
  const next = await cluster.leader([2, 3]);
  await until('two voters are left', () => next.status().confState.voters.length === 2);
  await next.propose(utf8('a=1'));
  assert.notEqual(leader.status().role, 'leader');
});

test('the cluster continues without an isolated leader, which later receives the missing entries', async () => {
  await using cluster = new TestCluster();
  const old = await cluster.bootstrap(3);
  cluster.network.isolate(1);
  const next = await cluster.leader([2, 3]);
  await next.propose(utf8('a=new'));
  cluster.network.heal();
  await until('the old leader has the new write', () => cluster.map(1).values.get('a') === 'new');
  assert.equal(old.status().role, 'follower');
});

test('a proposal whose entry was replaced by another leader fails with lost, and may be repeated', async () => {
  await using cluster = new TestCluster({ outcomeTimeoutMs: 60_000, proposalTimeoutMs: 60_000 });
  const old = await cluster.bootstrap(3);
  cluster.network.isolate(1);
  const lost = old.propose(utf8('a=old'));
  const next = await cluster.leader([2, 3]);
  await next.propose(utf8('a=new'));
  await next.propose(utf8('b=new'));
  cluster.network.heal();
  assert.equal(await codeOf(lost), 'lost');
});

test('after a loss of leadership, an undecided proposal soon fails with unknown-outcome', async () => {
  await using cluster = new TestCluster();
  const old = await cluster.bootstrap(3);
  cluster.network.isolate(1);
  assert.equal(await codeOf(old.propose(utf8('a=never'))), 'unknown-outcome');
  assert.notEqual(old.status().role, 'leader');
});

test('stopping a node settles all pending operations, and later ones are refused', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(3);
  cluster.network.isolate(1);
  const waiting = [
    leader.propose(utf8('a=1')),
    leader.readBarrier('linearizable'),
    leader.changeMembership({ type: 'remove', id: 3 }),
  ];
  await leader.stop();
  assert.deepEqual(await Promise.all(waiting.map(codeOf)), ['unknown-outcome', 'stopped', 'unknown-outcome']);
  assert.equal(await codeOf(leader.propose(utf8('a=1'))), 'stopped');
  assert.equal(await codeOf(leader.readBarrier('lease')), 'stopped');
});

test('an aborted proposal is rejected at once, and later proposals get their own results', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(1);
  const abort = new AbortController();
  const aborted = leader.propose(utf8('a=1'), { signal: abort.signal });
  const after = leader.propose(utf8('a=2'));
  abort.abort();
  assert.equal(await codeOf(aborted), 'aborted');
  assert.equal(await after, '1');
});

test('an exception in the state machine stops the node with an event', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(1);
  cluster.map(1).apply = () => {
    throw new Error('cannot apply');
  };
  const fatal = new Promise<Error>((resolve) => leader.once('fatal', resolve));
  const proposal = leader.propose(utf8('a=1'));
  assert.match((await fatal).message, /applying entry \d+ threw/);
  assert.equal(await codeOf(proposal), 'unknown-outcome');
  assert.equal(await codeOf(leader.propose(utf8('a=1'))), 'stopped');
});

test('a follower that has missed an election reports the new term of the same leader', async () => {
  await using cluster = new TestCluster();
  const first = await cluster.bootstrap(2);
  // A learner does not campaign, so it keeps its leader however long it hears nothing.
  const learner = await cluster.start(3);
  let reported: unknown;
  learner.on('leader-change', (change) => (reported = change));
  await first.changeMembership({ type: 'add-learner', id: 3 });
  await until('it follows', () => reported !== undefined);
  cluster.network.filter = (_, to) => to !== 3;
  for (const id of [2, 1])
    await retry(async () => {
      const leader = await cluster.leader();
      if (leader.id !== id) await leader.transferLeadership(id);
      assert.equal((await cluster.leader()).id, id);
    });
  cluster.network.filter = undefined;
  await cluster.write('a=1');
  await until('it has the write', () => cluster.map(3).values.has('a'));
  const { leader, term } = learner.status();
  assert.deepEqual(reported, { leader, term });
});
