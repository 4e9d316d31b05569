import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type HandClock, passUntil } from '#testing';
import { closeAll, local } from '../test/local.ts';
import { MapStore, SwapStore } from '../test/map-store.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Lets time pass until a flush has ended, and returns `written` or its error. */
async function outcomeOf(flush: Promise<unknown>, clock: HandClock): Promise<string> {
  let outcome: string | undefined;
  flush.then(
    () => (outcome = 'written'),
    (error) => (outcome = `${error.code}: ${error.message}`),
  );
  await passUntil(clock, 'flush has ended', () => outcome !== undefined, { stepMs: 20, limitMs: 10_000 });
  return outcome!;
}

for (const Store of [MapStore, SwapStore]) {
  test(`${Store.name}: a deletion that keeps failing concerns only its key, and is retried`, async () => {
    const store = new Store();
    const { cache, clock } = await local<number>({ store, logger });
    await cache.set('doomed', 1).set('session', 1).flush();
    store.failingKey = 'bcache::doomed';
    cache.delete('doomed');
    assert.match(await outcomeOf(cache.set('later', 1).flush(), clock), /^store-unavailable/);
    store.failingKey = undefined;
    assert.equal(await outcomeOf(cache.flush(), clock), 'written');
    const { cache: restarted } = await local<number>({ store });
    assert.deepEqual([...(await restarted.async.getMany(['doomed', 'session', 'later'])).keys()], ['session', 'later']);
    await closeAll([cache, restarted]);
  });

  test(`${Store.name}: flush and writeThrough do not wait for later writes`, async (context) => {
    const store = new Store();
    const { cache } = await local<number>({ store, writeThrough: true });
    let isBusy = true;
    context.mock.method(store, 'check', () => isBusy && cache.set('busy', 1).set('filled', 2));
    cache.set('busy', 0);
    await Promise.all([cache.flush(), cache.getOrSet('filled', () => 1, { forceRefresh: true })]);
    assert.ok(store.data.has('bcache::filled') && cache.stats().storePending > 0);
    isBusy = false;
    await cache.close();
  });

  test(`${Store.name}: flush gives up on a silent store, and names its last error`, async (context) => {
    const store = new Store();
    const { cache, clock } = await local<number>({ store, logger });
    await cache.set('first', 1).flush();
    for (const method of ['get', 'set', 'swap'] as const)
      if (method in store) context.mock.method(store as SwapStore, method, () => new Promise<never>(() => {}));
    assert.match(await outcomeOf(cache.set('second', 1).flush(), clock), /^store-unavailable.*no response within/);
    await outcomeOf(cache.close(), clock);
  });

  test(`${Store.name}: a counter is not given up while the marks cannot be read`, async () => {
    const store = new Store();
    const { cache: earlier } = await local<number>({ store });
    earlier.increment('n', 5);
    await earlier.close();
    const { cache, clock } = await local<number>({ store, logger });
    store.failingKey = 'bcache#deleted';
    cache.increment('n');
    assert.match(await outcomeOf(cache.flush(), clock), /^store-unavailable/);
    store.failingKey = undefined;
    assert.equal(await outcomeOf(cache.flush(), clock), 'written');
    assert.equal(await cache.async.get('n'), 6);
    await cache.close();
  });
}

test("a key is deleted if the store rejects its value, or its deletion's record", async (context) => {
  for (const [maxLength, hasRecord] of [
    [500, true],
    [0, false],
  ] as const) {
    const store = new SwapStore();
    const { cache, clock } = await local<string>({ store, logger });
    await cache.set('replaced', 'old').set('deleted', 'old').flush();
    const swap = store.swap.bind(store);
    context.mock.method(store, 'swap', (key: string, expected: string | undefined, value: string) =>
      value.length > maxLength ? Promise.reject(new Error('too long')) : swap(key, expected, value),
    );
    cache.set('replaced', 'x'.repeat(500)).delete('deleted');
    assert.equal(await outcomeOf(cache.flush(), clock), 'written');
    assert.deepEqual([store.data.has('bcache::replaced'), store.data.has('bcache::deleted')], [hasRecord, hasRecord]);
    const { cache: restarted } = await local<string>({ store });
    assert.equal((await restarted.async.getMany(['replaced', 'deleted'])).size, 0);
    await closeAll([cache, restarted]);
  }
});
