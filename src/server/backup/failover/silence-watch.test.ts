import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock } from '#testing';
import { timingOf } from '../timing.ts';
import { SilenceWatch } from './silence-watch.ts';

function startWatch(backupTakeoverMs = 10_000) {
  const clock = new HandClock();
  const stopping = new AbortController();
  const chain = { pollCount: 0, archive: { url: 's3://bucket' } };
  const role = { term: 1 as number | undefined, isSealed: false };
  const warnings: string[] = [];
  const woken: string[] = [];
  const timing = timingOf({ backupIntervalMs: 5_000, backupMaxAgeMs: 0, backupTakeoverMs });
  const context = {
    clock,
    chain,
    node: { leaderTerm: () => role.term },
    tasks: { signal: stopping.signal, errors: new Map(), wake: (task: string) => woken.push(task) },
    timing,
    logger: { ...silentLogger, warn: (_: unknown, message: string) => warnings.push(message) },
  };
  const watch = new SilenceWatch(context, () => role.isSealed);
  watch.start();
  return { watch, timing, clock, chain, role, warnings, woken, stopping };
}

test('polls without a response are an outage, which ends with the next response', () => {
  const { watch, timing, clock, chain, woken } = startWatch();
  clock.pass(timing.stepDownMs - 1);
  assert.deepEqual([watch.isOutage, woken], [false, []]);
  clock.pass(1);
  assert.deepEqual([watch.isOutage, woken], [true, ['access']]);
  chain.pollCount++;
  assert.equal(watch.isOutage, false);
  clock.pass(1_000);
  assert.deepEqual([watch.isOutage, watch.silentMs], [false, 0]);
});

for (const takeoverMs of [3_000, 10_000]) {
  test(`each long outage causes one warning, with a failover timeout of ${takeoverMs} ms`, () => {
    const { watch, clock, chain, warnings } = startWatch(takeoverMs);
    for (const count of [1, 2]) {
      clock.pass(9_000);
      assert.equal(watch.message, undefined);
      clock.pass(60_000);
      assert.equal(warnings.length, count);
      assert.match(warnings.at(-1)!, /s3:\/\/bucket has not responded for 10 s/);
      chain.pollCount++;
    }
  });

  test(`a poll that takes five turns between scripts is no outage, with a failover timeout of ${takeoverMs} ms`, () => {
    for (const scriptMs of [300, 1_000, 1_500, 2_500, 60_000]) {
      const { clock, chain, warnings, woken } = startWatch(takeoverMs);
      for (let turn = 1; turn <= 50; turn++) {
        clock.pause(scriptMs);
        if (turn % 5 === 0) chain.pollCount++;
      }
      assert.deepEqual([woken, warnings], [[], []], `scripts of ${scriptMs} ms`);
    }
  });
}

test('a leader whose timers are always late still notices an outage', () => {
  const { watch, timing, clock } = startWatch();
  const outages = Array.from({ length: 20 }, () => {
    clock.pause(3_000);
    return watch.isOutage;
  });
  // Each pause lets one timer run. The first check takes one timer, and each further check takes five.
  const checks = timing.stepDownMs / timing.pollMs;
  const pausesUntilOutage = 1 + 5 * (checks - 1);
  assert.equal(outages.indexOf(true) + 1, pausesUntilOutage);
});

test('a follower and a leader that hands over expect no polls', () => {
  for (const change of [{ term: undefined }, { isSealed: true }]) {
    const { watch, clock, role } = startWatch();
    clock.pass(5_000);
    Object.assign(role, change);
    clock.pass(60_000);
    assert.equal(watch.silentMs, 0);
  }
});

test('no timer remains after the stop', () => {
  const { clock, stopping } = startWatch();
  clock.pass(1_500);
  stopping.abort();
  assert.equal(clock.pendingTimers, 0);
});
