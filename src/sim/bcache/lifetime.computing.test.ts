import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AsyncNamespace, Cache } from '#bcache';
import { onlyInFullRun, seeds } from '#testing';
import { smallTable } from '../test/bcache-aged-pool.ts';
import { type Incident, Lifetime } from '../test/bcache-lifetime.ts';
import { openOf } from '../test/bcache-open.ts';
import { bcacheWith } from './bundle.ts';

const mixed: readonly Incident[] = ['kill', 'pause', 'restart', 'long pause', 'kill', 'long pause'];
/** Protected and internal methods. */
const hidden = ['constructor', 'check', 'checkOpen', 'checkReplicated', 'count'];

function methodsOf(prototype: object): string[] {
  if (prototype === Object.prototype) return [];
  const own = Object.entries(Object.getOwnPropertyDescriptors(prototype))
    .filter(([name, { value }]) => typeof value === 'function' && !hidden.includes(name))
    .map(([name]) => name);
  return [...own, ...methodsOf(Object.getPrototypeOf(prototype))];
}

test('an aged pool that serves every public method keeps exactly its keys through kills and restarts', async () => {
  const open = openOf(await bcacheWith(smallTable));
  const methods = [
    ...methodsOf(Cache.prototype),
    ...methodsOf(AsyncNamespace.prototype).map((name) => `async.${name}`),
  ];
  for (const seed of seeds()) {
    const pool = new Lifetime(seed, open);
    const { checked, ...deviations } = await pool.run(['kill', 'restart', 'kill']);
    assert.ok(checked > 1_000);
    assert.deepEqual(
      Object.entries(deviations).filter(([, count]) => count > 0),
      [],
      `seed ${seed}`,
    );
    assert.deepEqual(
      methods.filter((name) => !pool.called.has(name)),
      [],
    );
  }
});

test('under kills and pauses, keys are lost or return only in the documented exceptions', async (t) => {
  const open = openOf(await bcacheWith(smallTable));
  for (const seed of seeds()) {
    const outcome = await new Lifetime(seed, open, 2_000).run(mixed);
    t.diagnostic(`seed ${seed}: ${JSON.stringify(outcome)}`);
    assert.deepEqual([outcome.returned, outcome.lost], [0, 0], `seed ${seed}`);
  }
});

for (const [bug, incidents, fault, ...changes] of [
  [
    'floors apply to the renewal of a held value',
    ['restart', 'restart'],
    'lost',
    ["? 'renewed' : 'older'", "? 'older' : 'older'"],
    ['candidate, heldTags);', 'candidate);'],
  ],
  ['a new node inherits no floors', ['kill'], 'returned', ['.inherit(tombstone)', '.addFromPeer(tombstone)']],
  [
    'a state never removes renewed values',
    ['restart', 'restart', 'long pause'],
    'returned',
    ['dot <= sharedUpTo', 'false'],
  ],
] as const)
  test(`the simulation of all methods finds a planted bug: ${bug}`, { skip: onlyInFullRun }, async () => {
    const open = openOf(await bcacheWith(smallTable, ...changes));
    for (let seed = 0; seed < 20; seed++) if ((await new Lifetime(seed, open).run(incidents))[fault] > 0) return;
    assert.fail('no seed has found it');
  });
