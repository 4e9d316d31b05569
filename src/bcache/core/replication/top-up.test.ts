import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pool } from '../../test/pool.ts';
import { Readiness } from './message.ts';
import { offersKeys } from './top-up.ts';

const usual = { keys: 150, pending: 0, surplus: 0, hasGained: false, taken: [] as string[], maxKeys: 1_000 };

for (const [situation, changes, expected] of [
  ['has clearly more keys', {}, true],
  ['has one percent more keys', { keys: 101 }, false],
  ['has more keys only by updates in flight', { pending: 50 }, false],
  ['has more keys than the updates in flight explain', { pending: 40 }, true],
  ['has as many more keys as a peer that added none', { surplus: 50 }, false],
  ['has as many keys, after a transfer that added some', { keys: 100, hasGained: true }, true],
  ['has already sent its records', { taken: ['b'] }, false],
  ['has more keys than fit', { maxKeys: 100 }, false],
] as const)
  test(`a peer that ${situation} is ${expected ? '' : 'not '}worth a top-up`, () => {
    const { keys, pending, surplus, hasGained, taken, maxKeys } = { ...usual, ...changes };
    const pool = new Pool(['a'], { maxKeys });
    for (let i = 0; i < 100; i++) pool.set('a', `k${i}`, i);
    const { replicator } = pool.get('a');
    replicator.topUp = { positions: [], taken: new Set(taken), hasGained, surplus, endMs: Infinity };
    replicator.peerReports.set('b', {
      entries: [{ origin: 'b/1', seen: pending, dot: 1, reach: 1 }],
      status: { keys, isPartial: true, isClosing: false },
      readiness: Readiness.ready,
      hasData: true,
      isSource: true,
    });
    assert.equal(offersKeys(replicator, 'b'), expected);
  });
