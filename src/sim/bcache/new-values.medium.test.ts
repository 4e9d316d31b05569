import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache, MemoryHub } from '#bcache';
import { hasReleased, releasedBcache } from './released.ts';

test('for a peer of 0.13.0, a new kind of value is a miss that removes the older value', {
  skip: !hasReleased() && 'the released version is not in the history of this clone: run git fetch --unshallow',
}, async () => {
  const { createCache: createReleased } = await releasedBcache();
  const hub = new MemoryHub();
  const [current, old] = [await createCache({ bus: hub.bus('new') }), await createReleased({ bus: hub.bus('old') })];
  const values = [Temporal.Now.instant(), Object.create(null), new Float16Array(1), new AggregateError([])];
  for (const key of values.keys()) current.set(`${key}`, 'older');
  await current.flush({ peers: true });
  assert.equal(old.stats().keys, values.length);
  for (const [key, value] of values.entries()) current.set(`${key}`, { value });
  assert.equal(await current.set('plain', new Error('no fields')).flush({ peers: true }), true);
  const joiner = await createReleased({ bus: hub.bus('joiner') });
  await joiner.ready();
  assert.deepEqual(
    [[...old.keys()], [...joiner.keys()], current.stats().keys],
    [['plain'], ['plain'], values.length + 1],
  );
  await Promise.all([current, old, joiner].map((cache) => cache.close()));
});
