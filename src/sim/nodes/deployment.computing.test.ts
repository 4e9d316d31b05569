import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seedCount } from '#testing';
import { apart } from '../test/runs.ts';

test('generated deployments lose no write, keep serving, and never leave two clusters', async () => {
  const happened = new Set<string>();
  for (let seed = 1; seed <= seedCount(25, 12); seed++) {
    const { violation, summary } = await apart('simulateDeployment', { seed });
    assert.equal(violation, undefined, `replay: npm run sim -- --deployments --from ${seed} --seeds 1`);
    for (const name of summary.counts.keys()) happened.add(name);
  }
  for (const step of ['start', 'replace', 'roll', 'shrink', 'kill', 'split', 'takeover'])
    assert.ok(happened.has(step), step);
});
