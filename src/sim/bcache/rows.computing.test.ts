import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache } from '#bcache';
import { onlyInFullRun, seeds } from '#testing';
import { Invalidations } from '../test/bcache-invalidations.ts';
import { Rows } from '../test/bcache-rows.ts';
import { bcacheWith } from './bundle.ts';
import { hasReleased, releasedBcache } from './released.ts';

test('no read returns an old row after a confirmed invalidation, despite delays and skewed clocks', async () => {
  for (const seed of seeds({ shares: 3 }))
    assert.deepEqual(await new Invalidations(seed, createCache).run(), [], `seed ${seed}`);
});

test('a marked set leaves no old row either', async () => {
  for (const seed of seeds({ shares: 3 }))
    assert.deepEqual(await new Invalidations(seed, createCache, { usesMarks: true }).run(), [], `seed ${seed}`);
});

test('with a conditional store, no fault leaves an older row or loses a value that was set', async () => {
  for (const seed of seeds({ shares: 3 }))
    assert.deepEqual(await new Rows(seed, { create: createCache }).run(), [], `seed ${seed}`);
});

test('nodes of 0.13.0 share the rows and the store during a rolling deployment and a rollback', {
  skip: !hasReleased() && 'the released version is not in the history of this clone: run git fetch --unshallow',
}, async () => {
  const { createCache: released } = await releasedBcache();
  for (const seed of seeds({ shares: 3 })) {
    for (const store of ['conditional', 'plain'] as const)
      assert.deepEqual(await new Rows(seed, { create: createCache, released, store }).run(), [], `seed ${seed}`);
    assert.deepEqual(await new Invalidations(seed, createCache, { released }).run(), [], `seed ${seed}`);
    const withMarks = new Invalidations(seed, createCache, { released, usesMarks: true });
    assert.deepEqual(await withMarks.run(), [], `seed ${seed}`);
  }
});

for (const [bug, story, right, wrong] of [
  ['a finished fill is not withdrawn', 'fills', 'store.latestFillStamp < record.stamp', 'true'],
  ['a marked value is not withdrawn', 'marks', 'Math.max(this.#monotonicMs - mark.atMs, minFillMs)', '0'],
  ['the store keeps the last write', 'store', 'compareVersions(change, stored)', '1'],
  ['a deletion leaves no record', 'store', 'record, this.#options.host.options.deletionDelayMs', 'record'],
  ['a tombstone hides its own version', 'store', 'candidate.isFromTier !== true', 'true'],
] as const)
  test(`the simulation of rows finds a planted bug: ${bug}`, { skip: onlyInFullRun }, async () => {
    const { createCache: create } = await bcacheWith([right, wrong]);
    for (let seed = 0; seed < 200; seed++) {
      const simulation =
        story === 'store'
          ? new Rows(seed, { create })
          : new Invalidations(seed, create, { usesMarks: story === 'marks' });
      if ((await simulation.run()).length > 0) return;
    }
    assert.fail('no seed has found it');
  });
