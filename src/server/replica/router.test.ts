import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timeoutScale, utf8 } from '#base';
import { type DcacheError, ReplyType } from '#protocol';
import { NotAppendedError } from '#protocol/commands';
import { FakeLeader, make, self, set, text, turns, watch } from '../test/router.ts';

test('the leader proposes writes itself', async () => {
  const { log, router } = make();
  assert.equal((await router.write(set('a', '1'))).type, ReplyType.ok);
  assert.equal(text(log.machine, 'a'), '1');
  assert.equal(log.appended, 1);
});

test('a follower forwards writes to the leader, with one session for all of them', async () => {
  const { log, leaders, router } = make();
  const leader = new FakeLeader();
  leaders.set(2, leader);
  log.lead(2);
  const replies = await Promise.all(['a', 'b', 'c'].map((key) => router.write(set(key, key))));
  assert.deepEqual(
    replies.map((reply) => reply.revision),
    [2, 3, 4],
    'after the session, in order',
  );
  assert.equal(leader.machine.sessionCount, 1);
  assert.equal(leader.frames, 2, 'the session, then all writes of the turn in one frame');
  assert.equal(log.appended, 0);
});

test('requests wait during an election, and then run', async () => {
  const { log, clock, router } = make();
  log.lead(0);
  const writes = Array.from({ length: 3_000 }, (_, i) => router.write(set(`k${i}`, 'v')));
  log.barrierFailures.push(new NotAppendedError('no leader'));
  const read = router.read(utf8('k1'));
  await turns();
  log.lead(self);
  assert.ok((await Promise.all(writes)).every((reply) => reply.type === ReplyType.ok));
  await read;
  assert.equal(clock.pendingTimers, 0);
});

test('without a leader within the time limit, a request fails with no-leader and has no effect', async () => {
  const { log, clock, router } = make();
  log.lead(0);
  log.barrierFailures.push(new NotAppendedError('no leader'));
  const write = watch(router.write(set('a', '1')));
  const read = watch(router.read(utf8('a')));
  await turns();
  clock.pass(4_999);
  await turns();
  assert.deepEqual([write.settled, read.settled], [false, false]);
  clock.pass(1);
  await turns();
  for (const { error } of [write, read]) {
    assert.equal((error as DcacheError).code, 'no-leader');
    assert.match((error as DcacheError).message, /within 5000 ms; nothing was done/);
  }
  assert.equal(clock.pendingTimers, 0);
});

test('in a local outage, requests that can be retried elsewhere fail first, and the others once a client leaves', async () => {
  const { log, router, serving, passInLocalOutage } = make({ requestTimeoutMs: 60_000 });
  log.lead(0);
  const caller = { failsFast: true, leftAtMs: undefined, checkedAtMs: 0 };
  const [fast, patient] = [watch(router.write(set('a', '1'), { caller })), watch(router.write(set('a', '2')))];
  await passInLocalOutage(3 * timeoutScale - 1);
  assert.equal(fast.settled, false);
  await passInLocalOutage(1);
  assert.match((fast.error as DcacheError).message, /cut off from the leader; nothing was done/);
  await assert.rejects(router.write(set('a', '3'), { caller }), { code: 'no-leader' });
  await passInLocalOutage(10);
  assert.equal(patient.settled, false);
  const stop = serving.listen(() => serving.endWaits());
  await passInLocalOutage(1);
  assert.equal((patient.error as DcacheError).code, 'no-leader');
  stop();
  // A worker that got immediate errors would fail all its jobs.
  const later = watch(router.write(set('a', '4')));
  await passInLocalOutage(40);
  assert.equal(later.settled, false);
});

test('each client that is sent away ends the waits that began since the previous one', async () => {
  const { log, router, serving, passInLocalOutage } = make({ requestTimeoutMs: 60_000 });
  log.lead(0);
  await passInLocalOutage(40);
  serving.listen(() => serving.endWaits());
  for (const value of ['1', '2']) {
    const write = watch(router.write(set('a', value)));
    await turns();
    assert.equal(write.settled, false);
    await passInLocalOutage(1);
    assert.equal((write.error as DcacheError | undefined)?.code, 'no-leader');
  }
});

test('a node that has fallen behind, but knows a leader, retries a write that could move to another node', async () => {
  const { log, leaders, router, passInLocalOutage } = make({}, { whyStuck: () => 'it is behind' });
  log.lead(2);
  await passInLocalOutage(40);
  const write = watch(
    router.write(set('a', '1'), { caller: { failsFast: true, leftAtMs: undefined, checkedAtMs: 0 } }),
  );
  await turns();
  const leader = new FakeLeader();
  leaders.set(2, leader);
  await passInLocalOutage(1);
  assert.deepEqual([write.settled, write.error], [true, undefined]);
  assert.equal(text(leader.machine, 'a'), '1');
});

test('the time that a read has spent on barriers counts towards its timeout', async () => {
  const { log, clock, router } = make();
  // As on a lagging node, each barrier fails after two seconds.
  log.readBarrier = () => new Promise((_, reject) => clock.after(2_000, () => reject(new NotAppendedError('late'))));
  const read = watch(router.read(utf8('a')));
  for (let passedMs = 0; passedMs < 5_000; passedMs += 20) {
    assert.equal(read.settled, false);
    clock.pass(20);
    await turns(1);
  }
  assert.equal((read.error as DcacheError).code, 'no-leader');
});

test('a read whose barrier spans a pause of the process waits for the next election', async () => {
  const { log, clock, router } = make();
  log.lead(0);
  log.barrierFailures.push(new NotAppendedError('the barrier has timed out'));
  const read = watch(router.read(utf8('a')));
  clock.pass(60_000);
  await turns();
  clock.pass(2_000);
  await turns();
  log.lead(self);
  await turns();
  assert.deepEqual([read.settled, read.error], [true, undefined]);
});

test('a request waits no longer than its client, is not sent after that, and frees its memory', async () => {
  const { log, clock, leaders, forwarder, router } = make();
  const deadlineMs = clock.monotonicMs() + 300;
  log.lead(0);
  log.barrierFailures.push(new NotAppendedError('no leader'));
  const write = watch(router.write(set('a', '1'), { deadlineMs }));
  const read = watch(router.read(utf8('a'), { deadlineMs }));
  const many = watch(router.readMany([utf8('a')], { deadlineMs: clock.monotonicMs() + 60_000 }));
  await turns();
  clock.pass(297);
  await turns();
  assert.deepEqual([write.settled, read.settled], [false, false]);
  clock.pass(1);
  await turns();
  for (const { error } of [write, read]) {
    assert.equal((error as DcacheError).code, 'timeout');
    assert.equal((error as DcacheError).grpcStatus, 4);
    assert.match((error as DcacheError).message, /the client's timeout; nothing was done/);
  }
  log.lead(self);
  await turns();
  assert.equal(log.appended, 0);
  assert.equal(many.settled, true, 'the others go on');
  assert.equal(clock.pendingTimers, 0);

  // A write that was sent may have been applied. After the deadline, the error says so, and the write is not sent
  // again.
  const leader = new FakeLeader();
  leaders.set(2, leader);
  log.lead(2);
  await router.write(set('warm', 'up'));
  leader.script.push('apply');
  const sent = watch(router.write(set('n', 'once'), { deadlineMs: clock.monotonicMs() + 300 }));
  await turns();
  clock.pass(300);
  const { frames } = leader;
  forwarder.linkDown(2);
  await turns();
  assert.equal((sent.error as DcacheError | undefined)?.code, 'unknown-outcome');
  clock.pass(60_000);
  await turns();
  assert.equal(leader.frames, frames);
});

test('pending writes have a limit in bytes, and above it they fail with busy', async () => {
  const { log, router } = make({ maxInFlightBytes: 10_000 });
  log.lead(0);
  const first = router.write(set('a', 'x'.repeat(20_000)));
  await assert.rejects(router.write(set('b', 'x')), { code: 'busy' });
  log.lead(self);
  await first;
  const five = await Promise.allSettled(Array.from({ length: 12 }, () => router.write(set('c', 'x'))));
  assert.equal(five.filter(({ status }) => status === 'fulfilled').length, 9);
  await router.write(set('d', 'x'));
});

test('the members are sorted by name and include the leader; a member without a name has its Raft id', () => {
  const { log, router } = make();
  log.lead(2);
  assert.deepEqual(router.servers(), [
    { id: '1', rpcAddr: '', isLeader: false, voteStatus: 'Voter', raftId: 1 },
    { id: '2', rpcAddr: '', isLeader: true, voteStatus: 'Voter', raftId: 2 },
    { id: '3', rpcAddr: '', isLeader: false, voteStatus: 'Nonvoter', raftId: 3 },
  ]);
});

test('a node knows the members once it is one, even if it lags because its disk is full', () => {
  const { log, router } = make();
  const status = log.status();
  const knows = (changes: object): boolean => {
    log.status = () => ({ ...status, leader: 2, commitIndex: 9, appliedIndex: 9, ...changes });
    return router.knowsMembers();
  };
  assert.equal(knows({}), true);
  assert.equal(knows({ id: 9 }), false);
  assert.equal(knows({ id: 9, confState: { voters: [], learners: [] } }), true, 'none');
  assert.equal(knows({ appliedIndex: 8 }), true);
});
