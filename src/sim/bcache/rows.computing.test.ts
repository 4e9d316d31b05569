import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache } from '#bcache';
import { onlyInFullRun, seeds } from '#testing';
import { Invalidations } from '../test/bcache-invalidations.ts';
import { Rows } from '../test/bcache-rows.ts';
import { bcacheWith } from './bundle.ts';
import { hasReleased, oldestBcache, releasedBcache } from './released.ts';

test('no read returns an old row after a confirmed invalidation, despite delays and skewed clocks', async () => {
  for (const seed of seeds({ shares: 3 }))
    assert.deepEqual(await new Invalidations(seed, createCache).run(), [], `seed ${seed}`);
});

test('a marked set leaves no old row either', async () => {
  for (const seed of seeds({ shares: 3 }))
    assert.deepEqual(await new Invalidations(seed, createCache, { usesMarks: true }).run(), [], `seed ${seed}`);
});

test('with a conditional store, no fault leaves an older row or loses a value that was set', async () => {
  for (const seed of seeds({ shares: 4 }))
    assert.deepEqual(await new Rows(seed, { create: createCache }).run(), [], `seed ${seed}`);
});

test('a shared store stays small, and a slow write ends', async () => {
  for (const seed of [10, 11, 12, 13, 24])
    assert.deepEqual(await new Rows(seed, { create: createCache, maxSlowTransfers: 12 }).run(), [], `seed ${seed}`);
});

/** With these limits, a thousand deletions are a burst. */
const fewTombstones = [
  ['const maxBytes = 16 * 2 ** 20', 'const maxBytes = 16_384'],
  ['sharedTombstones = 65_536', 'sharedTombstones = 256'],
] as const;

test("a burst of deletions loses no peer's write", async () => {
  const { createCache: create } = await bcacheWith(...fewTombstones);
  for (const seed of seeds())
    assert.deepEqual(await new Rows(seed, { create, burstSize: 1_000 }).run(), [], `seed ${seed}`);
});

for (const [version, load] of Object.entries({ '0.14.0': releasedBcache, '0.13.0': oldestBcache }))
  test(`nodes of ${version} share the rows and the store during a rolling deployment and a rollback`, {
    skip: !hasReleased() && 'the released version is not in the history of this clone: run git fetch --unshallow',
  }, async () => {
    const { createCache: released } = await load();
    for (const seed of seeds({ shares: 2 })) {
      for (const store of ['conditional', 'plain', 'redis'] as const)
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
  ['large values outlive their TTL', 'store', 'record.value.length > maxHeldBytes', 'false'],
  ['a large value is sent blindly', 'store', 'isGuess && text.length > maxGuessLength', 'false'],
  ['a slow write is repeated', 'store', 'if (timeouts.hasEndedLate)', 'if (false)'],
  ['nobody reads the invalidations', 'store', 'nowMs < this.#nextCheckAtMs', 'true'],
  ['a burst raises floors', 'burst', 'this.hashedTombstones.keepOverflow();', ''],
] as const)
  test(`the simulation of rows finds a planted bug: ${bug}`, { skip: onlyInFullRun }, async () => {
    const { createCache: create } = await bcacheWith([right, wrong], ...(story === 'burst' ? fewTombstones : []));
    for (let seed = 0; seed < 200; seed++) {
      const simulation =
        story === 'store' || story === 'burst'
          ? new Rows(seed, { create, ...(story === 'burst' && { burstSize: 1_000 }) })
          : new Invalidations(seed, create, { usesMarks: story === 'marks' });
      if ((await simulation.run()).length > 0) return;
    }
    assert.fail('no seed has found it');
  });
