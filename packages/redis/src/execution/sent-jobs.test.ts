import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import { RespEncoded, RespError } from '@dcache/protocol';
import { decodeJobRequest, encodeJobResults, type JobOutcome, type JobRequest } from '@dcache/protocol/commands';
import { HandClock, turn } from '@dcache/testing';
import { type Sendable, SentJobs } from './sent-jobs.js';

const remote = { kind: 'single' as const, version: 2 as const, commands: [{ database: 0, args: [utf8('INCR')] }] };
const one: JobOutcome = [new RespEncoded([utf8(':1\r\n')])];

/** A follower whose leader does what the test says. */
function make() {
  const clock = new HandClock();
  const requests: JobRequest[] = [];
  const here: Sendable[] = [];
  const state = { term: 3, isLinked: true, barriers: 0, hasLeader: true };
  const sent = new SentJobs(
    {
      link: {
        get term() {
          return state.term;
        },
        send: (payload) => {
          if (state.isLinked) requests.push(decodeJobRequest(payload.slice()));
          return state.isLinked;
        },
      },
      barrier: async () => {
        state.barriers++;
        if (!state.hasLeader) throw new Error('no leader');
      },
      clock,
    },
    (jobs) => void here.push(...jobs),
  );
  const settled: unknown[] = [];
  const job = (): Sendable => ({ remote, settle: (outcome) => void settled.push(outcome) });
  const results = (outcomes: readonly (readonly [number, JobOutcome])[], isEnd = true, at = 0): Uint8Array =>
    encodeJobResults({ nonce: requests[at]!.nonce, number: requests[at]!.number, isEnd, outcomes });
  return { clock, requests, here, state, sent, settled, job, results };
}

test('the leader gets the jobs, and each client its result', () => {
  const { requests, here, sent, settled, job, results } = make();
  assert.equal(sent.send([job(), job(), { settle: () => {} }, job()]), 2, 'only the first ones that can be sent');
  assert.equal(requests[0]!.jobs.length, 2);
  sent.receive(
    results([
      [1, new RespError('ERR no')],
      [0, one],
    ]),
  );
  assert.equal(String(settled[0]), 'RespError: ERR no');
  assert.equal(settled.length, 2);
  assert.deepEqual(here, []);
});

test('a job that was applied before the leader failed is not applied again, and its client gets the result', async () => {
  const { here, state, sent, settled, job, results } = make();
  sent.send([job(), job()]);
  state.term = 4;
  sent.broken();
  // The receipt is in the log before the first entry of the next leader.
  sent.confirm(results([[0, one]], false));
  await turn();
  assert.equal(settled.length, 1);
  assert.equal(here.length, 1, 'the other one was not applied');
  sent.confirm(results([[1, one]], false));
  assert.equal(settled.length, 1);
});

test('without a leader, a job waits', async () => {
  const { clock, here, state, sent, job } = make();
  sent.send([job()]);
  Object.assign(state, { term: 0, isLinked: false });
  sent.broken();
  clock.pass(500);
  await turn();
  assert.equal(state.barriers, 0);
  Object.assign(state, { term: 5, hasLeader: false });
  clock.pass(50);
  await turn();
  assert.equal(here.length, 0);
  state.hasLeader = true;
  clock.pass(50);
  await turn();
  assert.equal(here.length, 1);
  assert.equal(clock.pendingTimers, 0);
});

test('after a lost connection to the same leader, it must end the request first', async () => {
  const { clock, requests, here, state, sent, job, results } = make();
  sent.send([job()]);
  sent.broken();
  await turn();
  assert.deepEqual([requests[1]!.number, requests[1]!.jobs], [requests[0]!.number, []]);
  assert.equal(state.barriers, 0);
  sent.receive(results([]));
  clock.pass(50);
  await turn();
  assert.equal(state.barriers, 1);
  assert.equal(here.length, 1);
});

test('after a snapshot, the result of a job can be unknown', async () => {
  const { here, state, sent, settled, job } = make();
  sent.send([job()]);
  state.term = 4;
  sent.missed();
  sent.broken();
  await turn();
  assert.equal((settled[0] as { code?: string }).code, 'unknown-outcome');
  assert.equal(here.length, 0);
});

test('a leader that runs no jobs is not asked again at once', () => {
  const { clock, here, sent, job, results } = make();
  sent.send([job()]);
  sent.receive(results([[0, 'declined']]));
  assert.equal(here.length, 1);
  assert.equal(sent.send([job()]), 0);
  clock.pass(5_000);
  assert.equal(sent.send([job()]), 1);
});

test('a receipt that a client has made up is ignored', () => {
  const { sent, settled, job } = make();
  sent.send([job()]);
  for (const content of [new Uint8Array(), new Uint8Array(8), new Uint8Array(100).fill(255)]) sent.confirm(content);
  assert.deepEqual(settled, []);
});
