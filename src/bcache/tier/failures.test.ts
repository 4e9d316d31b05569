import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type HandClock, passUntil } from '#testing';
import { closeAll, local } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';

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

for (const Store of [MapStore]) {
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
}
