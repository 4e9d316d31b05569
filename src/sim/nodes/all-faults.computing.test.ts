/** This takes as long as all of `run.computing.test.ts`, so it has its own file, and can use another processor. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seedCount } from '#testing';
import { hold, sum } from '../test/runs.ts';
import { applicationEvents } from './applications.ts';
import { countedEvents } from './faults.ts';

test('complete nodes keep all guarantees to their clients under all faults, and every promise settles', async () => {
  const summaries = await hold(seedCount(500, 30));
  assert.ok(sum(summaries, 'operations') > 60 * summaries.length);
  assert.ok(sum(summaries, 'changes') > 2 * summaries.length);
  assert.ok(sum(summaries, 'crashes') > summaries.length);
  assert.ok(summaries.some(({ usesLease }) => usesLease) && summaries.some(({ usesLease }) => !usesLease));
  assert.ok(summaries.some(({ isDurable }) => isDurable) && summaries.some(({ isDurable }) => !isDurable));
  const happened = new Set(summaries.flatMap(({ counts }) => [...counts.keys()]));
  // These faults need a rare state of the cluster, which the first seeds do not reach. So each gets runs of its own.
  for (const rare of ['rebel', 'usurper', 'comeback', 'damage'] as const)
    for (const { counts } of await hold(3, { size: 3, isDurable: true, faults: [rare] }))
      for (const name of counts.keys()) if (name.startsWith(rare)) happened.add(name);
  assert.deepEqual(
    [...countedEvents, ...applicationEvents, 'read under the lease of a follower'].filter(
      (name) => !happened.has(name),
    ),
    [],
  );
});
