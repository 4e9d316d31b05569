import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seeds } from '#testing';
import { hasReleased, releasedBcache } from './released.ts';
import { runStory, upgrade } from './story.ts';

// `node src/sim/bcache/run.ts --seeds 1000 --nodes 4` runs more seeds; `--upgrade` runs both versions.

for (const nodes of [20, 4])
  test(`${nodes} nodes with wrong clocks hold the same data in the end, and nothing that was deleted or overwritten`, () => {
    for (const seed of seeds()) assert.deepEqual(runStory(seed, { nodes }).faults, [], `seed ${seed}`);
  });

test('nodes of this version and of the released one hold the same data during an upgrade', {
  skip: !hasReleased() && 'the released version is not in the history of this clone: run git fetch --unshallow',
}, async () => {
  const options = { nodes: 4, ...upgrade((await releasedBcache()).Replica) };
  for (const seed of seeds()) assert.deepEqual(runStory(seed, options).faults, [], `seed ${seed}`);
});

test('a seed determines the whole run', () => {
  assert.deepEqual(runStory(5, { nodes: 6 }), runStory(5, { nodes: 6 }));
});
