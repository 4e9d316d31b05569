import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { HandClock, turn } from '#testing';
import { raftStatus } from '../../test/raft-status.ts';
import { endOf } from './backlog.ts';
import { MessageStream } from './message-stream.ts';
import { decodeStreamFrame, encodeStreamFrame, FrameType } from './stream-codec.ts';

// The simulation checks the order and the completeness of messages: `sim/nodes/messages.ts`.
test('a new leader whose log has refused its first barrier still delivers the message of its first script', async () => {
  const clock = new HandClock();
  const log = {
    id: 1,
    isLeader: true,
    isSettled: false,
    leaderTerm: 2,
    leader: () => 1,
    settled: () => (log.isSettled ? undefined : Promise.reject(new Error('too many barriers'))),
    status: () => raftStatus({ voters: [1], learners: [2] }),
  };
  const stream = new MessageStream({
    log,
    links: { sendFrame: () => 'sent', sendInOrder: () => 'sent' },
    backlogBytes: 1_048_576,
    requestTimeoutMs: 5_000,
    clock,
  });
  const delivered: number[] = [];
  stream.listener = { ...stream.listener, deliver: (body) => void delivered.push(...body) };
  stream.onLeaderChange();
  await turn();
  log.isSettled = true;
  stream.onReceiptApplied(stream.receipt, 10);
  stream.sendCommitted([Uint8Array.of(7)]);
  // The learner reports no backlog, so the leader begins a new stream after its wait.
  for (let tick = 0; tick < 25; tick++) {
    clock.pass(100);
    await turn();
  }
  assert.deepEqual(delivered, [7]);
});

/**
 * Starts the leader of term 2, whose stream is open. Its learner does not respond. `earlyIndexes` are the entries of the
 * scripts that it runs while it collects the backlogs.
 */
async function startOpenLeader(earlyIndexes: readonly number[] = []) {
  const clock = new HandClock();
  const log = {
    id: 1,
    isLeader: true,
    isSettled: true,
    leaderTerm: 2,
    leader: () => 1,
    settled: () => undefined,
    status: () => raftStatus({ voters: [1], learners: [2] }),
  };
  let lastFrame: Uint8Array | undefined;
  const stream = new MessageStream({
    log,
    links: {
      sendFrame: (_to, _type, payload) => {
        lastFrame = payload;
        return 'sent';
      },
      sendInOrder: () => 'sent',
    },
    backlogBytes: 1_048_576,
    requestTimeoutMs: 5_000,
    clock,
  });
  const gap = mock.fn();
  stream.listener = { ...stream.listener, gap };
  const wait = async (): Promise<void> => {
    for (let tick = 0; tick < 10; tick++) {
      await turn();
      clock.pass(100);
    }
  };
  // As a follower, it has applied an entry whose messages it never received.
  Object.assign(log, { isSettled: false, leaderTerm: 1 });
  stream.onReceiptApplied(stream.receipt, 5);
  Object.assign(log, { isSettled: true, leaderTerm: 2 });
  stream.onLeaderChange();
  for (const index of earlyIndexes) {
    stream.onReceiptApplied(stream.receipt, index);
    stream.sendCommitted([Uint8Array.of(7)]);
  }
  await wait();
  assert.ok(stream.isOpen);
  const depose = (): void => {
    Object.assign(log, { isLeader: false, isSettled: false, leaderTerm: 4 });
    stream.onLeaderChange();
  };
  /** The last log entry whose messages this node reports to have, when the next leader asks. */
  const reportedIndex = (): number => {
    const position = { term: 0, number: 0, coveredIndex: 0 };
    stream.receive(2, encodeStreamFrame({ type: FrameType.collect, term: 4, position }));
    const report = decodeStreamFrame(lastFrame!);
    assert.ok(report.type === FrameType.report);
    return endOf(report.slice).coveredIndex;
  };
  return { stream, gap, wait, depose, reportedIndex };
}

test("a deposed leader reports the messages of its last script, but not those of a later leader's script", async () => {
  const { stream, depose, reportedIndex } = await startOpenLeader();
  depose();
  // It catches up in one step, so both entries are applied before its own script gets its result.
  stream.onReceiptApplied(stream.receipt, 10);
  stream.onReceiptApplied(stream.receipt, 20);
  stream.sendCommitted([Uint8Array.of(7)]);
  assert.equal(reportedIndex(), 10);
});

test('a script that commits after its leader has stopped waiting causes one gap, and later scripts none', async () => {
  const { stream, gap, wait, reportedIndex } = await startOpenLeader();
  stream.onReceiptApplied(stream.receipt, 10);
  await wait();
  assert.equal(gap.mock.callCount(), 1);
  for (const index of [20, 30]) {
    stream.onReceiptApplied(stream.receipt, index);
    stream.sendCommitted([Uint8Array.of(7)]);
    await wait();
  }
  assert.equal(gap.mock.callCount(), 1);
  assert.equal(reportedIndex(), 30);
});

test('a script that directly follows such a late script causes no second gap', async () => {
  const { stream, gap, wait } = await startOpenLeader();
  stream.onReceiptApplied(stream.receipt, 10);
  stream.onReceiptApplied(stream.receipt, 20);
  stream.sendCommitted([Uint8Array.of(7)]);
  await wait();
  assert.equal(gap.mock.callCount(), 1);
});

test('scripts that run while a new leader collects the backlogs cause no gap', async () => {
  for (const indexes of [[10], [10, 20]]) {
    const { gap } = await startOpenLeader(indexes);
    assert.equal(gap.mock.callCount(), 0);
  }
});
