import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isFullRun, onlyInFullRun, seedCount } from '#testing';
import { apart } from '../test/runs.ts';
import { type Case, enumerate } from './choices.ts';

/** Tries each combination of victims. Returns the promised number of failures. */
async function promised(seed: number, state: Case = {}): Promise<number> {
  let figure = 0;
  await enumerate(async (given) => {
    const { violation, choices, summary } = await apart('simulateFailover', { seed, episode: 'promise', case: given });
    const text = Object.entries(given).map((choice) => choice.join('='));
    const replay = `npm run sim -- --backups --episode promise --case '${text}' --from ${seed} --seeds 1`;
    assert.equal(violation, undefined, `${violation?.message}; replay: ${replay}`);
    figure = [0, 1, 2].find((count) => summary.counts.has(`promises ${count}`))!;
    return choices.filter(({ name }) => name === 'victims');
  }, state);
  return figure;
}

test('a generated cluster survives as many failures as its status promises, in each combination', async () => {
  for (let seed = 1; seed <= seedCount(500, 3); seed++) await promised(seed);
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
  test(`the cluster does not split in the episode "${episode}"`, async () => {
    let seed = 0;
    for (let left = seedCount(10, 1); left > 0; left--)
      await enumerate(async (given) => {
        const { violation, choices } = await apart('simulateFailover', { seed: ++seed, episode, case: given });
        assert.equal(violation, undefined, `${violation?.message}; seed ${seed} of ${JSON.stringify(given)}`);
        const varied = choices.filter(({ name }) => !['readsAtLease', 'database', 'protocol'].includes(name));
        // In the gate, the seed makes the earlier choices, which describe the site.
        return isFullRun ? varied : varied.slice(-2);
      });
  });

for (const fault of [
  'full log',
  'full volume',
  'slow',
  'hung',
  ...(isFullRun ? ['slow and busy', 'slow machine'] : []),
])
  test(`the health signals agree with real requests for the disk fault "${fault}"`, async () => {
    let seed = 0;
    const play = async (given: Case) => {
      const { violation, choices } = await apart('simulateFailover', {
        seed: ++seed,
        episode: 'disk faults',
        case: given,
      });
      assert.equal(violation, undefined, `${violation?.message}; seed ${seed} of ${JSON.stringify(given)}`);
      return choices.filter(({ name }) => ['size', 'extent', 'role'].includes(name));
    };
    for (let left = seedCount(10, 1); left > 0; left--) await enumerate(play, { fault });
  });

test('a server that cannot serve sends its clients away if, and only if, other nodes can', async () => {
  let seed = 0;
  const varied = isFullRun ? ['fault', 'kind', 'role', 'size'] : ['fault'];
  const play = async (given: Case) => {
    const { violation, choices } = await apart('simulateFailover', {
      seed: ++seed,
      episode: 'failed node',
      case: given,
    });
    assert.equal(violation, undefined, `${violation?.message}; seed ${seed} of ${JSON.stringify(given)}`);
    return choices.filter(({ name }) => varied.includes(name));
  };
  for (let left = seedCount(2, 1); left > 0; left--) await enumerate(play, isFullRun ? {} : { kind: 'server' });
  await play({ kind: 'embedded', fault: 'hung disk', role: 'follower' });
});

test('a write that its client has abandoned never undoes a newer one, wherever it waits', async () => {
  let seed = 0;
  const play = async (given: Case) => {
    const { violation, choices } = await apart('simulateFailover', {
      seed: ++seed,
      episode: 'abandoned writes',
      case: given,
    });
    assert.equal(violation, undefined, `${violation?.message}; seed ${seed} of ${JSON.stringify(given)}`);
    return choices.filter(({ name }) => (isFullRun ? ['place', 'write', 'role'] : ['place']).includes(name));
  };
  for (let left = seedCount(10, 1); left > 0; left--) await enumerate(play, {});
});
