import assert from 'node:assert/strict';
import { test } from 'node:test';
import { events, holdEpisode, holdFailover } from '../test/runs.ts';
import type { Case } from './choices.ts';
import { episodes } from './run.ts';

/** These episodes are only possible on some sites. */
const sites: Readonly<Record<string, Case>> = {
  'replaced while frozen': { expect: '1' },
  'one-off command after a crash': { disk: 'true', expect: '1' },
  'route during a handover': { network: 'peers', expect: '1' },
  'stalled last upload': { expect: '1' },
  'deleted objects': { expect: '1' },
  'one of two killed': { network: 'peers', expect: '2' },
  'takeover at a minority': { network: 'peers', expect: '3' },
  'backup ahead of a disk': { disk: 'true' },
  'outdated disk': { disk: 'true' },
  'copied folder': { disk: 'true', network: 'none' },
  'disk behind its backup': { disk: 'true', network: 'none' },
  'partition heals during an outage': { maxAgeMs: '0' },
  'half of the voters killed': { disk: 'true' },
  'restart at new addresses': { disk: 'true' },
  'newcomer after a short visit': { expect: '1' },
  'blocked replication port': { expect: '1' },
};

test('with a backup, somebody serves, one history goes on, and no write is lost silently', () =>
  holdEpisode(undefined, {}, events('stood by', 'ioredis request', 'node-redis request'), 15));

test('one fault at any of one to three instances keeps the promises', async () => {
  await holdEpisode('one fault', {}, events('one fault'), 5);
  await holdEpisode('one fault', { network: 'peers' }, events('one fault'), 5);
});

test('one fault at a busy instance keeps the promises', () =>
  holdEpisode('one fault', { sequel: 'none' }, events('one fault'), 5));

/** Further events that some episodes must reach. */
const reached: Readonly<Record<string, readonly string[]>> = {
  'one-off command': ['resumed'],
  'second instance': ['joined its successor'],
  'stale addresses': ['lost writes'],
  'newcomer after a short visit': ['discovered'],
  'backup ahead of a disk': ['ahead of its disk'],
};

for (const episode of Object.keys(episodes).filter((name) => name !== 'one fault'))
  test(`the promises hold in the episode "${episode}"`, () =>
    holdEpisode(episode, sites[episode], events(episode, ...(reached[episode] ?? []))));

test('the promises hold in each case that a bug of the zoo needs', async () => {
  const zoo = new URL('../../../scripts/zoo/failover-bugs.mjs', import.meta.url);
  const bugs: readonly { episode?: string; case?: Case }[] = (await import(zoo.href)).failoverBugs;
  const cases = new Map(bugs.map((bug) => [JSON.stringify([bug.episode, bug.case]), bug]));
  for (const { episode, case: given } of cases.values()) if (given) await holdFailover(1, episode, given);
});

test('an instance does not continue with its stale log when its partner has served alone and restarts empty', () => {
  const given = { network: 'peers', disk: 'false', size: '2', role: 'leader', fault: 'partition', sequel: 'restart' };
  // If the partition heals late, the restarted instance restores the backup instead.
  return holdEpisode('one fault', { ...given, work: 'none' }, events('resumed'));
});

test('a seed gives the same history again', async () => {
  assert.equal((await holdFailover(2)).digest, (await holdFailover(2)).digest);
});
