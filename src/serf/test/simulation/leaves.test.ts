import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulateLeaves } from './leaves.ts';
import { SimulatedPool } from './pool.ts';

test('an orderly leave is reported in time, and never as a failure', () => {
  for (let seed = 1; seed <= 100; seed++) assert.deepEqual(simulateLeaves({ seed }), {}, `seed ${seed}`);
});

for (const ending of ['leave', 'crash'] as const)
  for (const ageMs of [0, 60_000])
    test(`${ageMs} ms after six members are gone by a ${ending}, a crash is detected as fast as in a new pool`, () => {
      for (const remaining of [2, 3]) {
        const pool = new SimulatedPool({ seed: remaining, size: remaining + 6 });
        const { core } = pool.members[0]!;
        const gone = pool.members.slice(remaining);
        pool.joinAll();
        pool.time.run(10_000);
        for (const member of gone) pool[ending](member);
        pool.time.run(120_000, () => core.roster.count('left') + core.roster.count('failed') === gone.length);
        pool.time.run(ageMs);
        if (ageMs > 0) for (const { name } of gone) assert.equal(core.record(name), undefined);
        pool.crash(pool.members[1]!);
        // A suspicion that waits for confirmations lasts 24 s. Failed probes also lengthen the next ones for a while.
        pool.time.run(ending === 'crash' && ageMs === 0 ? 20_000 : 8_000);
        assert.equal(core.roster.get('m1')?.status, 'failed');
      }
    });
