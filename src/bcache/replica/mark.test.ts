import assert from 'node:assert/strict';
import { test } from 'node:test';
import { closeAll, local, pair } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';

test('one mark stores values of several keys and namespaces on all nodes and in the store', async () => {
  const store = new MapStore();
  const [a, b] = await pair<number>({ store });
  a.set('x', 0).delete('y');
  const since = a.mark();
  a.delete('other');
  a.setMany(Object.entries({ x: 1, y: 2 }), { since });
  a.namespace('rows').set('x', 3, { since, ttl: '1h' });
  await a.flush({ peers: true });
  const { cache: restarted } = await local({ store });
  assert.deepEqual([b.get('x'), b.get('y'), b.namespace('rows').get('x')], [1, 2, 3]);
  assert.equal(await restarted.async.get('y'), 2);
  await closeAll([a, b, restarted]);
});

test('a write after the mark wins, also if it has the same mark', async () => {
  const { cache } = await local<string>();
  const since = cache.mark();
  cache.set('plain', 'new').set('plain', 'old', { since });
  cache.set('marked', 'first', { since }).set('marked', 'second', { since });
  cache.delete('deleted');
  cache.set('deleted', 'old', { since });
  assert.deepEqual([...cache.getMany(['plain', 'marked', 'deleted']).values()], ['new', 'first']);
});

test('a mark that is older than deletionDelay stores nothing', async () => {
  const { cache, clock } = await local<string>({ deletionDelay: '10s' });
  const since = cache.mark();
  clock.pass(9_999);
  cache.set('early', 'row', { since });
  clock.pass(2);
  cache.set('late', 'row', { since });
  assert.deepEqual([...cache.keys()], ['early']);
});

test("a mark stores nothing once the node has had to forget a peer's later invalidation", async () => {
  const { cache } = await local<string>();
  const { deletions } = cache['driver'].replica.store;
  const since = cache.mark();
  const isUncertain = () => deletions.mayHaveLearnedAfter(since.sequence, since.atMs, cache['space'], 'k', ['tag']);
  assert.equal(isUncertain(), false);
  cache.invalidateTags('tag');
  for (let i = 0; i < 8_000; i++) cache.invalidateTags(String(i).padEnd(1000));
  assert.equal(isUncertain(), true);
});

test('since rejects a time, and the mark of another cache', async () => {
  const [{ cache }, { cache: other }] = [await local(), await local()];
  for (const since of [Date.now(), null, {}, other.mark()])
    assert.throws(() => cache.set('k', 1, { since } as never), /since must be a result of this cache's mark\(\)/);
  await assert.rejects(
    cache.getOrSet('k', () => 1, { since: cache.mark() } as never),
    /since/,
  );
  await assert.rejects(
    cache.update('k', () => 1, { since: cache.mark() } as never),
    /update has no option "since"/,
  );
});
