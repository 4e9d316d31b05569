import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seedCount } from '#testing';
import { apart } from '../test/runs.ts';

test('the options of all instances apply, and a node stays within a small volume', async () => {
  const happened = new Set<string>();
  for (let seed = 1; seed <= seedCount(300, 9); seed++) {
    const { violation, summary } = await apart('simulateCapacity', { seed });
    assert.equal(violation, undefined, `replay: npm run sim -- --capacity --from ${seed} --seeds 1`);
    for (const name of summary.counts.keys()) happened.add(name);
  }
  for (const event of ['deploy', 'abort', 'restart', 'configSet', 'resumed', 'cache on a small volume'])
    assert.ok(happened.has(event), event);
});
