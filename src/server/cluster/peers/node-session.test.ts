import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Command, CommandType, type Reply, ReplyType } from '#protocol';
import { maxUnanswered, SessionTable } from '#state';
import { HandClock } from '#testing';
import { NodeSession } from './node-session.ts';

/** Opens sessions with the ids 100, 200, and so on, and counts them. */
class FakeLeader {
  opened = 0;
  failure: Error | undefined;

  open = async (command: Command): Promise<Reply> => {
    assert.equal(command.type, CommandType.openSession);
    await Promise.resolve();
    if (this.failure) throw this.failure;
    return { type: ReplyType.ok, revision: ++this.opened * 100 };
  };
}

test('the first writes share one request for a session, and each gets the next sequence number', async () => {
  const leader = new FakeLeader();
  const session = new NodeSession(new HandClock());
  const stamps = await Promise.all([1, 2, 3].map(() => session.acquireStamp(leader.open)));
  assert.equal(leader.opened, 1);
  assert.deepEqual(
    stamps,
    [1, 2, 3].map((sequence) => ({ session: 100, sequence, lowestUnanswered: 1 })),
  );
});

test('the lowest unanswered number follows the answered writes, in any order', async () => {
  const leader = new FakeLeader();
  const session = new NodeSession(new HandClock());
  const [a, b, c] = await Promise.all([1, 2, 3].map(() => session.acquireStamp(leader.open)));
  session.releaseStamp(b!);
  assert.equal((await session.acquireStamp(leader.open)).lowestUnanswered, 1);
  session.releaseStamp(a!);
  assert.equal((await session.acquireStamp(leader.open)).lowestUnanswered, 3);
  session.releaseStamp(c!);
  assert.equal((await session.acquireStamp(leader.open)).lowestUnanswered, 4);
});

test('if a session cannot be opened, all waiting writes fail, and the next write tries again', async () => {
  const leader = new FakeLeader();
  const session = new NodeSession(new HandClock());
  leader.failure = new Error('no leader');
  const both = await Promise.allSettled([session.acquireStamp(leader.open), session.acquireStamp(leader.open)]);
  assert.ok(both.every(({ status }) => status === 'rejected'));
  leader.failure = undefined;
  assert.equal((await session.acquireStamp(leader.open)).session, 100);
});

test('an expired session is replaced once, and writes of the old one do not affect the new one', async () => {
  const leader = new FakeLeader();
  const session = new NodeSession(new HandClock());
  const [a, b] = await Promise.all([session.acquireStamp(leader.open), session.acquireStamp(leader.open)]);
  session.discardExpired(a!);
  const fresh = await session.acquireStamp(leader.open);
  assert.deepEqual(fresh, { session: 200, sequence: 1, lowestUnanswered: 1 });
  session.discardExpired(b!);
  session.releaseStamp(b!);
  assert.deepEqual(await session.acquireStamp(leader.open), { session: 200, sequence: 2, lowestUnanswered: 1 });
  assert.equal(leader.opened, 2);
});

test('bursts of more than 4,000 writes open further sessions, and reuse them', async () => {
  const leader = new FakeLeader();
  const session = new NodeSession(new HandClock());
  for (let burst = 0; burst < 3; burst++) {
    const stamps = await Promise.all(Array.from({ length: 10_000 }, () => session.acquireStamp(leader.open)));
    assert.equal(new Set(stamps.map((one) => `${one.session} ${one.sequence}`)).size, stamps.length);
    assert.ok(stamps.every((one) => one.sequence - one.lowestUnanswered < maxUnanswered));
    for (const stamp of stamps) session.releaseStamp(stamp);
  }
  assert.equal(leader.opened, 3);
});

test('if one write does not complete, the state machine still accepts later ones', async () => {
  const leader = new FakeLeader();
  const session = new NodeSession(new HandClock());
  const table = new SessionTable();
  for (let id = 100; id <= 1_000; id += 100) table.open(id, 1e9, 0);
  const hanging = await session.acquireStamp(leader.open);
  for (let i = 0; i < 3 * maxUnanswered; i++) {
    const stamp = await session.acquireStamp(leader.open);
    const reply = table.once(stamp, 0, () => ({ type: ReplyType.ok, revision: i }));
    assert.equal(reply.type, ReplyType.ok, `write ${i} was refused`);
    session.releaseStamp(stamp);
  }
  assert.equal(leader.opened, 2, 'one more session, for all that came after');
  assert.equal(table.once(hanging, 0, () => ({ type: ReplyType.ok, revision: 7 })).revision, 7, 'nor that one');
});

test('a write uses the session of its predecessor, and does not overtake writes that wait for a session', async () => {
  const leader = new FakeLeader();
  const session = new NodeSession(new HandClock());
  const stamps = await Promise.all(Array.from({ length: 4_000 }, () => session.acquireStamp(leader.open)));
  const waiting = session.acquireStamp(leader.open);
  session.releaseStamp(stamps[0]!);
  assert.equal(session.nextStamp(), undefined);
  const lastOfFirst = await waiting;
  const firstOfSecond = await session.acquireStamp(leader.open);
  assert.equal(session.nextStamp(lastOfFirst), undefined);
  for (const stamp of stamps) session.releaseStamp(stamp);
  assert.deepEqual(session.nextStamp(firstOfSecond), { session: 200, sequence: 2, lowestUnanswered: 1, after: 1 });
});

test('an idle session is replaced before it can have expired', async () => {
  const leader = new FakeLeader();
  const clock = new HandClock();
  const session = new NodeSession(clock);
  const sessionsUsed: number[] = [];
  for (const idleMs of [0, 100_000, 100_000, 290_000]) {
    clock.pass(idleMs);
    sessionsUsed.push((await session.acquireStamp(leader.open)).session);
  }
  assert.deepEqual(sessionsUsed, [100, 100, 100, 200]);
});

test('a session is not idle while its writes follow each other', async () => {
  const leader = new FakeLeader();
  const clock = new HandClock();
  const session = new NodeSession(clock);
  const first = await session.acquireStamp(leader.open);
  clock.pass(100_000);
  session.nextStamp(first);
  clock.pass(100_000);
  assert.equal(session.nextStamp()?.session, first.session);
});
