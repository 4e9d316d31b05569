import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { timeoutScale } from '#base';
import { type Command, CommandType, DcacheError, encodeLogEntry, ReplyType } from '#protocol';
import { latestLevel, NotAppendedError, promisifyWrite, type WriteOrder } from '#protocol/commands';
import { FakeLeader, make, self, set, text, turns, watch } from '../test/router.ts';
import type { Router } from './router.ts';

/** A router that follows node 2, and has a session there. */
async function following() {
  const parts = make();
  const leader = new FakeLeader();
  parts.leaders.set(2, leader);
  parts.log.lead(2);
  await parts.router.write(set('warm', 'up'));
  return { ...parts, leader };
}

test('a write that is certainly not in the log is retried; an unknown outcome is an error', async () => {
  const { log, clock, router } = make();
  log.appendFailures.push(new NotAppendedError('another term took its place'));
  const retried = watch(router.write(set('a', '1')));
  await turns();
  assert.equal(retried.settled, false, 'it does not spin while the same leader refuses');
  clock.pass(20);
  await turns();
  assert.equal(retried.result?.type, ReplyType.ok);
  log.appendFailures.push(new DcacheError('unknown-outcome', 'leadership was lost'));
  await assert.rejects(router.write(set('a', '2')), { code: 'unknown-outcome' });
  assert.equal(text(log.machine, 'a'), '1');
});

test('if the answer to a write is lost with the leader, the next leader returns it, and the write is applied once', async () => {
  const { log, clock, leaders, forwarder, router, leader: first } = await following();
  first.script.push('apply');
  const write = watch(router.write(set('n', 'once')));
  await turns();
  assert.equal(text(first.machine, 'n'), 'once');
  const { revision } = first.machine;

  // The state is replicated, so the next leader has the committed entries of the first one.
  leaders.set(3, new FakeLeader(first.machine));
  log.lead(3);
  forwarder.setLeader(3);
  await turns();
  clock.pass(20);
  await turns();
  assert.deepEqual(write.result, { type: ReplyType.ok, revision }, 'the answer of that time');
  assert.equal(first.machine.revision, revision, 'applied once');
});

test('a write that is still queued for the old leader goes to the new one without waiting for its timeout', async () => {
  const { log, clock, leaders, forwarder, router, leader: first } = await following();
  first.script.push('drop');
  const write = watch(router.write(set('n', 'once')));
  leaders.set(3, new FakeLeader(first.machine));
  log.lead(3);
  forwarder.setLeader(3);
  await turns();
  clock.pass(20);
  await turns();
  assert.deepEqual([write.result?.type, text(first.machine, 'n')], [ReplyType.ok, 'once']);
});

test('a write that did not reach the old leader is applied by the next one', async () => {
  const { log, clock, forwarder, router, leader: first } = await following();
  first.script.push('drop');
  const write = watch(router.write(set('n', 'once')));
  await turns();
  const { revision } = first.machine;
  log.lead(0);
  forwarder.linkDown(2);
  await turns();
  assert.equal(write.settled, false);
  // This node becomes leader.
  await log.machine.restore(
    (async function* () {
      yield* first.machine.snapshot().chunks();
    })(),
  );
  log.lead(self);
  await turns();
  clock.pass(20);
  await turns();
  assert.deepEqual(write.result, { type: ReplyType.ok, revision: revision + 1 });
  assert.equal(text(log.machine, 'n'), 'once');
});

test('if the session is gone after a lost answer, the outcome is unknown, and no reply says that nothing was done', async () => {
  const { clock, forwarder, router, leader: first } = await following();
  first.script.push('drop');
  const write = watch(router.write({ type: CommandType.delete, key: Buffer.from('warm') }));
  await turns();
  await first.appendAll([{ type: CommandType.renew }]);
  forwarder.linkDown(2);
  await turns();
  clock.pass(20);
  await turns();
  assert.equal((write.error as DcacheError | undefined)?.code, 'unknown-outcome');
});

test('after a lost answer, an error never says that nothing was done', async () => {
  for (const refusal of ['busy', 'no-link', 'refuse'] as const) {
    const { clock, forwarder, router, leader } = await following();
    leader.script.push('apply', ...Array.from({ length: 1_000 }, () => refusal));
    const write = watch(router.write(set('n', 'once')));
    await turns();
    forwarder.linkDown(2);
    for (let i = 0; i < 600 && !write.settled; i++) {
      await turns(2);
      clock.pass(10);
    }
    assert.equal((write.error as DcacheError | undefined)?.code, 'unknown-outcome', refusal);
    assert.equal(text(leader.machine, 'n'), 'once');
  }
});

test('if no leader follows a lost answer, the message states the doubt once, and does not contradict it', async () => {
  for (const lostAfterMs of [0, 200]) {
    const { log, clock, forwarder, router, leader } = await following();
    leader.script.push('apply');
    const write = watch(router.write(set('n', 'once'), { deadlineMs: clock.monotonicMs() + 100 }));
    await turns();
    clock.pass(lostAfterMs);
    log.lead(0);
    forwarder.linkDown(2);
    await turns();
    clock.pass(100);
    await turns();
    const { message } = write.error as DcacheError;
    assert.equal(message.match(/may or may not have been applied/g)?.length, 1, message);
    assert.doesNotMatch(message, /nothing was/);
  }
});

test('a write whose answer was lost stays in doubt if its wait for a leader is ended', async () => {
  const { log, forwarder, router, leader, passInLocalOutage } = await following();
  leader.script.push('apply');
  const write = watch(
    router.write(set('n', 'once'), { caller: { failsFast: true, leftAtMs: undefined, checkedAtMs: 0 } }),
  );
  await turns();
  log.lead(0);
  forwarder.linkDown(2);
  await passInLocalOutage(3 * timeoutScale);
  assert.equal((write.error as DcacheError).code, 'unknown-outcome');
  assert.doesNotMatch((write.error as DcacheError).message, /nothing was/);
});

test('a write that waits to retry on a known leader continues although this node is stuck', async () => {
  const { log, clock, leaders, router, passInLocalOutage } = make({}, { whyStuck: () => 'it is behind' });
  const leader = new FakeLeader();
  leaders.set(2, leader);
  log.lead(2);
  await router.write(set('warm', 'up'));
  await passInLocalOutage(10);
  leader.script.push('refuse');
  const write = watch(router.write(set('n', 'once')));
  await turns();
  clock.pass(20);
  await turns();
  assert.equal(write.result?.type, ReplyType.ok);
});

test('if only the answer to opening a session is lost, the outcome of the write is known', async () => {
  const { log, clock, leaders, forwarder, router } = make();
  const leader = new FakeLeader();
  leaders.set(2, leader);
  log.lead(2);
  leader.script.push('apply');
  const write = watch(router.write(set('a', '1')));
  await turns();
  forwarder.linkDown(2);
  await turns();
  clock.pass(20);
  await turns();
  assert.equal(write.result?.type, ReplyType.ok);
  assert.equal(text(leader.machine, 'a'), '1');
});

test('an expired session is replaced, and the client does not notice', async () => {
  const { log, clock, leaders, router } = make();
  const leader = new FakeLeader();
  leaders.set(2, leader);
  log.lead(2);
  const { revision } = await router.write(set('a', '1'));
  await leader.appendAll([{ type: CommandType.closeSession, id: revision - 1 }]);
  const write = watch(router.write(set('a', '2')));
  for (let i = 0; i < 5; i++) {
    await turns();
    clock.pass(20);
  }
  assert.equal(write.result?.type, ReplyType.ok);
  assert.equal(text(leader.machine, 'a'), '2');
});

test('a session of a client is passed through, and its write is sent once', async () => {
  const { log, leaders, forwarder, router } = make();
  const leader = new FakeLeader();
  leaders.set(2, leader);
  log.lead(2);
  const { revision: session } = await router.write({ type: CommandType.openSession, ttlMs: 10_000 });
  leader.script.push('apply');
  const write = router.write({ ...set('a', '1'), session: { session, sequence: 1, lowestUnanswered: 1 } } as Command);
  const rejected = assert.rejects(write, { code: 'unknown-outcome' });
  await turns();
  forwarder.linkDown(2);
  await rejected;
  assert.equal(leader.machine.sessionCount, 1, 'no session of the node was opened for it');
});

/** Submits a write that others can follow. */
function ordered(router: Router, command: Command, before?: { order: WriteOrder }) {
  const order: WriteOrder = { after: before?.order.stamp, stamp: undefined };
  return Object.assign(watch(promisifyWrite((receiver) => router.submit(command, { ...receiver, order }))), { order });
}

for (const fate of ['refuse', 'drop'] as const)
  test(`a write does not overtake the one that it names, if the leader should ${fate} that one`, async () => {
    const { log, clock, forwarder, router, leader } = await following();
    await log.append(encodeLogEntry({ stampMs: 1, commands: [{ type: CommandType.raise, level: latestLevel }] }));
    leader.script.push(fate);
    const first = ordered(router, set('a', '1'));
    await turns(1);
    const second = ordered(router, set('a', '2'), first);
    await turns();
    assert.ok(second.error instanceof NotAppendedError);
    forwarder.linkDown(2);
    for (let i = 0; i < 3; i++) {
      clock.pass(20);
      await turns();
    }
    assert.equal(first.result?.type, ReplyType.ok);
    assert.equal(text(leader.machine, 'a'), '1');
  });

test('a write that names another one gets no new stamp, which would lack that condition', async () => {
  const { log, clock, router } = make();
  await router.write({ type: CommandType.raise, level: latestLevel });
  const opening = ordered(router, set('a', '0'));
  await turns();
  log.appendFailures.push(new NotAppendedError('another term took its place'));
  const first = ordered(router, set('a', '1'));
  const second = ordered(router, set('a', '2'), first);
  await turns();
  clock.pass(20);
  await turns();
  assert.deepEqual([opening.result?.type, first.result?.type], [ReplyType.ok, ReplyType.ok]);
  assert.ok(second.error instanceof NotAppendedError);
  assert.equal(text(log.machine, 'a'), '1');
});

test('a read with an early barrier gets another one only if this node lacks the write before it', async () => {
  const { log, router, leader } = await following();
  await log.append(encodeLogEntry({ stampMs: 1, commands: [{ type: CommandType.raise, level: latestLevel }] }));
  const barrier = router.reader.beginBarrier();
  const { order } = ordered(router, set('a', '1'));
  await turns();
  await router.reader.readStore({ barrier, after: order.stamp }, () => {});
  assert.equal(log.barriers, 2);
  await log.machine.restore(Readable.from(leader.machine.snapshot().chunks()));
  await router.reader.readStore({ barrier, after: order.stamp }, () => {});
  assert.equal(log.barriers, 2);
});

for (const [role, leader, clients] of [
  ['the leader', self, 5_000],
  ['a follower', 2, 3_000],
] as const)
  test(`writes that follow each other leave room in the session of ${role} for thousands of clients`, async () => {
    const { log, router } = await following();
    await log.append(encodeLogEntry({ stampMs: 1, commands: [{ type: CommandType.raise, level: latestLevel }] }));
    log.lead(leader);
    const firsts = Array.from({ length: clients }, () => {
      const first = ordered(router, set('a', '1'));
      for (let i = 0, last = first; i < 3 && last.order.stamp; i++) last = ordered(router, set('a', '2'), last);
      return first;
    });
    await turns();
    assert.ok(firsts[0]!.order.stamp);
    assert.equal(firsts.find(({ error }) => error)?.error, undefined);
  });

test('a write that could be named tells its new stamp, also on a node that has become crowded', async () => {
  const { log, clock, router, leader } = await following();
  await log.append(encodeLogEntry({ stampMs: 1, commands: [{ type: CommandType.raise, level: latestLevel }] }));
  leader.script.push('refuse', 'drop');
  const { order } = ordered(router, set('a', '1'));
  const { stamp } = order;
  await turns();
  for (let i = 0; i < 1_000; i++) void router.write(set('b', '1'));
  await turns();
  clock.pass(20);
  await turns();
  assert.ok(order.stamp!.sequence > stamp!.sequence, 'a read behind it waits for this stamp');
});

for (const wasApplied of [false, true])
  test(`an abandoned write whose response was lost ${wasApplied ? 'gets its reply' : 'is not sent again'}`, async () => {
    let hasLeft = false;
    const screen = () => (hasLeft ? Promise.reject(new DcacheError('no-leader', 'abandoned')) : undefined);
    const { log, clock, leaders, forwarder, router } = make({
      abandonedWrites: { screen, holdInput: () => undefined },
    });
    // The leader shares this node's state, as if replication were immediate.
    const leader = new FakeLeader(log.machine);
    leaders.set(2, leader);
    log.lead(2);
    await router.write(set('a', 'first'));
    leader.script.push(wasApplied ? 'apply' : 'drop');
    const write = watch(router.write(set('a', 'second')));
    await turns();
    hasLeft = true;
    forwarder.linkDown(2);
    await turns();
    clock.pass(20);
    await turns();
    assert.equal(text(log.machine, 'a'), wasApplied ? 'second' : 'first');
    assert.equal(
      write.result?.type ?? (write.error as DcacheError).code,
      wasApplied ? ReplyType.ok : 'unknown-outcome',
    );
  });
