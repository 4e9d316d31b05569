import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache, MemoryHub } from '#bcache';
import { hasReleased, oldestBcache } from './released.ts';

const skip = !hasReleased() && 'the released version is not in the history of this clone: run git fetch --unshallow';

test('for a peer of 0.13.0, a new kind of value is a miss that removes the older value', { skip }, async () => {
  const { createCache: createReleased } = await oldestBcache();
  const hub = new MemoryHub();
  const [current, old] = [await createCache({ bus: hub.bus('new') }), await createReleased({ bus: hub.bus('old') })];
  const values = [Temporal.Now.instant(), new Float16Array(1), new AggregateError([])];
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

test('updates are not lost, and counters are replaced, next to a peer of 0.13.0', { skip }, async () => {
  const { createCache: createReleased } = await oldestBcache();
  const hub = new MemoryHub();
  type Row = { count: number };
  const current = await createCache<Row>({ bus: hub.bus('new') });
  const other = await createCache<Row>({ bus: hub.bus('other') });
  const old = await createReleased<Row>({ bus: hub.bus('old') });
  await Promise.all([current.ready(), other.ready(), old.ready()]);
  const errors: Error[] = [];
  for (const cache of [current, other, old]) cache.on('error', (error) => errors.push(error));
  const dated = (row?: Row): Row => ({ count: (row?.count ?? 0) + 1, at: new Temporal.Instant(1n) }) as Row;
  const bare = (row?: Row): Row => Object.assign(Object.create(null), { count: (row?.count ?? 0) + 1 });
  // Each node coordinates some of these keys.
  for (let i = 0; i < 12; i++) {
    for (const cache of [current, old, other]) await cache.update(`bare ${i}`, bare);
    for (const cache of [current, other, current]) await cache.update(`dated ${i}`, dated, '1h');
    await Promise.all([current, other, old].map((cache) => cache.flush({ peers: true })));
    assert.deepEqual(old.get(`bare ${i}`), { count: 3 });
    assert.deepEqual([other.get(`dated ${i}`)?.count, old.get(`dated ${i}`)], [3, undefined]);
    assert.equal(Math.round(other.ttl(`dated ${i}`)! / 3_600_000), 1);
  }
  old.increment('counter');
  await old.flush({ peers: true });
  assert.equal(await current.set('counter', dated()).flush({ peers: true }), true);
  assert.deepEqual([old.get('counter'), other.get('counter')?.count, errors], [undefined, 1, []]);
  await Promise.all([current, other, old].map((cache) => cache.close()));
});
