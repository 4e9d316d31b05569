import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache } from '#bcache';
import { seedCount } from '#testing';
import { Invalidations } from '../test/bcache-invalidations.ts';
import { Rows } from '../test/bcache-rows.ts';
import { hasReleased, releasedBcache } from './released.ts';

test('no read returns an old row after a confirmed invalidation, despite delays and skewed clocks', async () => {
  for (let seed = 0; seed < seedCount(200, 10); seed++)
    assert.deepEqual(await new Invalidations(seed, createCache).run(), [], `seed ${seed}`);
});

test('with a conditional store, no fault leaves an older row or loses a value that was set', async () => {
  for (let seed = 0; seed < seedCount(500, 20); seed++)
    assert.deepEqual(await new Rows(seed, { create: createCache }).run(), [], `seed ${seed}`);
});

test('nodes of 0.13.0 share the rows and the store during a rolling deployment', {
  skip: !hasReleased() && 'the released version is not in the history of this clone: run git fetch --unshallow',
}, async () => {
  const { createCache: released } = await releasedBcache('0.13.0');
  for (let seed = 0; seed < seedCount(40, 4); seed++) {
    const store = seed % 2 === 0 ? 'conditional' : 'plain';
    assert.deepEqual(await new Rows(seed, { create: createCache, released, store }).run(), [], `seed ${seed}`);
    assert.deepEqual(await new Invalidations(seed, createCache, released).run(), [], `seed ${seed}`);
  }
});
