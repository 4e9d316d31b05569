import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../time/clock.ts';
import { SharedBudget, type SharedBudgetOptions } from './shared-budget.ts';

/** The `HandClock` of `#testing` imports this package, so this test has a small one of its own. */
class StepClock implements Clock {
  #nowMs = 0;
  readonly #timers = new Set<{ dueMs: number; readonly intervalMs: number; readonly run: () => void }>();

  monotonicMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return this.#nowMs;
  }

  after(delayMs: number, run: () => void): () => void {
    const stop = this.every(delayMs, () => {
      stop();
      run();
    });
    return stop;
  }

  every(intervalMs: number, run: () => void): () => void {
    const timer = { dueMs: this.#nowMs + intervalMs, intervalMs, run };
    this.#timers.add(timer);
    return () => void this.#timers.delete(timer);
  }

  get pendingTimers(): number {
    return this.#timers.size;
  }

  pass(byMs: number): void {
    for (const endMs = this.#nowMs + byMs; this.#nowMs < endMs; this.#nowMs++)
      for (const timer of [...this.#timers]) {
        if (timer.dueMs > this.#nowMs + 1 || !this.#timers.has(timer)) continue;
        timer.dueMs += timer.intervalMs;
        timer.run();
      }
  }
}

function start(options: Partial<SharedBudgetOptions> = {}): {
  readonly clock: StepClock;
  readonly budget: SharedBudget;
} {
  const clock = new StepClock();
  return { clock, budget: new SharedBudget({ maxBytes: 1_000, clock, ...options }) };
}

const never = (): void => assert.fail('evicted');

test('one client gets half of the budget, and many greedy clients leave something for a new one', () => {
  const { budget } = start();
  const one = budget.open(never);
  while (one.take(1));
  assert.equal(one.bytes, 500);
  const greedy = Array.from({ length: 98 }, () => budget.open(never));
  one.give(490);
  for (let isMore = true; isMore;) isMore = greedy.map((share) => share.take(1)).some((isTaken) => isTaken);
  assert.ok(greedy.every(({ bytes }) => bytes >= 9 && bytes <= 10));
  const late = budget.open(never);
  while (late.take(1));
  assert.ok(late.bytes >= 4, `${late.bytes} bytes`);
});

test('a single request may be larger than the budget', () => {
  const { budget } = start();
  assert.equal(budget.open(never).take(5_000), true);
  assert.equal(budget.open(never).take(1), false);
});

test('clients that wait get room when others have given theirs back, in order', async () => {
  const { clock, budget } = start();
  const [first, ...others] = Array.from({ length: 6 }, () => budget.open(never));
  first!.hold(1_200);
  const order: number[] = [];
  const waits = others.map(async (share, at) => {
    assert.equal(await share.wait(100), true);
    order.push(at);
  });
  clock.pass(1);
  await Promise.all([waits[0], waits[4]]);
  assert.deepEqual(order, [0, 4], 'the oldest and the newest are admitted beyond the limit');
  first!.give(1_200);
  clock.pass(1);
  await Promise.all(waits);
  assert.deepEqual(order, [0, 4, 1, 2, 3]);
  assert.equal(budget.usedBytes, 500);
});

test('clients without progress are evicted while others wait, the oldest first, and only as many as necessary', async () => {
  const { clock, budget } = start({ stallMs: 3_000 });
  const evicted: number[] = [];
  const shares = Array.from({ length: 4 }, (_, at) => {
    const share = budget.open(() => evicted.push(at));
    share.hold(300);
    return share;
  });
  clock.pass(10_000);
  assert.deepEqual(evicted, [], 'nobody waits');
  shares[0]!.moved();
  clock.pass(1_000);
  shares[3]!.moved();
  // Two clients get room beyond the limit. The third one needs an eviction.
  const waits = [1, 2, 3].map(() => budget.open(never).wait(100));
  clock.pass(1_000);
  assert.equal((await Promise.all(waits)).every(Boolean), true);
  assert.deepEqual(evicted, [1, 2]);
});

test('a client that takes none of its data gets no room beyond the limit, unless the server has paused it', async () => {
  for (const pausesWaiting of [false, true]) {
    const { clock, budget } = start({ pausesWaiting, stallMs: 3_000 });
    let evictions = 0;
    const share = budget.open(() => void evictions++);
    share.hold(1_000);
    clock.pass(2_000);
    let isTaken: boolean | undefined;
    const waiting = share.wait(10).then((is) => {
      isTaken = is;
    });
    clock.pass(2_000);
    await waiting;
    assert.equal(isTaken, pausesWaiting);
    assert.equal(evictions, pausesWaiting ? 0 : 1);
  }
});

test('a closed share frees its memory, and its pending requests are refused', async () => {
  const { clock, budget } = start();
  const [one, other] = [budget.open(never), budget.open(never)];
  one.hold(2_000);
  const wait = other.wait(10);
  other.close();
  other.hold(5);
  assert.equal(await wait, false);
  assert.equal(await other.wait(10), false);
  one.close();
  assert.equal(budget.usedBytes, 0);
  clock.pass(2_000);
  assert.equal(clock.pendingTimers, 0);
});

test('a client that gives its room back and holds it again at once makes no room beyond the limit', () => {
  const clock = new StepClock();
  const budget = new SharedBudget({ maxBytes: 100, clock });
  const shares = Array.from({ length: 20 }, () => budget.open(() => {}));
  for (const share of shares) void share.wait(100);
  for (let round = 0; round < 20; round++) {
    clock.pass(1);
    for (const share of shares.filter(({ bytes }) => bytes > 0)) {
      share.give(100);
      share.hold(100);
    }
  }
  assert.equal(budget.usedBytes, 300);
});

test('incomplete requests that grow in steps all complete, and only two of them exceed the limit', async () => {
  const clock = new StepClock();
  const budget = new SharedBudget({ maxBytes: 1_000, clock, pausesWaiting: true });
  let completed = 0;
  let peakBytes = 0;
  const receive = async (): Promise<void> => {
    const share = budget.open(() => assert.fail('a waiting client was evicted'));
    while (share.bytes < 600) {
      await share.wait(50);
      peakBytes = Math.max(peakBytes, budget.usedBytes);
    }
    share.close();
    completed++;
  };
  for (let client = 0; client < 10; client++) void receive();
  for (let turn = 0; turn < 200; turn++) {
    clock.pass(1);
    await Promise.resolve();
  }
  assert.equal(completed, 10);
  assert.ok(peakBytes <= 1_000 + 2 * 600, `${peakBytes} bytes were held`);
});
