import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type PoolOptions, SimulatedPool } from '../test/simulation/pool.ts';
import { lan, local } from './config.ts';

/**
 * Starts to leave with all members of a pool within `withinMs`. Returns how long each of them needed, in milliseconds.
 */
function leaveTogether(seed: number, size: number, withinMs: number): number[] {
  const leftMs: number[] = [];
  let begunMs = 0;
  const pool = new SimulatedPool({
    seed,
    size,
    onEvent: (member, event, nowMs) => {
      if (event.type !== 'left') return;
      leftMs.push(nowMs - begunMs);
      pool.crash(member);
    },
  });
  pool.joinAll();
  pool.time.run(10_000);
  begunMs = pool.time.nowMs;
  for (const [at, member] of pool.members.entries())
    pool.time.after((withinMs * at) / size, () => pool.act(member, (core, nowMs) => core.leave(nowMs)));
  pool.time.run(20_000);
  return leftMs;
}

test('members that leave at the same time do not wait for each other', () => {
  for (const size of [2, 3, 5])
    for (const withinMs of [0, 500, 1500])
      for (let seed = 1; seed <= 20; seed++) {
        const leftMs = leaveTogether(seed, size, withinMs);
        const which = `seed ${seed}, ${size} members within ${withinMs} ms`;
        assert.equal(leftMs.length, size, which);
        assert.ok(Math.max(...leftMs) < withinMs + 3_000, `${which}: ${leftMs.map(Math.round)} ms`);
      }
});

/** Lets one member leave. Returns the events of each other member about it, and how long before the first it knew the intent. */
function observeLeave(options: PoolOptions): { events: string[]; noticeMs: number }[] {
  const observers = Array.from({ length: options.size - 1 }, () => ({ events: [] as string[], noticeMs: 0 }));
  const pool = new SimulatedPool({
    ...options,
    onEvent: (member, event) => {
      if (event.type === 'left') pool.crash(member);
      if (event.type === 'member-leave' || event.type === 'member-failed')
        observers[member.index]?.events.push(event.type);
    },
  });
  pool.joinAll();
  // After two push/pulls, all members know each other.
  pool.time.run(60_000 + options.seed);
  const leaver = pool.members.at(-1)!;
  pool.act(leaver, (core, nowMs) => core.leave(nowMs));
  const stepMs = 10;
  for (let passedMs = 0; passedMs < 1_000; passedMs += stepMs) {
    pool.time.run(stepMs);
    for (const [index, observer] of observers.entries())
      if (pool.members[index]!.core.roster.get(leaver.name)?.status === 'leaving') observer.noticeMs += stepMs;
  }
  pool.time.run(30_000);
  return observers;
}

for (const [profile, timing] of Object.entries({ lan: lan(), local: local() }))
  test(`without packet loss, no member reports a leave as a failure (profile ${profile})`, () => {
    for (const size of [3, 4, 5, 12])
      for (let seed = 1; seed <= 40; seed++)
        for (const { events, noticeMs } of observeLeave({ seed, size, timing })) {
          const which = `seed ${seed}, ${size} members`;
          assert.deepEqual(events, ['member-leave'], which);
          assert.ok(noticeMs >= timing.gossipIntervalMs / 2, `${which}: the intent came only ${noticeMs} ms earlier`);
        }
  });

test('if members leave one after the other, the remaining ones know of each leave when it is finished', () => {
  for (let seed = 1; seed <= 40; seed++) {
    const pool = new SimulatedPool({
      seed,
      size: 6,
      onEvent: (member, event) => {
        if (event.type === 'left') pool.crash(member);
      },
    });
    pool.joinAll();
    pool.time.run(60_000);
    for (const leaver of pool.members) {
      pool.act(leaver, (core, nowMs) => core.leave(nowMs));
      pool.time.run(20_000, () => leaver.crashed);
      for (const { name, core } of pool.members.slice(leaver.index + 1))
        assert.equal(core.roster.get(leaver.name)?.status, 'left', `seed ${seed}: ${leaver.name} at ${name}`);
    }
  }
});
