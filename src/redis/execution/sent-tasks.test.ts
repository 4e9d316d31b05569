import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { DcacheError, decodeJobRequest, type JobResult } from '#protocol/commands';
import { HandClock, turn } from '#testing';
import type { RespServer } from '../command/command.ts';
import { type LeaderTask, StopSignal } from '../command/leader-task.ts';
import { commands } from '../connection/table.ts';
import { GuestTasks, receiptsOf } from './guest-tasks.ts';
import { SentTasks } from './sent-tasks.ts';

const server = { commandNamed: (name: Uint8Array) => commands.lookup(name) } as RespServer;

/** A follower and its leader. The test delivers the requests, and ends the tasks. */
function make() {
  const clock = new HandClock();
  const state = { term: 3, hasBarrier: true, isCommitting: true, sendMs: 0 };
  const requests: Uint8Array[] = [];
  const running: { readonly task: LeaderTask; readonly end: (result: JobResult | DcacheError) => void }[] = [];
  const link = {
    leader: 'self' as const,
    get term() {
      return state.term;
    },
    send: (payload: Uint8Array) => requests.push(payload.slice()) > 0,
  };
  const barrier = async (): Promise<void> => assert.ok(state.hasBarrier);
  const fence = async (): Promise<void> => assert.ok(state.isCommitting);
  const sent = new SentTasks({ link, barrier, fence, clock });
  const guests = new GuestTasks(link, (task) => new Promise((end) => running.push({ task, end })));
  const answer = (payload: Uint8Array): Promise<void> | undefined =>
    payload.length < 1_000
      ? void sent.receive(payload)
      : new Promise((resolve) => clock.after(state.sendMs, () => resolve(sent.receive(payload))));
  const results: unknown[] = [];
  return {
    ...{ clock, state, requests, running, sent, guests, results },
    /** Sends one task for each text, which has the names of its commands. */
    send: async (texts: readonly string[], stop?: StopSignal): Promise<void> => {
      for (const [at, text] of texts.entries()) {
        const steps = text
          .split(' ')
          .map((name) => ({ kind: 'single' as const, commands: [{ database: 0, args: [utf8(name)] }], watched: [] }));
        const flags = { isAlone: false, hasTexts: false };
        void sent.run({ steps, version: 2, maxBytes: 1, tryReserve: () => true, stop, ...flags }).then((result) => {
          const plain = (one: unknown): unknown => (one instanceof DcacheError ? one.code : one);
          results[at] = result instanceof DcacheError ? result.code : result.outcomes.map(plain);
        });
      }
      await turn();
    },
    deliver: async (all = requests.splice(0)): Promise<void> => {
      for (const request of all) guests.receive(request, answer, 2);
      await turn();
    },
    pass: async (ms: number): Promise<void> => {
      clock.pass(ms);
      await turn();
    },
    /** The receipt of the leader for one task. */
    receipt: (at: number, outcomes: JobResult['outcomes'], bytes = 1): Uint8Array =>
      receiptsOf([{ queued: running[at]!, outcomes, bytes, hasEffect: true }], server)[0]!,
  };
}

test('after the failure of the leader, a task with a receipt has its result, and one without has not run', async () => {
  const { state, sent, results, send, deliver, receipt } = make();
  await send(['incr', 'incr', 'incr', 'incr']);
  await deliver();
  sent.onReceipt(receipt(0, [7]));
  state.term = 4;
  sent.onLinkBroken();
  // The receipt is in the log before the first entry of the next leader.
  sent.onReceipt(receipt(2, [8]));
  // A client of an earlier version can write receipts, but does not know the nonce.
  sent.onReceipt(receipt(3, [9]).fill(0, 0, 8));
  await turn();
  assert.deepEqual(results, [[7], [], [8], []]);
});

test('a receipt has small reads, but no large replies', async () => {
  const { state, sent, results, send, deliver, receipt } = make();
  await send(['get incr', 'eval incr', 'strlen incr']);
  await deliver();
  sent.onReceipt(receipt(0, [new Uint8Array(10_000), 1], 10_000));
  sent.onReceipt(receipt(1, [new Uint8Array(100_000), 2], 100_000));
  sent.onReceipt(receipt(2, [5, 3]));
  state.term = 4;
  sent.onLinkBroken();
  await turn();
  assert.deepEqual(results, [
    ['busy', 1],
    ['unknown-outcome', 2],
    [5, 3],
  ]);
});

test('a task is given back only when this node has applied an entry of the next leader', async () => {
  const { clock, state, sent, results, send, pass } = make();
  await send(['incr']);
  state.term = 0;
  sent.onLinkBroken();
  await pass(500);
  Object.assign(state, { term: 5, hasBarrier: false });
  await pass(50);
  assert.deepEqual(results, []);
  state.hasBarrier = true;
  await pass(50);
  assert.deepEqual([results, clock.pendingTimers], [[[]], 0]);
});

test('the result of a task is unknown after a snapshot, and after a long time without a leader', async () => {
  for (const term of [4, 0]) {
    const { state, sent, results, send, pass } = make();
    await send(['incr']);
    state.term = term;
    if (term !== 0) sent.onLogGap();
    sent.onLinkBroken();
    await pass(11_000);
    assert.deepEqual(results, ['unknown-outcome']);
  }
});

test('after a lost connection, the leader ends the request first, and does not run it if it arrives later', async () => {
  const { requests, running, sent, results, send, deliver, pass } = make();
  await send(['incr']);
  const late = requests.splice(0);
  sent.onLinkBroken();
  await pass(50);
  assert.deepEqual([results, decodeJobRequest(requests[0]!).jobs], [[], []]);
  await deliver();
  await pass(50);
  await deliver(late);
  assert.deepEqual([results, running], [[[]], []]);
});

test('tasks for another term do not run', async () => {
  const { state, running, results, send, deliver } = make();
  await send(['incr']);
  state.term = 4;
  await deliver();
  assert.deepEqual([results, running], [[[]], []]);
});

test('the leader stops the tasks of a node whose connection has ended', async () => {
  const { running, guests, send, deliver } = make();
  await send(['blpop'], new StopSignal());
  await deliver();
  guests.stopTasksFrom(3);
  assert.equal(running[0]!.task.stop!.isStopped, false);
  guests.stopTasksFrom(2);
  assert.equal(running[0]!.task.stop!.isStopped, true);
});

test('a timeout does not lose a large item that is on its way', async () => {
  const { state, running, sent, results, send, deliver, pass, receipt } = make();
  const [stop, item] = [new StopSignal(), new Uint8Array(100_000)];
  state.sendMs = 200;
  await send(['blpop'], stop);
  await deliver();
  sent.onReceipt(receipt(0, [item], item.length));
  running[0]!.end({ outcomes: [item] });
  await turn();
  stop.stop();
  for (let round = 0; round < 5; round++) {
    await deliver();
    await pass(50);
  }
  assert.deepEqual(results, [[item]]);
});

test('a task that its leader has given up is not given back while its entry can be applied', async () => {
  for (const ending of ['applied', 'not applied', 'never known']) {
    const { state, running, sent, results, send, deliver, pass, receipt } = make();
    await send(['blpop'], new StopSignal());
    await deliver();
    state.isCommitting = false;
    running[0]!.end(new DcacheError('unknown-outcome', 'index 7 was not applied in time'));
    for (let round = 0; round < 5; round++) {
      await pass(50);
      await deliver();
    }
    assert.deepEqual(results, [], 'the leader has ended the request, and reads have their barrier');
    if (ending === 'applied') sent.onReceipt(receipt(0, [7]));
    state.isCommitting = ending !== 'never known';
    await pass(ending === 'never known' ? 11_000 : 50);
    assert.deepEqual(results, [{ applied: [7], 'not applied': [], 'never known': 'unknown-outcome' }[ending]]);
  }
});
