import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { HandClock, passUntil, temporaryDirectory, turn, until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { type Cache, createCache } from '../cache.ts';
import { local } from '../test/local.ts';

const directory = temporaryDirectory('bcache-aged-');

function setMany(cache: Cache, prefix: string, count: number, ttl: '1ms' | '1m' | '1d'): void {
  for (let i = 0; i < count; i++) cache.set(`${prefix}:${i}`, i, ttl);
}

/** Starts a node that receives no messages until `connect`, and calls `load`, which has begun to wait on return. */
async function loadEarly(hub: MemoryHub, clock: HandClock, file: string) {
  const { deliver } = hub;
  hub.deliver = () => {};
  let cache: Cache | undefined;
  void createCache({ bus: hub.bus('new'), clock }).then((created) => (cache = created));
  await passUntil(clock, 'the node has started', () => cache !== undefined);
  const timers = clock.pendingTimers;
  let isLoaded = false;
  const loaded = cache!.load(file).finally(() => (isLoaded = true));
  await until('load waits or has returned', () => isLoaded || clock.pendingTimers > timers);
  return { cache: cache!, loaded, connect: () => (hub.deliver = deliver) };
}

test('a joining node loads no value whose deletion its pool has forgotten, even if an earlier pool wrote the file', async () => {
  const file = join(directory, 'deleted');
  const { cache: earlier, clock } = await local();
  setMany(earlier, 'session', 100, '1d');
  earlier.increment('count');
  await earlier.save(file);
  await earlier.close();
  const hub = new MemoryHub();
  const first = await createCache({ bus: hub.bus('first'), clock, deletionDelay: '10s' });
  assert.equal(await first.load(file), 101);
  first.deleteMany([...first.keys()].filter((key) => key !== 'session:0'));
  clock.pass(11_000);
  for (let round = 0; round < 30; round++) {
    setMany(first, `seen:${round}`, 8_000, '1ms');
    clock.pass(400);
  }
  await turn();
  const { cache, loaded, connect } = await loadEarly(hub, clock, file);
  connect();
  await passUntil(clock, 'the state has arrived', () => cache.has('session:0'), { stepMs: 10 });
  assert.deepEqual([await loaded, ...cache.keys()], [0, 'session:0']);
  assert.equal(cache['driver'].replica.replicator.status.isPartial, false);
  for (const node of [cache, first]) await node.close({ timeout: 0 });
});

test('load continues after ten seconds if the peers do not respond', async () => {
  const file = join(directory, 'silent');
  const hub = new MemoryHub();
  const clock = new HandClock();
  const first = await createCache({ bus: hub.bus('first'), clock });
  await first.set('k', 1).save(file);
  const { cache, loaded } = await loadEarly(hub, clock, file);
  clock.pass(5_000);
  assert.equal(await loaded, 1);
  for (const node of [cache, first]) await node.close({ timeout: 0 });
});

test('the expired values of a file do not keep a single cache from loading the other values', async () => {
  const file = join(directory, 'expired');
  const { cache: earlier, clock } = await local();
  // The sessions are older than the pages, and follow them in the file.
  setMany(earlier, 'page', 5_000, '1m');
  setMany(earlier, 'session', 100, '1d');
  setMany(earlier, 'page', 5_000, '1m');
  await earlier.save(file);
  await earlier.close();
  clock.pass(120_000);
  await using cache = await createCache({ clock, maxKeys: 1_000 });
  assert.equal(await cache.load(file), 100);
});
