import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache } from '#bcache';
import { onlyInFullRun, seeds } from '#testing';
import { Refreshes } from '../test/bcache-refreshes.ts';
import { bcacheWith } from './bundle.ts';

test('after fills, forced refreshes, deletions and slow writes, no node and no store keeps an old row', async () => {
  for (const seed of seeds()) assert.deepEqual(await new Refreshes(seed, createCache).run(), [], `seed ${seed}`);
});

for (const [bug, right, wrong] of [
  ['a running write overwrites a newer one', 'compareVersions(record, pendingWrite.change) > 0', 'false'],
  [
    'a finished write has overwritten a newer one',
    'this.#recentWrites.mayHaveOverwritten(storeKey, record, mode)',
    'false',
  ],
  ['a write of the invalidations overwrites a newer one', 'mayPrecede(mark, this.#writtenAtMs)', 'false'],
] as const)
  test(`the simulation finds a planted bug: ${bug}`, { skip: onlyInFullRun }, async () => {
    const variant = await bcacheWith([right, wrong]);
    for (let seed = 0; seed < 400; seed++)
      if ((await new Refreshes(seed, variant.createCache).run()).length > 0) return;
    assert.fail('no seed has found it');
  });
