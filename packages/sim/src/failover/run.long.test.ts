import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seedCount } from '@dcache/testing';
import { simulateFailover } from './run.js';

test('with a backup, somebody serves, one history goes on, and no write is lost silently', async () => {
  const happened = new Set<string>();
  for (let seed = 1; seed <= seedCount(1_000, 25); seed++) {
    const { violation, summary } = await simulateFailover({ seed });
    assert.equal(violation, undefined, `replay: npm run sim -- --backups --from ${seed} --seeds 1`);
    for (const name of summary.counts.keys()) happened.add(name);
  }
  for (const event of ['storm', 'stood by', 'resumed', 'joined its successor', 'lost writes', 'discovered'])
    assert.ok(happened.has(event), event);
});

test('a seed gives the same history again', async () => {
  assert.equal((await simulateFailover({ seed: 2 })).digest, (await simulateFailover({ seed: 2 })).digest);
});
