/** A few seeds of `npm run fuzz:commands -- --only crossing`. */

import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { noThreads, onlyInFullRun, seedCount } from '#testing';
import type { Counts } from '../../fuzz/comparison.ts';
import { CrossingSearch } from '../../fuzz/crossing.ts';
import { allPlaces } from '../../fuzz/crossing-places.ts';

const seedsPerPlace = seedCount(20, 2);
const counts: Counts = { commands: 0, compared: 0, succeeded: new Set(), differences: new Map() };
const search = new CrossingSearch(counts);
after(() => search.stop());

for (const [at, place] of allPlaces.entries())
  test(`clients that use all features at once get their own replies: ${place}`, {
    skip: (place !== 'follower' && onlyInFullRun) || (place === 'threads' && noThreads),
  }, async () => {
    Object.assign(counts, { commands: 0, compared: 0 });
    for (let seed = 1; seed <= seedsPerPlace; seed++) assert.ifError(await search.run(100 * at + seed, place));
    assert.ok(counts.compared > counts.commands / 2, `${counts.compared} of ${counts.commands} replies were compared`);
  });

test('without Redis, a solo node without a pool is the reference', async (t) => {
  const solo = new CrossingSearch(counts, { isSolo: true });
  t.after(() => solo.stop());
  assert.ifError(await solo.run(1, 'embedded'));
});
