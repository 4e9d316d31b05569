import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isFullRun, seedCount } from '#testing';
import { apart } from '../test/runs.ts';
import { type Case, enumerate } from './choices.ts';
import { episodes } from './run.ts';

/** The choices that are left to the seed. The full run enumerates more. */
const drawn = [
  'maxAgeMs',
  'readsAtLease',
  'database',
  'protocol',
  ...(isFullRun ? [] : ['network', 'expect', 'storeMs', 'knowsCommit', 'losesPower', 'gossipsAcross']),
];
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

/** In the full run, this file takes an hour. So its tests continue after a failure, and report all failures at their end. */
async function playAll(episode: string, site: Case | undefined, alsoDrawn: readonly string[] = []): Promise<void> {
  let seed = 0;
  let played = 0;
  const failures: string[] = [];
  for (let left = seedCount(3, 1); left > 0; left--)
    await enumerate(async (given) => {
      const { violation, summary, choices } = await apart('simulateFailover', { seed: ++seed, episode, case: given });
      if (violation) failures.push(`${violation.message}; replay: ${replayOf(episode, given, seed)}`);
      played += summary.counts.get(episode) ?? 0;
      return choices.filter(({ name }) => !drawn.includes(name) && !alsoDrawn.includes(name));
    }, site);
  assert.equal(failures.length, 0, failures.join('\n'));
  assert.ok(played > 0, 'no site allows this episode');
}

/** Plays the episode with the first seed whose site allows it. */
async function playOnce(episode: string, site: Case | undefined): Promise<void> {
  for (let seed = 1; seed <= 20; seed++) {
    const { violation, summary } = await apart('simulateFailover', { seed, episode, case: site });
    assert.equal(violation, undefined, `${violation?.message}; replay: ${replayOf(episode, site ?? {}, seed)}`);
    if (summary.counts.has(episode)) return;
  }
  assert.fail('no site allows this episode');
}

function replayOf(episode: string, given: Case, seed: number): string {
  const text = Object.entries(given).map((choice) => choice.join('='));
  return `npm run sim -- --backups --episode '${episode}' --case '${text}' --from ${seed} --seeds 1`;
}

test('with a backup, somebody serves, one history goes on, and no write is lost silently', async () => {
  const happened = new Set<string>();
  const failures: string[] = [];
  for (let seed = 1; seed <= seedCount(1_000, 10); seed++) {
    const { violation, summary } = await apart('simulateFailover', { seed });
    if (violation) failures.push(`${violation.message}; replay: npm run sim -- --backups --from ${seed} --seeds 1`);
    for (const name of summary.counts.keys()) happened.add(name);
  }
  assert.equal(failures.length, 0, failures.join('\n'));
  for (const event of ['stood by', 'ioredis request', 'node-redis request']) assert.ok(happened.has(event), event);
});

test('one fault at any of one to three instances keeps the promises', async () => {
  await playAll('one fault', {}, isFullRun ? ['work'] : ['work', 'sequel']);
  const peers = { network: 'peers', ...(!isFullRun && { size: '2', fault: 'kill', sequel: 'none' }) };
  await playAll('one fault', peers, ['work']);
});

test('one fault at a busy instance keeps the promises', async () => {
  const site = { sequel: 'none', ...(!isFullRun && { disk: 'false', size: '2', fault: 'pause' }) };
  await playAll('one fault', site, ['storeMs']);
});

/** Only certain cases of these episodes find the bugs of the zoo, so the gate enumerates them, too. */
const alwaysEnumerated = [
  'interrupted change',
  'race for the vote',
  'outdated disk',
  'second instance',
  'isolated voter',
  'isolated majority',
  'deleted objects',
  'route during a handover',
  'lease that is confirmed',
  'replaced while frozen',
  'stale addresses',
  'healthy after deployments',
];

for (const episode of Object.keys(episodes).filter((name) => name !== 'one fault'))
  test(`the promises hold in the episode "${episode}"`, () =>
    (isFullRun || alwaysEnumerated.includes(episode) ? playAll : playOnce)(episode, sites[episode]));

test('an instance does not continue with its stale log when its partner has served alone and restarts empty', async () => {
  const given = { network: 'peers', disk: 'false', size: '2', role: 'leader', fault: 'partition', sequel: 'restart' };
  let restores = 0;
  // If the partition heals late, the restarted instance restores the backup instead.
  for (const seed of [1, 2, 3, 4]) {
    const options = { seed, episode: 'one fault', case: { ...given, work: 'none' } };
    const { violation, summary } = await apart('simulateFailover', options);
    assert.equal(violation, undefined);
    restores += summary.counts.get('resumed') ?? 0;
  }
  assert.ok(restores > 0, 'it restores the backup');
});

test('a seed gives the same history again', async () => {
  const digest = async (): Promise<string> => (await apart('simulateFailover', { seed: 2 })).digest;
  assert.equal(await digest(), await digest());
});

for (const [episode, event] of [
  ['one-off command', 'resumed'],
  ['second instance', 'joined its successor'],
  ['stale addresses', 'lost writes'],
  ['newcomer after a short visit', 'discovered'],
  ['backup ahead of a disk', 'ahead of its disk'],
] as const)
  test(`the episode "${episode}" reaches the event "${event}"`, async () => {
    for (let seed = 1; seed <= 50; seed++) {
      const { violation, summary } = await apart('simulateFailover', { seed, episode, case: sites[episode] });
      assert.equal(violation, undefined, `seed ${seed}: ${violation?.message}`);
      if (summary.counts.has(event)) return;
    }
    assert.fail('no seed reaches it');
  });
