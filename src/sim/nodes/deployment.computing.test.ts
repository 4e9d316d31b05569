import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apart, events, explore } from '../test/runs.ts';

test('generated deployments lose no write, keep serving, and never leave two clusters', async () => {
  const run = async (seed: number) => {
    const { violation, summary } = await apart('simulateDeployment', { seed });
    assert.equal(violation, undefined, `replay: npm run sim -- --deployments --from ${seed} --seeds 1`);
    return summary;
  };
  await explore(run, events('start', 'replace', 'roll', 'shrink', 'kill', 'split', 'takeover'), 5);
});
