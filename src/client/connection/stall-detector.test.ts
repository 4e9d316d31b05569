import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import { type Activity, type ProbeResult, StallDetector, type WatchedServer } from './stall-detector.ts';

class FakeServer implements WatchedServer {
  state: Activity = { isWaiting: true, uploadMs: 0, replyMs: 0, replies: 0, progress: 0, receivedBytes: 0 };
  readonly probes: ((result: ProbeResult) => void)[] = [];
  /** If set, probes end immediately. */
  result: ProbeResult | undefined;
  moves = 0;

  activity = (): Activity => this.state;
  moveCalls = (): void => void this.moves++;

  probe(): Promise<ProbeResult> {
    return new Promise((resolve) => {
      this.probes.push(resolve);
      if (this.result) resolve(this.result);
    });
  }

  add(name: 'replies' | 'progress' | 'receivedBytes', count = 1): void {
    this.state = { ...this.state, [name]: this.state[name] + count };
  }
}

function start(otherResult?: ProbeResult, otherCount = 1) {
  const clock = new HandClock();
  const suspect = new FakeServer();
  const others = Array.from({ length: otherCount }, () => Object.assign(new FakeServer(), { result: otherResult }));
  let timers = 0;
  const after: HandClock['after'] = (ms, run) => {
    timers++;
    return clock.after(ms, run);
  };
  const detector = new StallDetector<FakeServer>(
    { after },
    () => others,
    () => {},
  );
  detector.watch(suspect);
  const pass = async (ms: number, beforeCheck = (): void => {}): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 50) {
      beforeCheck();
      clock.pass(50);
      await turn();
    }
  };
  return { clock, detector, suspect, others, pass, timers: () => timers };
}

test('calls move within 250 ms if another server replies to a probe and theirs does not', async () => {
  for (const result of [undefined, 'failed'] as const) {
    const { suspect, pass } = start('ok');
    suspect.result = result;
    await pass(200);
    assert.equal(suspect.moves, 0);
    await pass(50);
    assert.equal(suspect.moves, 1);
  }
});

test('during an election, calls move only after a server has found the new leader', async () => {
  const { suspect, others, pass } = start(undefined, 2);
  await pass(1_500);
  assert.deepEqual([suspect.moves, others[1]!.probes.length], [0, 1]);
  others[1]!.probes[0]!('ok');
  await pass(200);
  assert.equal(suspect.moves, 1);
});

test('nothing moves if all servers have the fault, or if the others run an earlier version', async () => {
  for (const result of ['failed', 'rejected'] as const) {
    const { suspect, pass } = start(result);
    await pass(5_000);
    assert.equal(suspect.moves, 0);
    assert.ok(suspect.probes.length > 1 && suspect.probes.length < 10, `${suspect.probes.length} probes`);
  }
});

test('a slow call stays on a server that replies to its probe', async () => {
  for (const result of ['ok', 'rejected'] as const) {
    const { suspect, pass } = start('ok');
    suspect.result = result;
    await pass(3_000);
    assert.equal(suspect.moves, 0);
  }
});

test('an overloaded server keeps its calls while it completes some, even if its probe is queued', async () => {
  const { suspect, pass } = start('ok');
  await pass(150);
  assert.equal(suspect.probes.length, 1);
  await pass(1_000, () => suspect.add('progress'));
  assert.deepEqual([suspect.moves, suspect.probes.length], [0, 1]);
});

test('a server whose last reply was slow gets twice that time for its probe, but at most a second', async () => {
  for (const [replyMs, extraMs] of [
    [400, 800],
    [5_000, 1_000],
  ] as const) {
    const { suspect, pass } = start('ok');
    suspect.state = { ...suspect.state, replyMs };
    await pass(200 + extraMs);
    assert.equal(suspect.moves, 0);
    await pass(50);
    assert.equal(suspect.moves, 1);
  }
});

test('a reply that was slow because all servers were slow gives no extra time, unless they are slow again', async () => {
  for (const [secondWaitMs, extraMs] of [
    [0, 0],
    [500, 1_000],
  ] as const) {
    const { suspect, others, pass } = start();
    await pass(100 + 500);
    others[0]!.probes[0]!('ok');
    suspect.state = { ...suspect.state, replyMs: 500, progress: 1 };
    await pass(50 + 200 + secondWaitMs);
    others[0]!.probes[1]!('ok');
    await turn();
    await pass(200 + extraMs);
    assert.equal(suspect.moves, 0);
    await pass(50);
    assert.equal(suspect.moves, 1);
  }
});

test('an election does not reduce the extra time of an overload that follows a fast reply', async () => {
  const { suspect, others, pass } = start();
  await pass(100 + 500);
  others[0]!.probes[0]!('ok');
  others[0]!.result = 'ok';
  for (const replyMs of [500, 1, 400]) {
    suspect.state = { ...suspect.state, replyMs };
    await pass(50, () => suspect.add('progress'));
  }
  await pass(200 + 200 + 800);
  assert.equal(suspect.moves, 0);
  await pass(50);
  assert.equal(suspect.moves, 1);
});

test('a large response counts as progress, but replies that need no leader do not', async () => {
  for (const [replies, moves] of [
    [0, 0],
    [1, 1],
  ] as const) {
    const { suspect, pass } = start('ok');
    await pass(300, () => {
      suspect.add('receivedBytes', 5_000);
      suspect.add('replies', replies);
    });
    assert.equal(suspect.moves, moves);
  }
});

test('a large request gets time for its upload', async () => {
  const { suspect, pass } = start('ok');
  suspect.state = { ...suspect.state, uploadMs: 1_000 };
  await pass(1_000);
  assert.equal(suspect.probes.length, 0);
  await pass(300);
  assert.equal(suspect.moves, 1);
});

test('a distant server gets more time, until it has replied quickly for a while', async () => {
  const { detector, suspect, pass } = start('ok');
  detector.onRecovery(suspect, 400);
  await pass(350);
  assert.equal(suspect.probes.length, 0);
  await pass(200, () => {
    suspect.add('progress');
    suspect.add('replies', 100);
  });
  await pass(100);
  assert.equal(suspect.probes.length, 1);
});

test('even the most patient server loses its calls 350 ms after another has replied', async () => {
  const { detector, suspect, pass } = start('ok');
  detector.onRecovery(suspect, 10_000);
  await pass(800 + 300);
  assert.deepEqual([suspect.probes.length, suspect.moves], [1, 0]);
  await pass(50);
  assert.equal(suspect.moves, 1);
});

test('a pause of this process moves nothing', async () => {
  const { clock, suspect } = start('ok');
  clock.pass(60_000);
  await turn();
  assert.equal(suspect.probes.length, 0);
});

test('a single server is not probed, and no timer runs while nothing waits', async () => {
  const { suspect, pass, timers } = start('ok', 0);
  await pass(500);
  assert.equal(suspect.probes.length, 0);
  suspect.state = { ...suspect.state, isWaiting: false };
  const count = timers();
  await pass(500);
  assert.equal(timers(), count);
});

test('short silences do not add up, and many calls share one timer', async () => {
  const { clock, detector, suspect, pass } = start('ok');
  for (let round = 0; round < 10; round++) {
    detector.watch(suspect);
    await pass(50);
    suspect.add('progress');
    await pass(50);
  }
  assert.deepEqual([suspect.probes.length, clock.pendingTimers], [0, 1]);
});

test('a server that makes progress during a comparison keeps its calls', async () => {
  const { suspect, pass } = start('ok');
  await pass(200);
  suspect.add('progress');
  await pass(150);
  assert.equal(suspect.moves, 0);
});
