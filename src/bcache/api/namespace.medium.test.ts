import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, until } from '#testing';
import type { Cache } from '../cache.ts';
import { connected, local } from '../test/local.ts';

const closed = { name: 'CacheError', code: 'closed' };

async function pair(): Promise<{ a: Cache<number>; b: Cache<number>; clock: HandClock }> {
  const clock = new HandClock();
  const [a, b] = await connected<number>(['a', 'b'], { clock });
  return { a: a!, b: b!, clock };
}

test('a closed namespace is freed on this node, and its methods throw closed', async () => {
  const { cache } = await local<number>();
  const tenant = cache.namespace<string>('tenant 1');
  cache.set('own', 1);
  tenant.set('a', 'x').set('b', 'y');
  await tenant.close();
  await tenant.close();
  assert.deepEqual([cache.stats().keys, Object.keys(cache.stats().namespaces)], [1, ['']]);
  const calls: Readonly<Record<string, () => unknown>> = {
    get: () => tenant.get('a'),
    peek: () => tenant.peek('a'),
    has: () => tenant.has('a'),
    ttl: () => tenant.ttl('a'),
    set: () => tenant.set('a', 'x'),
    delete: () => tenant.delete('a'),
    clear: () => tenant.clear(),
    keys: () => tenant.keys(),
    invalidateTags: () => tenant.invalidateTags('t'),
    namespace: () => tenant.namespace('n'),
  };
  for (const [name, call] of Object.entries(calls)) assert.throws(call, closed, name);
  await assert.rejects(
    tenant.getOrSet('a', () => 'x'),
    /the namespace "tenant 1" was closed/,
  );
  assert.equal(cache.get('own'), 1);
  await cache.close();
});

test('ten thousand namespaces that are used one after the other need the memory of one', async () => {
  const { cache } = await local<number>();
  const load = async (id: number): Promise<number> => id;
  for (let i = 0; i < 10_000; i++) {
    await using tenant = cache.namespace<number>(`tenant ${i}`, { ttl: '1h' });
    tenant.set('k', i);
    assert.equal(await tenant.wrap(load)(i), i);
  }
  assert.deepEqual([cache.stats().keys, Object.keys(cache.stats().namespaces)], [0, ['']]);
  await cache.close();
});

test('a namespace with deletions is freed when these are old', async () => {
  const { cache, clock } = await local<number>();
  for (let i = 0; i < 5_000; i++) {
    const tenant = cache.namespace<number>(`tenant ${i}`);
    tenant.set('k', i, { tags: ['t'] }).set('l', i);
    if (i % 4 === 0) tenant.clear();
    else if (i % 4 === 1) tenant.delete('k');
    else if (i % 4 === 2) tenant.invalidateTags('t');
    else tenant.deletePrefix('k');
    await tenant.close();
  }
  assert.equal(cache.stats().keys, 0);
  clock.pass(110_000);
  assert.deepEqual(Object.keys(cache.stats().namespaces), ['']);
  await cache.close();
});

test('if one of two objects for a namespace is closed, the other still works with its mode', async () => {
  const { cache } = await local<number>();
  const [one, other] = [cache.namespace<number>('n', { mode: 'invalidate' }), cache.namespace<number>('n')];
  one.set('a', 1);
  await one.close();
  assert.deepEqual([other.get('a'), other.has('a')], [undefined, false]);
  other.set('a', 2);
  assert.deepEqual([other.get('a'), cache.namespace('n').get('a')], [2, 2]);
  assert.throws(() => other.increment('c'), /does not replicate its values/);
  await cache.close();
});

test('if a filler ends after its namespace was closed, its caller gets the result, and it is not stored', async () => {
  const { cache } = await local<string>();
  const tenant = cache.namespace<string>('t');
  let finish!: (value: string) => void;
  const filled = tenant.getOrSet('k', () => new Promise<string>((resolve) => (finish = resolve)));
  await until('the filler runs', () => finish !== undefined);
  await tenant.close();
  finish('late');
  assert.equal(await filled, 'late');
  assert.deepEqual([cache.stats().keys, cache.namespace('t').has('k')], [0, false]);
  await cache.close();
});

test('a namespace that one node has closed keeps its values on the other nodes', async () => {
  const { a, b } = await pair();
  const [onA, onB] = [a.namespace<number>('n'), b.namespace<number>('n')];
  onA.set('k', 1);
  await until('b has it', () => onB.get('k') === 1);
  await onA.close();
  assert.equal(onB.get('k'), 1);
  const again = a.namespace<number>('n');
  assert.equal(again.get('k'), undefined);
  onB.set('k', 3);
  await until('updates arrive again', () => again.get('k') === 3);
  await Promise.all([a.close(), b.close()]);
});

test('cleared values do not return after the namespace was freed', async () => {
  const { a, b, clock } = await pair();
  const onA = a.namespace<number>('n');
  onA.set('k', 1);
  const [record] = [a['driver'].replica.store.recordOf(a['driver'].replica.store.space('n'), 'k')!];
  await until('b has it', () => b.stats().keys === 1);
  onA.clear();
  await onA.close();
  await until('b has cleared it', () => b.stats().keys === 0);
  clock.pass(110_000);
  assert.deepEqual(Object.keys(b.stats().namespaces), ['']);
  for (const { replica } of [a['driver'], b['driver']]) {
    replica.replicator.mergeOutOfSequence(record);
    assert.equal(replica.store.entries.size, 0);
  }
  await Promise.all([a.close(), b.close()]);
});

test('the number of namespaces with values is limited, and the error says what to do', async () => {
  const { cache } = await local<number>();
  const all = Array.from({ length: 4_097 }, (_, i) => cache.namespace<number>(`n${i}`));
  for (const one of all.slice(1)) one.set('k', 1);
  assert.throws(() => all[0]!.set('k', 1), { code: 'bad-argument', message: /close or clear unused namespaces/ });
  assert.equal(all[0]!.has('k'), false);
  await all[7]!.close();
  all[0]!.set('k', 1);
  assert.equal(cache.stats().keys, 4_096);
  await cache.close();
});

test('stats contain the figures of each namespace, and the event evict contains the reason', async () => {
  const { cache, clock } = await local<string>({ maxKeys: 3, maxBytes: 300 });
  const evicted: string[] = [];
  cache.on('evict', ({ namespace, key, reason }) => evicted.push(`${namespace}/${key} ${reason}`));
  const users = cache.namespace<string>('users');
  cache.set('a', 'x');
  users.set('1', 'x', '1s').set('2', 'x'.repeat(100)).set('3', 'x');
  users.get('1');
  users.get('none');
  cache.get('none');
  clock.pass(2_000);
  users.set('4', 'x'.repeat(200));
  await users.close();
  assert.deepEqual(evicted.sort(), ['/a maxKeys', 'users/2 maxBytes', 'users/3 close', 'users/4 close']);
  const { keys, hits, misses, evictions, expirations, namespaces } = cache.stats();
  assert.deepEqual([keys, hits, misses, evictions, expirations], [0, 1, 2, 4, 1]);
  assert.deepEqual(namespaces, { '': { keys: 0, bytes: 0, hits: 0, misses: 1, evictions: 1, expirations: 0 } });
  const name = '__proto__';
  const orders = cache.namespace<string>(name).set('1', 'x');
  const figures = { keys: 1, bytes: 5, hits: 0, misses: 0, evictions: 0, expirations: 0 };
  assert.deepEqual([orders.stats(), cache.stats().namespaces[name]], [figures, figures]);
  await cache.close();
});
