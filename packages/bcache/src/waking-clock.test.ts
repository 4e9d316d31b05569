import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, until } from '@dcache/testing';
import { closeAll, local } from '#test/local.js';
import { createCache } from './cache.js';
import { MemoryHub } from './memory-bus.js';
import { WakingClock } from './waking-clock.js';

const hourMs = 3_600_000;

test('the time of a suspension counts for TTLs, from the first read after it', async () => {
  const { cache, clock } = await local<number>();
  cache.set('short', 1, '30s');
  cache.set('long', 2, '2h');
  cache.set('endless', 3);
  clock.wallAheadMs += hourMs;
  assert.deepEqual([cache.get('short'), cache.ttl('long'), cache.get('endless')], [undefined, hourMs, 3]);
  clock.wallAheadMs -= 5 * hourMs;
  assert.deepEqual([cache.get('short'), cache.ttl('long')], [undefined, hourMs]);
  await cache.close();
});

test('a clock that jumps forward on one node ends no value and no count on another', async () => {
  const [hub, wrong, right] = [new MemoryHub(), new HandClock(), new HandClock()];
  const [a, b] = await Promise.all([
    createCache<number>({ bus: hub.bus('a'), clock: wrong }),
    createCache<number>({ bus: hub.bus('b'), clock: right }),
  ]);
  a.set('of a', 1, '30s');
  b.set('of b', 2, '30s');
  b.increment('count', 5, { ttl: '30s' });
  const arrives = (arrived: () => boolean): Promise<unknown> =>
    until('the values have arrived', () => {
      for (const clock of [wrong, right]) clock.pass(50);
      return arrived();
    });
  await arrives(() => a.get('count') === 5 && b.get('of a') === 1);
  wrong.wallAheadMs += hourMs;
  a.set('later', 3, '30s');
  b.set('later of b', 4, '30s');
  await arrives(() => b.get('later') === 3 && a.get('later of b') === 4);
  assert.deepEqual([b.get('of a'), b.get('of b'), b.get('count')], [1, 2, 5]);
  assert.ok(b.ttl('later')! <= 30_000);
  await closeAll([a, b]);
});

test('a pause between the readings of the two clocks is no suspension', () => {
  const hand = new HandClock();
  const clock = new WakingClock(hand);
  const wallMs = hand.wallMs.bind(hand);
  hand.wallMs = () => {
    hand.wallMs = wallMs;
    hand.pass(5_000);
    return wallMs();
  };
  assert.equal(clock.monotonicMs(), hand.monotonicMs());
});
