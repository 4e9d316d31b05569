import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache } from '#bcache';
import { onlyInFullRun, seeds } from '#testing';
import { Deployment } from '../test/bcache-deployment.ts';
import { bcacheWith } from './bundle.ts';
import { hasReleased, releasedBcache } from './released.ts';

for (const [story, name] of [
  ['restart', 'a rolling restart loses no key, with any lists of peers, slow nodes and unequal limits'],
  ['grow', 'a new node is ready with all keys that fit it, whichever peer answers first'],
  ['fill', 'with failing fillers, 20 nodes have a value or their own error after three fills'],
] as const)
  test(name, async () => {
    for (const seed of seeds({ shares: 3 }))
      assert.deepEqual(await new Deployment(seed, createCache)[story](), [], `seed ${seed}`);
  });

test('no key is lost if a sender begins to evict during its transfer, or a slow node closes before it was heard', async () => {
  for (const seed of [423, 882, 1330, 3975])
    assert.deepEqual(await new Deployment(seed, createCache).restart(), [], `seed ${seed}`);
});

test('a pool of the released version upgrades node by node without losing a key', {
  skip: !hasReleased() && 'the released version is not in the history of this clone: run git fetch --unshallow',
}, async () => {
  const released = await releasedBcache();
  for (const seed of seeds({ shares: 3 }))
    assert.deepEqual(await new Deployment(seed, createCache).restart(released.createCache), [], `seed ${seed}`);
});

for (const [bug, story, right, wrong] of [
  ['a closing node leaves at once', 'restart', '!replicator.isFinalSyncDone', 'false'],
  [
    'a closing node takes a slow node as absent',
    'restart',
    '!context.isSearching && remainingPeerReports',
    'remainingPeerReports',
  ],
  ['a closing node relies on a small peer', 'restart', 'report?.status?.isPartial === false', 'true'],
  ['a partial state counts as complete', 'grow', 'this.store.hasDropped ||', ''],
  ['a new node does not wait for slow peers', 'grow', '!context.peerReports.has(peer) ||', ''],
  ['the lease passes through all nodes', 'fill', 'if (claim.hasSeenFailure)', 'if (false)'],
  ['one failure lets all nodes fill', 'fill', 'if (claim.hasSeenFailure)', 'if (true)'],
] as const)
  test(`the simulation finds a planted bug: ${bug}`, { skip: onlyInFullRun }, async () => {
    const variant = await bcacheWith([right, wrong]);
    for (let seed = 0; seed < 200; seed++)
      if ((await new Deployment(seed, variant.createCache)[story]()).length > 0) return;
    assert.fail('no seed has found it');
  });
