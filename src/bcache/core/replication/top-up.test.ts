import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pool } from '../../test/pool.ts';
import { isWorthTransfer } from './top-up.ts';

/** Lets a new node join a pool whose nodes have these key limits, and returns how many of the pool's 200 keys it gets. */
function keysAfterJoining(limits: Readonly<Record<string, number>>, maxKeys: number): number {
  const pool = new Pool([]);
  for (const [name, limit] of Object.entries(limits)) pool.add(name, { maxKeys: limit }).replicator.alone();
  pool.meet();
  pool.pass(3_000);
  for (let i = 0; i < 200; i++) pool.set('small', `k${i}`, i);
  pool.pass(3_000);
  const { store } = pool.add('new', { maxKeys });
  pool.meet();
  for (const name of Object.keys(limits)) if (name !== 'small') pool.paused.add(name);
  pool.connect('new', 'small');
  pool.deliver();
  assert.equal(store.entries.size, Math.min(maxKeys, limits['small']!));
  pool.paused.clear();
  pool.pass(10_000);
  return store.entries.size;
}

for (const [name, limits, maxKeys, expected] of [
  ['gets the other keys from a complete peer', { small: 50, large: 1_000 }, 1_000, 200],
  ['gets more keys from a larger peer that has evicted some too', { small: 50, medium: 120 }, 1_000, 120],
  ['asks further peers until it has all keys', { small: 50, medium: 120, large: 1_000 }, 1_000, 200],
  ['adds only the keys that fit', { small: 50, large: 1_000 }, 80, 80],
] as const)
  test(`a node that has copied a partial state ${name}`, () => {
    assert.equal(keysAfterJoining(limits, maxKeys), expected);
  });

for (const [situation, peerKeys, search, expected] of [
  ['has clearly more keys', 150, { surplus: 0, hasGained: false }, true],
  ['has one percent more keys', 101, { surplus: 0, hasGained: false }, false],
  ['has as many more keys as a peer that added none', 150, { surplus: 50, hasGained: false }, false],
  ['has as many keys, after a transfer that added some', 100, { surplus: 0, hasGained: true }, true],
  ['does not report its keys', undefined, { surplus: 0, hasGained: false }, true],
] as const)
  test(`a ready peer that ${situation} is ${expected ? '' : 'not '}worth a top-up`, () => {
    assert.equal(isWorthTransfer(search, 100, peerKeys, /* isPeerReady */ true), expected);
  });
