import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedPool } from '#test/simulation/pool.js';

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
