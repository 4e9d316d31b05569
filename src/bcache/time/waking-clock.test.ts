import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, passUntil } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { createCache } from '../cache.ts';
import { RateLimiter } from '../index.ts';
import { closeAll, local, pair } from '../test/local.ts';
import { WakingClock } from './waking-clock.ts';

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
  const both = {
    pass(ms: number): void {
      for (const clock of [wrong, right]) clock.pass(ms);
    },
  };
  const arrives = (arrived: () => boolean): Promise<void> =>
    passUntil(both, 'the values have arrived', arrived, { stepMs: 50 });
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

test('a suspension counts for counters and rate limits, also if they change after it', async () => {
  const { cache, clock } = await local<number>();
  const logins = new RateLimiter(cache, { name: 'login', limit: 1, window: '15m' });
  const isAllowed = async (): Promise<boolean> => (await logins.take('user')).isAllowed;
  assert.deepEqual([await isAllowed(), await isAllowed()], [true, false]);
  cache.increment('long', 1, { ttl: '2h' });
  clock.wallAheadMs += hourMs;
  assert.deepEqual([await isAllowed(), await isAllowed()], [true, false]);
  assert.deepEqual([cache.increment('long', 1), cache.ttl('long')], [2, hourMs]);
  clock.wallAheadMs += hourMs;
  assert.deepEqual([cache.increment('long', 1, { ttl: '2h' }), cache.ttl('long')], [1, 2 * hourMs]);
  await cache.close();
});

test('nodes that were suspended together do not give each other an expired count', async () => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const [a, b] = await Promise.all(['a', 'b'].map((name) => createCache<number>({ bus: hub.bus(name), clock })));
  const bothHave = (total: number): Promise<unknown> =>
    passUntil(clock, `both have ${total}`, () => a!.get('count') === total && b!.get('count') === total, { stepMs: 1 });
  for (const cache of [a!, b!]) cache.increment('count', 5, { ttl: '1h' });
  await bothHave(10);
  clock.wallAheadMs += 8 * hourMs;
  assert.equal(a!.increment('count', 1, { ttl: '1h' }), 1);
  await bothHave(1);
  await closeAll([a!, b!]);
});

test('fake time that only a read has seen does not put that cache ahead of its peers', async () => {
  const hand = new HandClock();
  let fakeMs = 0;
  const clock = {
    monotonicMs: () => hand.monotonicMs() + fakeMs,
    wallMs: () => hand.wallMs() + fakeMs,
    after: hand.after.bind(hand),
    every: hand.every.bind(hand),
  };
  const [a, b] = await pair<number>({ clock });
  for (const ttlMs of [hourMs, 60_000]) {
    await a.set('k', ttlMs, ttlMs).flush({ peers: true });
    assert.equal(b.get('k'), ttlMs);
    fakeMs = ttlMs + 1_000;
    assert.equal(b.get('k'), undefined);
    fakeMs = 0;
  }
  await closeAll([a, b]);
});
