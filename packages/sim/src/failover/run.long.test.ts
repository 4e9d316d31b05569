import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seedCount } from '@dcache/testing';
import { withDiscovery } from './discovery-episodes.js';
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

for (const episode of [...Object.keys(withDiscovery), 'replaced while frozen', 'one-off command after a crash'])
  test(`the promises hold in the episode "${episode}"`, async () => {
    for (let seed = 1, played = 0; played < seedCount(15, 3); seed++) {
      const { violation, summary } = await simulateFailover({ seed, episode });
      assert.equal(violation, undefined, `seed ${seed}`);
      assert.ok(seed < 1_000, 'no site allows this episode');
      played += summary.counts.get(episode) ?? 0;
    }
  });

for (const [seed, sentence] of [[113, 'a member that joins and leaves between two polls proves the network']] as const)
  test(sentence, async () => {
    assert.equal((await simulateFailover({ seed })).violation, undefined);
  });

test('a seed gives the same history again', async () => {
  assert.equal((await simulateFailover({ seed: 2 })).digest, (await simulateFailover({ seed: 2 })).digest);
});
