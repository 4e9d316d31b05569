import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seeds } from '#testing';
import { clientEpisodes, simulateClient } from './run.ts';

for (const episode of Object.keys(clientEpisodes))
  test(`the client copes with ${episode}`, async () => {
    for (const seed of seeds({ shares: episode === 'a bad node' ? 3 : 1 })) {
      const { violation } = await simulateClient({ seed, episode });
      assert.equal(violation?.message, undefined, `seed ${seed}: ${violation?.message}`);
    }
  });

for (const [what, episode, seed] of [
  ['a large write moves only once on a link that has become slow', 'a link that becomes slow', 147],
  ['a reply that waited for an election does not keep reads on a hung disk', 'a bad node', 230],
] as const)
  test(what, async () => assert.equal((await simulateClient({ seed, episode })).violation?.message, undefined));

test('the same seed gives the same run of the client', async () => {
  const run = () => simulateClient({ seed: 1, episode: 'a bad node' });
  assert.deepEqual(await run(), await run());
});
