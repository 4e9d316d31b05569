import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Clock, systemClock, utf8 } from '#base';
import { HandClock, until } from '#testing';
import { EntryType, type Message, MessageType, makeMessage } from '../core/message.ts';
import { type LogStorage, MemoryStorage } from '../log/storage.ts';
import { resolveOptions } from '../options.ts';
import { TestCluster } from '../test/cluster.ts';
import { CoreLoop, type CoreLoopHandler } from './core-loop.ts';

/** Long ticks, so that only the test causes messages. */
const still = { tickMs: 2_000, electionTicks: 10, heartbeatTicks: 9 };

/** Records all messages from now on. */
function listen(cluster: TestCluster): Message[] {
  const messages: Message[] = [];
  cluster.network.filter = (_from, _to, what) => {
    if ('entries' in what) messages.push(what);
    return true;
  };
  return messages;
}

test('all proposals of one turn reach a follower in one message, and are acknowledged with one message', async () => {
  await using cluster = new TestCluster(still);
  const leader = await cluster.bootstrap(3);
  const messages = listen(cluster);
  const { lastIndex } = leader.status();
  await Promise.all(Array.from({ length: 50 }, (_, i) => leader.propose(utf8(`key${i}=${i}`))));
  await until('both followers have all fifty', () => [2, 3].every((id) => cluster.map(id).values.size === 50));
  for (const id of [2, 3]) {
    const appends = messages.filter(({ type, to, entries }) => type === MessageType.append && to === id && entries[0]);
    assert.deepEqual(
      appends.map(({ entries }) => entries.length),
      [50],
    );
    // The last change of the members may be acknowledged only now.
    const answers = messages.filter(
      ({ type, from, index }) => type === MessageType.appendResponse && from === id && index > lastIndex,
    );
    assert.equal(answers.length, 1);
  }
});

test('consecutive writes need one message and one response each; the commit index is sent with the next write', async () => {
  const clock = new HandClock();
  await using cluster = new TestCluster({ ...still, clock });
  const passing = setInterval(() => clock.pass(1), 1);
  const leader = await cluster.bootstrap(3).finally(() => clearInterval(passing));
  const messages = listen(cluster);
  const { lastIndex } = leader.status();
  // Time stands still, so no commit index waits long enough for a message of its own.
  for (let i = 0; i < 20; i++) await leader.propose(utf8(`key${i}=${i}`));
  await until('both followers have all twenty', () => {
    clock.pass(1);
    return [2, 3].every((id) => cluster.map(id).values.size === 20);
  });
  for (const id of [2, 3]) {
    // Without the messages about earlier entries, which may only arrive now.
    const own = messages.filter(({ index, entries }) => index + entries.length > lastIndex);
    const appends = own.filter(({ type, to }) => type === MessageType.append && to === id).length;
    const answers = own.filter(({ type, from }) => type === MessageType.appendResponse && from === id).length;
    // The last commit index is sent without entries.
    assert.equal(appends, 21);
    assert.ok(answers <= 21, `${answers} answers to 20 writes`);
  }
});

test('what is proposed before a turn is sent in this turn, together with the commit index', async () => {
  await using cluster = new TestCluster(still);
  const leader = await cluster.bootstrap(3);
  const messages = listen(cluster);
  await leader.propose(utf8('a=1'));
  await new Promise((resolve) => leader.beforeTurn(() => resolve(leader.propose(utf8('b=2')))));
  const appends = messages.filter(({ type, to }) => type === MessageType.append && to === 2).slice(0, 2);
  assert.deepEqual(
    appends.map(({ entries, index, commit }) => [entries.length, commit - index]),
    [
      [1, 0],
      [1, 0],
    ],
  );
});

test('a stopped node still calls what waits for its next turn', async () => {
  await using cluster = new TestCluster(still);
  const leader = await cluster.bootstrap(1);
  const called: string[] = [];
  leader.beforeTurn(() => called.push('before'));
  await leader.stop();
  leader.beforeTurn(() => called.push('after'));
  await until('both were called', () => called.length === 2);
  assert.deepEqual(called, ['before', 'after']);
});

test('the commit index of a membership change is sent at once, even if the change removes the leader', async () => {
  await using cluster = new TestCluster();
  const leader = await cluster.bootstrap(2);
  await leader.changeMembership({ type: 'remove', id: 1 });
  await cluster.stop(1);
  // The change removes one of two voters. The remaining one can lead alone when it knows that the change is committed.
  await until('the one that is left leads', () => cluster.node(2).status().role === 'leader');
  assert.deepEqual(cluster.node(2).status().confState.voters, [2]);
});

/** Node 2 of three, which follows node 1. The test runs its turns. */
async function makeFollower(storage: LogStorage, clock: Clock = systemClock, learners: readonly number[] = []) {
  const voters = [1, 2, 3].filter((id) => !learners.includes(id));
  await storage.applySnapshot(
    {
      index: 1,
      term: 1,
      confState: { voters, votersOutgoing: [], learners, learnersNext: [], autoLeave: false },
    },
    { term: 1, vote: 0, commit: 1 },
  );
  const sent: Message[] = [];
  const turns: (() => void)[] = [];
  const unused = (): never => assert.fail('nobody asks for this here');
  const options = resolveOptions<unknown>({
    id: 2,
    storage,
    clock,
    stateMachine: { apply: unused, applyMembership: unused, snapshot: unused, restore: unused },
    transport: {
      start() {},
      send: (_to, messages) => void sent.push(...messages),
      sendSnapshotPiece: unused,
      sendSnapshotAck: unused,
      async stop() {},
    },
    defer: (run) => void turns.push(run),
  });
  const nothing = (): void => {};
  const handler: CoreLoopHandler = {
    onTurn: nothing,
    onSoftState: nothing,
    onReadState: nothing,
    onEntries: () => {},
    shouldReportReceipt: () => false,
    onApply: nothing,
    onSnapshotNeeded: nothing,
    onLeaderLost: nothing,
    isBacklogged: () => false,
    onTurnDone: () => 0,
    onFailure: (error) => assert.fail(String(error)),
  };
  const loop = new CoreLoop(options, storage, 1, handler);
  const entries = [{ index: 2, term: 2, type: EntryType.normal, data: utf8('x') }];
  const append = makeMessage(MessageType.append, 2, { from: 1, term: 2, logTerm: 1, index: 1, commit: 1, entries });
  return { loop, sent, turns, take: () => loop.run(() => loop.receive(1, [append])) };
}

test('a log in memory acknowledges an append in the same turn, a durable log when it is written', async () => {
  const inMemory = await makeFollower(new MemoryStorage());
  inMemory.take();
  inMemory.turns.shift()!();
  assert.deepEqual(
    inMemory.sent.map(({ type, index }) => [type, index]),
    [[MessageType.appendResponse, 2]],
  );

  const memory = new MemoryStorage();
  const disk = new Promise<() => void>((give) => {
    memory.append = ((append) => (entries, hardState) => {
      append.call(memory, entries, hardState);
      return new Promise<void>((resolve) => give(resolve)) as never;
    })(memory.append);
  });
  const durable = await makeFollower(memory);
  durable.take();
  while (durable.turns.length > 0) durable.turns.shift()!();
  const finish = await disk;
  assert.deepEqual(durable.sent, []);
  finish();
  await until('the write is over', () => durable.turns.length > 0);
  durable.turns.shift()!();
  assert.deepEqual(
    durable.sent.map(({ type, index }) => [type, index]),
    [[MessageType.appendResponse, 2]],
  );
});

test('entries that arrive in the same turn as a snapshot are stored before they are acknowledged', async (t) => {
  const storage = new MemoryStorage();
  const { loop, sent, turns } = await makeFollower(storage);
  const applySnapshot = t.mock.method(storage, 'applySnapshot');
  const metadata = { index: 10, term: 2, confState: storage.initialState().confState };
  const entries = [11, 12].map((index) => ({ index, term: 2, type: EntryType.normal, data: utf8('x') }));
  const leader = { from: 1, term: 2 };
  loop.run(() => {
    loop.step(makeMessage(MessageType.snapshot, 2, { ...leader, snapshot: { metadata, data: utf8('') } }));
    loop.receive(1, [makeMessage(MessageType.append, 2, { ...leader, logTerm: 2, index: 10, commit: 12, entries })]);
  });
  await until('the entries are acknowledged', () => {
    turns.shift()?.();
    return sent.some(({ index }) => index === 12);
  });
  assert.deepEqual([storage.firstIndex(), storage.lastIndex()], [11, 12]);
  assert.equal(applySnapshot.mock.calls[0]!.arguments[1]!.commit, 10);
  assert.equal(storage.initialState().hardState.commit, 12);
});

/** The number of ticks until a follower that has just heard its leader requests votes. */
async function ticksUntilItStands(event: (loop: CoreLoop, clock: HandClock) => void): Promise<number> {
  const clock = new HandClock();
  const { loop, sent, turns, take } = await makeFollower(new MemoryStorage(), clock);
  take();
  event(loop, clock);
  for (let ticks = 1; ; ticks++) {
    clock.pass(50);
    loop.run(() => loop.tick(1));
    while (turns.length > 0) turns.shift()!();
    if (sent.some(({ type }) => type === MessageType.preVote)) return ticks;
  }
}

test('if the connection to the leader breaks, a follower campaigns when the lease has expired and it is its turn', async () => {
  assert.equal(await ticksUntilItStands((loop) => loop.reportUnreachable(1)), 10);
  // A broken connection to another follower has no effect. The leader may be busy.
  assert.equal(await ticksUntilItStands((loop) => loop.reportUnreachable(3)), 22);
});

test('a follower gives up on a silent leader after 22 ticks, however rarely it wakes up', async () => {
  for (let phase = 0; phase <= 8; phase++) {
    const sleeps = (loop: CoreLoop, clock: HandClock) => {
      clock.pass(phase * 50);
      loop.tick(8);
    };
    assert.equal(phase + (await ticksUntilItStands(sleeps)), 22);
  }
});

test('a follower that was paused does not count the pause as silence of its leader', async () => {
  assert.equal(await ticksUntilItStands((_loop, clock) => clock.pass(60_000)), 22);
});

test('a message from the leader restarts the count of its silence, also before a pause', async () => {
  const hearsLateAndPauses = (loop: CoreLoop, clock: HandClock) => {
    clock.pass(1_000);
    loop.tick(20);
    loop.receive(1, [makeMessage(MessageType.heartbeat, 2, { from: 1, term: 2 })]);
    clock.pass(60_000);
  };
  assert.equal(await ticksUntilItStands(hearsLateAndPauses), 22);
});

test('the progress of a large frame from the leader restarts the count of its silence', async () => {
  const receives = (from: number) => (loop: CoreLoop, clock: HandClock) => {
    for (let tick = 0; tick < 20; tick++) {
      clock.pass(50);
      loop.tick(1);
    }
    loop.excuseSilenceOf(from);
  };
  assert.deepEqual([await ticksUntilItStands(receives(1)), await ticksUntilItStands(receives(3))], [22, 2]);
});

test('a learner forgets a silent leader when the voters do', async () => {
  const clock = new HandClock();
  const { loop, take } = await makeFollower(new MemoryStorage(), clock, [2]);
  take();
  let ticks = 0;
  for (; loop.core.leader === 1; ticks++) {
    clock.pass(50);
    loop.tick(1);
  }
  assert.equal(ticks, 22);
});

test('a node does not campaign while others rely on a lease that it has lent', async () => {
  const lentTicks = 100;
  assert.ok((await ticksUntilItStands((loop) => loop.votePromise.lend(lentTicks * 50))) >= lentTicks);
});

test('a follower that lost its leader votes for another as soon as the lease has expired', async () => {
  const clock = new HandClock();
  const { loop, sent, turns, take } = await makeFollower(new MemoryStorage(), clock);
  take();
  loop.reportUnreachable(1);
  const ask = (): boolean => {
    const preVote = makeMessage(MessageType.preVote, 2, { from: 3, term: 3, logTerm: 2, index: 2 });
    loop.run(() => loop.receive(3, [preVote]));
    while (turns.length > 0) turns.shift()!();
    return sent.some(({ type, to, reject }) => type === MessageType.preVoteResponse && to === 3 && !reject);
  };
  clock.pass(499);
  assert.equal(ask(), false);
  // No tick has passed, so only the clock shows that the lease has expired.
  clock.pass(1);
  assert.equal(ask(), true);
});

test('a learner forgets a leader that has ended, also while its messages to it keep failing', async () => {
  const clock = new HandClock();
  const { loop, take } = await makeFollower(new MemoryStorage(), clock, [2]);
  take();
  assert.equal(loop.core.leader, 1);
  for (let tick = 0; tick < 40; tick++) {
    loop.reportUnreachable(1);
    clock.pass(50);
    loop.tick(1);
  }
  assert.equal(loop.core.leader, 0);
});
