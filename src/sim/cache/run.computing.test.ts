import assert from 'node:assert/strict';
import { test } from 'node:test';
import { recencyEvictionLevel } from '#protocol';
import { onlyInFullRun, seedCount } from '#testing';
import { cacheMutations } from './replica.ts';
import { simulateCache } from './run.ts';

const policies = ['sieve', 's3fifo', 'fifo', 'none'] as const;

for (const eviction of policies)
  test(`${eviction}: three replicas with random writes and expiry have equal states at equal indexes, also after a snapshot and a power failure`, {
    skip: eviction === 'sieve' && onlyInFullRun,
  }, async () => {
    for (let seed = 1; seed <= seedCount(2); seed++) {
      const result = await simulateCache({ seed, eviction });
      assert.equal(result.violation, undefined, `seed ${seed}: ${result.violation?.message}`);
      // Each replica must have had the events that this run is meant to test.
      assert.ok(result.snapshots >= 1, `seed ${seed} installs no snapshot`);
      for (const [at] of result.compared.entries()) {
        assert.equal(result.levels[at], recencyEvictionLevel);
        assert.ok(result.expirations[at]! > 100, `seed ${seed}: ${result.expirations} expired`);
        if (eviction === 'none') assert.equal(result.evictions[at], 0);
        else assert.ok(result.evictions[at]! > 100, `seed ${seed}: ${result.evictions} were evicted`);
      }
      assert.ok(Math.min(...result.compared) > 50, `seed ${seed}: ${result.compared} states were compared`);
    }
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
