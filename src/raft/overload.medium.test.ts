import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, utf8 } from '#base';
import { HandClock, until } from '#testing';
import { type Entry, EntryType, MessageType, makeMessage } from './core/message.ts';
import { Applier, ownTurnBytes } from './loop/applier.ts';
import { codeOf, TestCluster, TextMap } from './test/cluster.ts';

test('proposals above the limit fail with busy, and the earlier ones still succeed (decision 10)', async () => {
  await using cluster = new TestCluster({ maxPendingProposals: 10 });
  const leader = await cluster.bootstrap(1);
  const codes = await Promise.all(Array.from({ length: 30 }, (_, i) => codeOf(leader.propose(utf8(`k${i}=${i}`)))));
  assert.equal(codes.filter((code) => code === 'resolved').length, 10);
  assert.equal(codes.filter((code) => code === 'busy').length, 20);
  assert.equal(await codeOf(leader.propose(utf8('after=1'))), 'resolved');
});

test('proposals fail with busy if there are too many uncommitted bytes', async () => {
  await using cluster = new TestCluster({ maxUncommittedBytes: 10_000 });
  const leader = await cluster.bootstrap(3);
  cluster.network.isolate(1);
  const waiting: Promise<string>[] = [];
  const value = 'v'.repeat(1000);
  for (let i = 0; i < 30; i++) waiting.push(codeOf(leader.propose(utf8(`k${i}=${value}`))));
  const busy = waiting.slice(20);
  assert.deepEqual([...new Set(await Promise.all(busy))], ['busy']);
  cluster.network.heal();
  await Promise.all(waiting);
});

test('a proposal above the size limit fails with too-large, and an empty one throws a TypeError', async () => {
  await using cluster = new TestCluster({ maxProposalBytes: 100 });
  const leader = await cluster.bootstrap(1);
  assert.equal(await codeOf(leader.propose(new Uint8Array(101))), 'too-large');
  await assert.rejects(leader.propose(new Uint8Array(0)), TypeError);
});

test('reads above the limit fail with busy', async () => {
  await using cluster = new TestCluster({ maxPendingReads: 5 });
  const leader = await cluster.bootstrap(3);
  const codes = await Promise.all(Array.from({ length: 8 }, () => codeOf(leader.readBarrier('linearizable'))));
  assert.deepEqual(codes.sort(), ['busy', 'busy', 'busy', 'resolved', 'resolved', 'resolved', 'resolved', 'resolved']);
});

function entries(from: number, to: number): Entry[] {
  return Array.from({ length: to - from + 1 }, (_, i) => ({
    index: from + i,
    term: 1,
    type: EntryType.normal,
    data: utf8(`k${from + i}=1`),
  }));
}

test('a long queue is applied in order, in slices of a few milliseconds (pitfall 21)', () => {
  const clock = new HandClock();
  const map = new TextMap();
  const apply = map.apply.bind(map);
  map.apply = (entry) => {
    clock.stand(1);
    return apply(entry);
  };
  const applier = new Applier({
    stateMachine: map,
    clock,
    sliceMs: 5,
    applyConfEntry: () => assert.fail('there is none'),
    onApplied: () => {},
    onMembership: () => {},
  });
  const first = makeMessage(MessageType.storageApply, 1, { entries: entries(1, 8) });
  const second = makeMessage(MessageType.storageApply, 1, { entries: entries(9, 11) });
  applier.push(first);
  applier.push(second);
  assert.deepEqual(applier.run().done, []);
  assert.equal(applier.index, 5);
  assert.deepEqual(applier.run().done, [first]);
  assert.equal(applier.index, 10);
  assert.deepEqual(applier.run().done, [second]);
  assert.equal(applier.isIdle, true);
  assert.deepEqual(
    map.applied,
    entries(1, 11).map(({ data }) => Buffer.from(data).toString()),
  );
});

test('heartbeats continue while entries are applied for much longer than an election timeout (pitfall 21)', async () => {
  await using cluster = new TestCluster({ electionTicks: 60, proposalTimeoutMs: 120_000 });
  const leader = await cluster.bootstrap(3);
  const { term } = leader.status();
  for (const id of [1, 2, 3]) {
    const map = cluster.map(id);
    const apply = map.apply.bind(map);
    map.apply = (entry) => {
      // Each entry takes half of a slice.
      for (const endMs = performance.now() + 2.5; performance.now() < endMs;);
      return apply(entry);
    };
  }
  // Three nodes in one process: applying takes 3 × 250 × 2.5 ms = 1.9 s, and elections 0.6 to 1.2 s.
  await Promise.all(Array.from({ length: 250 }, (_, i) => leader.propose(utf8(`k${i}=${i}`))));
  await until('both followers have applied all', () => [2, 3].every((id) => cluster.map(id).applied.length === 250));
  assert.equal(leader.status().role, 'leader');
  assert.equal(leader.status().term, term);
});

test('the log of a follower that applies slowly stays within its limit, and the follower catches up later', async () => {
  // The log can exceed the limit by the bytes in flight, one more message, and the batch that is being applied. All are
  // scaled down with the limit: one message of the default size could contain all entries of this test.
  await using cluster = new TestCluster({
    maxUnappliedBytes: 50_000,
    maxInflightBytes: 20_000,
    maxMessageBytes: 5_000,
    maxApplyingBytes: 5_000,
    trailingEntries: 0,
  });
  const leader = await cluster.bootstrap(3);
  const value = 'v'.repeat(2000);
  // The state machine takes 10 ms for each entry. The two other nodes are a quorum.
  const map = cluster.map(3);
  const apply = map.apply.bind(map);
  let isSlow = true;
  map.apply = (entry) => {
    for (const endMs = performance.now() + (isSlow ? 10 : 0); performance.now() < endMs;);
    return apply(entry);
  };
  let max = 0;
  for (let i = 0; i < 30; i++) {
    await Promise.all(Array.from({ length: 10 }, (_, at) => codeOf(leader.propose(utf8(`k${i}-${at}=${value}`)))));
    max = Math.max(max, cluster.node(3).stats().logBytes);
  }
  assert.ok(max > 50_000, `the follower did not reach its limit: only ${max} bytes were in the log`);
  assert.ok(max < 50_000 + 2 * 20_000, `${max} bytes were in the log`);
  isSlow = false;
  await until('the slow one has everything', () => map.values.size === cluster.map(1).values.size);
});

test('all nodes apply the same entries, although messages get lost (pitfall 20)', async () => {
  await using cluster = new TestCluster({ random: new SeededRandom(5) });
  const leader = await cluster.bootstrap(3);
  cluster.network.loss = 0.1;
  let at = 0;
  while (at < 200)
    if ((await codeOf(leader.propose(utf8(`k${at % 7}=${at}`)))) === 'resolved') at++;
    else break;
  cluster.network.loss = 0;
  const last = (await cluster.leader()).status().lastIndex;
  await until('all have applied everything', () =>
    [1, 2, 3].every((id) => cluster.node(id).status().appliedIndex >= last),
  );
  const sequences = [1, 2, 3].map((id) => cluster.map(id).applied.join());
  assert.equal(sequences[1], sequences[0]);
  assert.equal(sequences[2], sequences[0]);
});

test('a large entry is applied in a later turn than those before it', () => {
  const applier = new Applier({
    stateMachine: new TextMap(),
    clock: new HandClock(),
    sliceMs: 5,
    applyConfEntry: () => assert.fail('there is none'),
    onApplied: () => {},
    onMembership: () => {},
  });
  const large = utf8('k='.padEnd(ownTurnBytes, '1'));
  const all = entries(1, 3).map((entry) => (entry.index === 2 ? { ...entry, data: large } : entry));
  applier.push(makeMessage(MessageType.storageApply, 1, { entries: all }));
  applier.run();
  assert.deepEqual([applier.index, applier.isIdle], [1, false]);
  applier.run();
  assert.deepEqual([applier.index, applier.isIdle], [3, true]);
});
