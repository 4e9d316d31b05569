import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apart, events, explore } from '../test/runs.ts';

test('the options of all instances apply, and a node stays within a small volume', async () => {
  const run = async (seed: number) => {
    const { violation, summary } = await apart('simulateCapacity', { seed });
    assert.equal(violation, undefined, `replay: npm run sim -- --capacity --from ${seed} --seeds 1`);
    return summary;
  };
  await explore(run, events('deploy', 'abort', 'restart', 'configSet', 'resumed', 'cache on a small volume'), 5);
});
