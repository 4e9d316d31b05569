import assert from 'node:assert/strict';
import { test } from 'node:test';
import { recencyEvictionLevel } from '#protocol';
import { onlyInFullRun } from '#testing';
import { everyRun, explore } from '../test/runs.ts';
import { cacheMutations } from './replica.ts';
import { simulateCache } from './run.ts';

const policies = ['sieve', 's3fifo', 'fifo', 'none'] as const;

for (const eviction of policies)
  test(`${eviction}: three replicas with random writes and expiry have equal states at equal indexes, also after a snapshot and a power failure`, {
    skip: eviction === 'sieve' && onlyInFullRun,
  }, async () => {
    const run = async (seed: number) => {
      const result = await simulateCache({ seed, eviction });
      assert.equal(result.violation, undefined, `seed ${seed}: ${result.violation?.message}`);
      for (const level of result.levels) assert.equal(level, recencyEvictionLevel, `seed ${seed}`);
      if (eviction === 'none') assert.equal(Math.max(...result.evictions), 0, `seed ${seed}`);
      return result;
    };
    await explore(run, {
      'runs with a snapshot, in which each replica expires, evicts and is compared often': everyRun(
        (result) =>
          result.snapshots >= 1 &&
          Math.min(...result.expirations) > 100 &&
          (eviction === 'none' || Math.min(...result.evictions) > 100) &&
          Math.min(...result.compared) > 50,
      ),
    });
  });

for (const mutation of cacheMutations)
  test(`the comparison detects a replica with the bug ${mutation}`, async () => {
    const { violation } = await simulateCache({ seed: 1, mutation });
    assert.equal(violation?.check, 'state-machine-safety', violation?.message);
  });

test('a seed always gives the same run, and another seed a different one', { skip: onlyInFullRun }, async () => {
  const [one, again, other] = [
    await simulateCache({ seed: 7 }),
    await simulateCache({ seed: 7 }),
    await simulateCache({ seed: 8 }),
  ];
  assert.equal(one.violation, undefined, one.violation?.message);
  assert.equal(again.digest, one.digest);
  assert.notEqual(other.digest, one.digest);
});
