import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { HandClock, turn } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { createCache } from '../cache.ts';

const fillMs = 60_000;

/** Returns connected caches, and a filler that takes `fillMs` on their clock. */
async function startPool(context: TestContext, size: number) {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const caches = await Promise.all(
    Array.from({ length: size }, (_, at) => createCache<string>({ clock, bus: hub.bus(`n${at}`), peerId: `n${at}` })),
  );
  context.after(() => Promise.all(caches.map((cache) => cache.close({ timeout: 0 }))));
  const filler = context.mock.fn(() => new Promise<string>((resolve) => clock.after(fillMs, () => resolve('new'))));
  const pass = async (ms: number): Promise<void> => {
    for (let leftMs = ms; leftMs > 0; leftMs -= 100) {
      await turn();
      clock.pass(100);
    }
  };
  await pass(1_000);
  return { caches, filler, pass };
}

for (const hardTimeout of ['5m', Number.POSITIVE_INFINITY] as const) {
  test(`a fill of a minute runs once in the cluster, with the hardTimeout ${hardTimeout}`, async (context) => {
    const { caches, filler, pass } = await startPool(context, 3);
    const results = Promise.all(caches.map((cache) => cache.getOrSet('report', filler, { hardTimeout })));
    await pass(fillMs + 2_000);
    assert.equal(filler.mock.callCount(), 1);
    assert.deepEqual(await results, ['new', 'new', 'new']);
  });

  test(`a refresh of a minute succeeds, with the hardTimeout ${hardTimeout}`, async (context) => {
    const { caches, filler, pass } = await startPool(context, 1);
    const cache = caches[0]!;
    cache.set('report', 'old', { ttl: 100, grace: '1d' });
    await pass(200);
    const first = cache.getOrSet('report', filler, { ttl: '1h', grace: '1d', hardTimeout });
    await pass(fillMs + 2_000);
    assert.deepEqual([await first, cache.get('report')], ['old', 'new']);
  });
}
