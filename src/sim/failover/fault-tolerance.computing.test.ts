import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isFullRun, onlyInFullRun, seeds } from '#testing';
import { holdEachCase, holdEpisode, holdFailover } from '../test/runs.ts';
import { type Case, enumerate } from './choices.ts';

/** Tries each combination of victims. Returns the promised number of failures. */
async function promised(seed: number, state: Case = {}): Promise<number> {
  let figure = 0;
  await enumerate(async (given) => {
    const { choices, summary } = await holdFailover(seed, 'promise', given);
    figure = [0, 1, 2].find((count) => summary.counts.has(`promises ${count}`))!;
    return choices.filter(({ name }) => name === 'victims');
  }, state);
  return figure;
}

test('a generated cluster survives as many failures as its status promises, in each combination', async () => {
  for (const seed of seeds({ shares: 10 })) await promised(seed);
});

/** These states have many combinations of victims, or long runs. */
const isExpensive = (state: Case): boolean =>
  state['flaw'] === 'store outage' || (state['backups'] === 'one missing' && state['size'] === '5');

const usual = { disk: 'true', backups: 'shared', role: 'follower', flaw: 'none', 'second flaw': 'none' };
for (const [state, figure] of [
  [{ size: '2' }, 1],
  [{ size: '2', flaw: 'lost store' }, 0],
  [{ size: '2', backups: 'one missing' }, 0],
  [{ size: '2', backups: 'one separate' }, 0],
  [{ size: '3', backups: 'one separate' }, 1],
  [{ size: '3', flaw: 'hung disk' }, 0],
  [{ size: '3', flaw: 'broken link' }, 0],
  [{ size: '3', flaw: 'mute to the leader' }, 0],
  [{ size: '3', disk: 'false', flaw: 'store outage' }, 1],
  [{ size: '3', disk: 'false', flaw: 'only one reaches the store', role: 'leader' }, 0],
  [{ size: '5', backups: 'one missing', flaw: 'only one reaches the store', role: 'leader' }, 2],
  [{ size: '5', backups: 'none', flaw: 'hung disk' }, 1],
] as const)
  test(`the status promises ${figure} for ${JSON.stringify(state)}`, {
    skip: isExpensive(state) && onlyInFullRun,
  }, async () => {
    assert.equal(await promised(1, { ...usual, ...state }), figure);
  });

for (const episode of ['separate backups', 'return after a takeover'])
  test(`the cluster does not split in the episode "${episode}"`, () => holdEpisode(episode));

for (const fault of ['full log', 'full volume', 'slow', 'hung', 'slow and busy', 'slow machine'])
  test(`the health signals agree with real requests for the disk fault "${fault}"`, {
    skip: fault.startsWith('slow ') && onlyInFullRun,
  }, async () => {
    await holdEachCase('disk faults', { fault }, isFullRun ? ['size', 'extent', 'role'] : ['extent']);
    await holdEpisode('disk faults', { fault });
  });

test('a server that cannot serve sends its clients away if, and only if, other nodes can', async () => {
  await holdEachCase('failed node', { kind: 'server' }, isFullRun ? ['fault', 'role', 'size'] : ['fault']);
  await holdFailover(1, 'failed node', { kind: 'embedded', fault: 'hung disk', role: 'follower' });
  await holdEpisode('failed node', {}, {}, 3);
});

test('a write that its client has abandoned never undoes a newer one, wherever it waits', async () => {
  await holdEachCase('abandoned writes', {}, isFullRun ? ['place', 'write', 'role'] : ['place']);
  await holdEpisode('abandoned writes');
});
