import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seeds } from '#testing';
import { lan, type Timing } from '../../core/config.ts';
import { minSuspicionMs } from '../../core/lifeguard.ts';
import { SimulatedPool } from './pool.ts';

/** Simulated minutes for each seed. */
const minutes = Number(process.env['SERF_SIMULATION_MINUTES'] ?? 2);
/** One run in this many encodes all messages, which takes several times as long. */
const onWireEvery = 100;

interface Scenario {
  readonly seed: number;
  readonly size: number;
  readonly durationMs: number;
  readonly timing?: Partial<Timing>;
  readonly onWire?: boolean;
}

interface Outcome {
  /** Healthy members that were declared dead, and by which member. */
  readonly wronged: string[];
  /** For each remaining member, the time until it knew of the crash, in milliseconds. Undefined if it never did. */
  readonly heardMs: { readonly healthy: (number | undefined)[]; readonly starved: (number | undefined)[] };
}

/**
 * Simulates a pool in which a quarter of the members gets little CPU time, and every fifth packet is lost. A healthy
 * member crashes after half of the time.
 */
function simulate({ seed, size, durationMs, timing = {}, onWire = false }: Scenario): Outcome {
  const wronged: string[] = [];
  const heard = new Map<string, number>();
  let crashedAtMs = Number.POSITIVE_INFINITY;
  const pool = new SimulatedPool({
    seed,
    size,
    loss: 0.2,
    starved: size / 4,
    timing,
    onWire,
    onEvent(at, event, nowMs) {
      if (event.type !== 'member-failed') return;
      const index = Number(event.member.name.slice(1));
      const failed = pool.members[index]!;
      if (failed.crashed) {
        if (!heard.has(at.name)) heard.set(at.name, nowMs - crashedAtMs);
      } else if (!failed.isStarved) wronged.push(`${at.name} declares ${failed.name} dead at ${nowMs} ms`);
    },
  });
  pool.joinAll();
  pool.time.run(durationMs / 2);
  crashedAtMs = pool.time.nowMs;
  pool.crash(pool.members[(3 * seed) % (size * 0.75)]!);
  pool.time.run(durationMs / 2);
  const heardBy = (areStarved: boolean): (number | undefined)[] =>
    pool.members
      .filter((member) => member.isStarved === areStarved && !member.crashed)
      .map((member) => heard.get(member.name));
  return { wronged, heardMs: { healthy: heardBy(false), starved: heardBy(true) } };
}

/**
 * The maximum time until healthy members know of a crash. A member probes the victim within a few intervals, which are
 * up to eight times longer with poor health. The suspicion lasts at most as long as without confirmations. Then the
 * result spreads in a few rounds of gossip.
 */
function longestMs(size: number): number {
  const { suspicionMult, suspicionMaxTimeoutMult, probeIntervalMs } = lan();
  return 16_000 + suspicionMaxTimeoutMult * minSuspicionMs(suspicionMult, size, probeIntervalMs) + 4000;
}

/** The detection times that exceed this maximum, and undefined for members that never knew. */
function late({ heardMs }: Outcome, size: number): (number | undefined)[] {
  return heardMs.healthy.filter((tookMs) => tookMs === undefined || tookMs > longestMs(size));
}

test(`with 100 members, a quarter with little CPU time and every fifth packet lost, no healthy one is declared dead in ${minutes} minutes, and a crash is detected in time`, () => {
  for (const seed of seeds({ shares: 3 })) {
    const onWire = seed % onWireEvery === 0;
    const outcome = simulate({ seed, size: 100, durationMs: minutes * 60_000, onWire });
    assert.deepEqual(outcome.wronged, [], `seed ${seed}`);
    assert.equal(outcome.heardMs.healthy.length, 74);
    assert.deepEqual(late(outcome, 100), [], `seed ${seed}`);
    // A member with little CPU time may miss all gossip. It then detects the crash with its own probes, after at most
    // two rounds (SWIM §4.3). Its pauses extend its suspicions. Short runs end before that.
    if (minutes >= 60)
      assert.ok(
        outcome.heardMs.starved.every((tookMs) => tookMs !== undefined),
        `seed ${seed}`,
      );
  }
});

test('the same holds if every packet and stream is encoded', () => {
  const outcome = simulate({ seed: 50, size: 20, durationMs: 120_000, onWire: true });
  assert.deepEqual(outcome.wronged, []);
  assert.equal(outcome.heardMs.healthy.length, 14);
  assert.deepEqual(late(outcome, 20), []);
});

// Two tests show that the runs above can fail. They use the same network with other rules.

test('if suspicions are too short for a refutation, healthy members are declared dead', () => {
  // SWIM without indirect probes and local health. Suspicions last only two seconds.
  const timing = { suspicionMult: 1, suspicionMaxTimeoutMult: 1, awarenessMaxMultiplier: 1, indirectChecks: 0 };
  const wronged = [1, 2, 3].flatMap((seed) => simulate({ seed, size: 40, durationMs: 120_000, timing }).wronged);
  assert.ok(wronged.length > 0);
});

test('if suspicions last longer, a crash is detected too late', () => {
  const outcome = simulate({ seed: 1, size: 40, durationMs: 240_000, timing: { suspicionMult: 40 } });
  assert.ok(late(outcome, 40).length > 0);
});

test('runs with the same seed are identical, up to the last packet', () => {
  const run = (seed: number): string => {
    const log: string[] = [];
    const pool = new SimulatedPool({
      seed,
      size: 20,
      loss: 0.2,
      starved: 5,
      onEvent: (at, event, nowMs) => log.push(`${nowMs} ${at.name} ${event.type}`),
    });
    pool.joinAll();
    pool.time.run(60_000);
    return `${pool.datagrams} ${log.join()}`;
  };
  assert.equal(run(5), run(5));
  assert.notEqual(run(5), run(6));
});

test('two halves of a pool that were separated until they forgot each other become one pool again', () => {
  const pool = new SimulatedPool({ seed: 12, size: 20 });
  const shown = (status: string): number[] => pool.members.map((member) => member.core.roster.count(status as 'alive'));
  pool.joinAll();
  pool.time.run(10_000);
  pool.cut = (from, to) => from.index < 8 !== to.index < 8;
  pool.time.run(120_000);
  for (const [index, alive] of shown('alive').entries()) assert.equal(alive, index < 8 ? 8 : 12);
  assert.equal(pool.members[0]!.core.record('m15'), undefined, 'the lower layer has forgotten the others');
  pool.cut = undefined;
  pool.time.run(240_000, () => shown('alive').every((alive) => alive === 20));
  assert.deepEqual(new Set(shown('alive')), new Set([20]));
  assert.deepEqual(new Set(shown('failed')), new Set([0]));
});

test('in an idle pool, all members detect a crash within the suspicion time of the formula and a few rounds', () => {
  for (const size of [3, 10, 50]) {
    const heard: number[] = [];
    const pool = new SimulatedPool({
      seed: size,
      size,
      onEvent: (_at, event, nowMs) => {
        if (event.type === 'member-failed') heard.push(nowMs);
      },
    });
    pool.joinAll();
    pool.time.run(30_000);
    assert.deepEqual(heard, []);
    pool.crash(pool.members[1]!);
    pool.time.run(40_000);
    assert.equal(heard.length, size - 1);
    const min = minSuspicionMs(4, size, 1000);
    const times = heard.map((atMs) => atMs - 30_000);
    assert.ok(Math.min(...times) >= min, `${size} members: first after ${Math.min(...times)} ms`);
    // At most one round of probes in a small pool, then the probe itself, a suspicion with confirmations, and gossip.
    const max = Math.min(size, 8) * 1000 + 1000 + 6 * min + 2000;
    assert.ok(Math.max(...times) <= max, `${size} members: last after ${Math.max(...times)} ms`);
  }
});

test('no packet exceeds the packet size, even with many claims, events and queries', () => {
  const pool = new SimulatedPool({ seed: 9, size: 40, loss: 0.1, onWire: true });
  pool.joinAll();
  pool.time.run(3000);
  const payload = new Uint8Array(300);
  for (const member of pool.members)
    pool.act(member, (core, nowMs) => {
      for (let i = 0; i < 5; i++) core.userEvent(nowMs, `storm${i}`, payload, true);
      core.query(nowMs, { name: 'q', payload, filters: [], ack: true, relayFactor: 2, timeoutMs: 3000 });
    });
  pool.time.run(10_000);
  assert.ok(pool.largestPacketBytes > 1200, 'packets are filled');
  assert.ok(pool.largestPacketBytes <= 1400, `the largest has ${pool.largestPacketBytes} bytes`);
});
