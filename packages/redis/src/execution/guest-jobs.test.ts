import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import { DcacheError, RespEncoded } from '@dcache/protocol';
import {
  decodeJobResults,
  encodeJobRequest,
  type JobOutcome,
  type JobResults,
  type RemoteJob,
} from '@dcache/protocol/commands';
import { turn } from '@dcache/testing';
import type { Entries, RespServer } from '../command/command.js';
import { commands } from '../connection/table.js';
import { Scripts } from '../shared/scripts.js';
import { GuestJobs, receiptsFor } from './guest-jobs.js';

const job = (isTransaction: boolean, ...commands: readonly string[]): RemoteJob => ({
  kind: isTransaction ? 'transaction' : 'single',
  version: 2,
  commands: commands.map((text) => ({ database: 0, args: text.split(' ').map(utf8) })),
});

/** The leader of term 3. Its only key is `a`. The jobs run when `runAll` is called. */
function make(valueBytes = 1) {
  const link = { term: 3, isLeader: true };
  const waiting: (() => void)[] = [];
  const value = new Uint8Array(valueBytes).fill(0x31);
  const server = {
    commandNamed: (name: Uint8Array) => commands.named(name),
    scripts: new Scripts({ monotonicMs: () => 0 }),
    jobQueue: {
      run: <Result>(run: (entries: Entries) => Result) =>
        new Promise<Result>((resolve, reject) => {
          waiting.push(() => {
            try {
              resolve(run(entries));
            } catch (error) {
              reject(error);
            }
          });
        }),
    },
  } as unknown as RespServer;
  const found = { value, revision: 1, expiresAtMs: 0, flags: 0 };
  const entries = {
    server,
    find: (key: Uint8Array) => (Buffer.from(key).toString() === 'a' ? found : undefined),
  } as unknown as Entries;
  const guests = new GuestJobs(() => server, link);
  const answers: JobResults[] = [];
  const ask = (number: number, jobs: readonly RemoteJob[], term = 3): void =>
    guests.receive(encodeJobRequest({ number, term, nonce: 9, jobs }), (payload) => {
      answers.push(decodeJobResults(payload.slice()));
    });
  const runAll = async (): Promise<void> => {
    for (const one of waiting.splice(0)) one();
    await turn();
  };
  return { link, answers, ask, runAll };
}

const texts = (outcome: JobOutcome): unknown =>
  Array.isArray(outcome)
    ? outcome.map((one) => (one instanceof RespEncoded ? Buffer.concat(one.parts).toString() : String(one)))
    : String(outcome);

test('the leader runs the jobs of another node, and returns the results in the protocol of each client', async () => {
  const { answers, ask, runAll } = make();
  ask(1, [job(false, 'GET a'), job(true, 'GET a', 'LLEN a', 'GET b'), job(false, 'LLEN a')]);
  await runAll();
  const wrongType = 'RespError: WRONGTYPE Operation against a key holding the wrong kind of value';
  assert.deepEqual(
    answers.map(({ number, isEnd, outcomes }) => [number, isEnd, outcomes.map(([at, one]) => [at, texts(one)])]),
    [
      [
        1,
        true,
        [
          [0, ['$1\r\n1\r\n']],
          [1, ['$1\r\n1\r\n', wrongType, '$-1\r\n']],
          [2, wrongType],
        ],
      ],
    ],
  );
});

test('a job that its node must run has no effect here', async () => {
  const { answers, ask, runAll } = make(20_000);
  ask(1, [job(false, 'GET a'), job(true, 'GET b', `EVALSHA ${'0'.repeat(40)} 0`), job(false, 'NEWCOMMAND')]);
  await runAll();
  const outcomes = answers[0]!.outcomes.map(([, one]) => texts(one));
  assert.deepEqual(outcomes, ['declined', 'RespError: NOSCRIPT No matching script. Please use EVAL.', 'declined']);
});

test('a request that its node has ended does not run, also if it arrives later', async () => {
  const { answers, ask, runAll } = make();
  ask(1, [job(false, 'GET a')]);
  ask(1, []);
  ask(2, []);
  ask(2, [job(false, 'GET a')]);
  await runAll();
  assert.deepEqual(
    answers.map(({ number, isEnd, outcomes }) => [number, isEnd, ...outcomes.map(([, one]) => one)]),
    [
      [2, true],
      [1, true, 'declined'],
      [1, true, 'declined'],
    ],
  );
});

test('jobs for another term do not run', async () => {
  const { link, answers, ask, runAll } = make();
  ask(1, [job(false, 'GET a')], 2);
  ask(2, [job(false, 'GET a')]);
  link.term = 5;
  await runAll();
  assert.deepEqual(
    answers.map(({ outcomes }) => outcomes.map(([, one]) => one)),
    [[], ['declined']],
  );
});

test('a transaction has one receipt for each request', () => {
  const request = { nonce: 9, number: 1, term: 3, isEnded: false, settled: Promise.resolve([]) };
  const outcome: JobOutcome = new DcacheError('timeout', 'x');
  const other = { ...request, number: 2 };
  const receipts = receiptsFor([
    { guest: { request, at: 0 }, outcome },
    { guest: { request: other, at: 0 }, outcome },
    { guest: { request, at: 4 }, outcome },
  ]);
  assert.equal(receipts.length, 2);
});
