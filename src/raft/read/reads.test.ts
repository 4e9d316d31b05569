import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { HandClock, turn } from '#testing';
import type { ReadIndexResult } from '../core/ready.ts';
import { codeOf } from '../test/cluster.ts';
import type { LeaseMoment } from './lease.ts';
import { ReadBarriers } from './reads.ts';

/** Read barriers with a simulated core that records the requests. */
class Setup {
  readonly clock: HandClock = new HandClock();
  readonly issued: number[] = [];
  readonly confirmed: { term: number; sentMs: number }[] = [];
  result: ReadIndexResult = 'requested';
  term = 3;
  scheduleCount = 0;
  readonly reads: ReadBarriers;

  constructor(maxPending = 100) {
    this.reads = new ReadBarriers({
      clock: this.clock,
      random: new SeededRandom(1),
      maxPending,
      timeoutMs: 2000,
      retryMs: 500,
      requestReadIndex: (context) => {
        this.issued.push(context);
        return this.result;
      },
      now: () => ({
        sent: { monotonicMs: this.clock.monotonicMs(), wallMs: this.clock.wallMs() },
        term: this.term,
      }),
      onConfirmed: (term: number, sent: LeaseMoment) => this.confirmed.push({ term, sentMs: sent.monotonicMs }),
      schedule: () => void this.scheduleCount++,
    });
  }
}

/** The result of a promise, once it has resolved. */
function watch<T>(promise: Promise<T>): { value: T | undefined } {
  const seen: { value: T | undefined } = { value: undefined };
  promise.then(
    (value) => {
      seen.value = value;
    },
    () => {},
  );
  return seen;
}

test('a read never joins a round that started before it (thesis §6.4)', async () => {
  const { reads, issued } = new Setup();
  const early = watch(reads.request());
  reads.flush();
  const late = watch(reads.request());
  reads.flush();
  assert.equal(issued.length, 2);
  reads.onReadState(10, issued[0]!);
  reads.onApplied(20);
  await turn();
  assert.deepEqual([early.value, late.value], [10, undefined]);
  reads.onReadState(12, issued[1]!);
  reads.onApplied(20);
  await turn();
  assert.equal(late.value, 12);
});

test('a read waits until its index is applied', async () => {
  const { reads, issued } = new Setup();
  const read = watch(reads.request());
  reads.flush();
  reads.onReadState(10, issued[0]!);
  reads.onApplied(9);
  await turn();
  assert.equal(read.value, undefined);
  reads.onApplied(10);
  await turn();
  assert.equal(read.value, 10);
  assert.equal(reads.pendingCount, 0);
});

test('a round without response is repeated with a new number, and a late response to the old one is ignored (pitfall 10)', async () => {
  const { reads, issued, clock } = new Setup();
  const read = watch(reads.request());
  reads.flush();
  clock.pass(500);
  reads.tick();
  reads.flush();
  assert.equal(issued.length, 2);
  assert.notEqual(issued[0], issued[1]);
  reads.onReadState(10, issued[0]!);
  reads.onApplied(99);
  await turn();
  assert.equal(read.value, undefined);
  reads.onReadState(11, issued[1]!);
  reads.onApplied(99);
  await turn();
  assert.equal(read.value, 11);
});

test('when a new leader is known, only the rounds of earlier terms are repeated', async () => {
  const setup = new Setup();
  const { reads, issued } = setup;
  const early = watch(reads.request());
  reads.flush();
  setup.term++;
  const late = watch(reads.request());
  reads.flush();
  setup.scheduleCount = 0;
  reads.onNewLeader(setup.term);
  assert.equal(setup.scheduleCount, 1);
  reads.flush();
  for (const [at, context] of issued.entries()) reads.onReadState(10 + at, context);
  reads.onApplied(20);
  await turn();
  assert.deepEqual([early.value, late.value], [12, 11]);
});

test('a read without confirmation by a quorum fails with no-leader after the timeout, in every phase', async () => {
  const { reads, issued, clock } = new Setup();
  const codes = [codeOf(reads.request()), codeOf(reads.waitForApplied(1000))];
  reads.flush();
  for (let at = 0; at < 2000; at += 100) {
    clock.pass(100);
    reads.tick();
    reads.flush();
  }
  assert.deepEqual(await Promise.all(codes), ['no-leader', 'no-leader']);
  assert.equal(reads.pendingCount, 0);
  assert.ok(issued.length <= 5);
});

test('a read that the core refuses fails at once, and so does one above the limit', async () => {
  const setup = new Setup(2);
  setup.result = 'no-leader';
  const first = codeOf(setup.reads.request());
  setup.reads.flush();
  assert.equal(await first, 'no-leader');
  setup.result = 'busy';
  const second = codeOf(setup.reads.request());
  setup.reads.flush();
  assert.equal(await second, 'busy');
  setup.result = 'requested';
  const waiting = [codeOf(setup.reads.request()), codeOf(setup.reads.request())];
  assert.equal(await codeOf(setup.reads.request()), 'busy');
  setup.reads.failAll(Object.assign(new Error('over'), { code: 'stopped' }) as never);
  assert.deepEqual(await Promise.all(waiting), ['stopped', 'stopped']);
});

test('a confirmed round reports its time and term for the lease', () => {
  const { reads, issued, confirmed, clock } = new Setup();
  void reads.request();
  const sentMs = clock.monotonicMs();
  reads.flush();
  clock.pass(80);
  reads.onReadState(5, issued[0]!);
  assert.deepEqual(confirmed, [{ term: 3, sentMs }]);
});
