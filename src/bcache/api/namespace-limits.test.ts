import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '#testing';
import { evictionNames } from '../eviction/policies.ts';
import { connected, local } from '../test/local.ts';

test('a namespace with limits evicts only its own entries, with each policy', async () => {
  for (const eviction of evictionNames) {
    const { cache } = await local<unknown>({ maxKeys: 100, eviction });
    const sessions = cache.namespace<number>('sessions');
    for (let i = 0; i < 100; i++) sessions.set(`s${i}`, i);
    const reports = cache.namespace<string>('reports', { maxKeys: 10 });
    const large = cache.namespace<string>('large', { maxBytes: 1_000 });
    for (let i = 0; i < 500; i++) {
      reports.set(`r${i}`, 'x');
      large.set(`l${i}`, 'x'.repeat(90));
    }
    assert.deepEqual([sessions.stats().keys, reports.stats().keys], [100, 10], eviction);
    assert.ok(large.stats().keys >= 9 && large.stats().bytes <= 1_000, eviction);
    // The other namespaces still share the limit of the cache.
    for (let i = 0; i < 50; i++) cache.set(`k${i}`, i);
    assert.equal(cache.stats().keys - reports.stats().keys - large.stats().keys, 100, eviction);
    assert.equal(reports.stats().keys, 10, eviction);
    reports.clear();
    large.clear();
    for (let i = 0; i < 30; i++) reports.set(`r${i}`, 'y');
    assert.equal(reports.stats().keys, 10, eviction);
    await cache.close();
  }
});

test('limits apply to entries that came before, and can change', async () => {
  const { cache } = await local<number>({ maxKeys: 50 });
  const first = cache.namespace<number>('n');
  for (let i = 0; i < 40; i++) first.set(`k${i}`, i);
  assert.equal(cache.namespace('n', { maxKeys: 20 }).stats().keys, 20);
  for (let i = 0; i < 60; i++) cache.set(`k${i}`, i);
  assert.deepEqual([first.stats().keys, cache.stats().keys], [20, 70]);
  cache.namespace('n', { maxKeys: 200 });
  for (let i = 0; i < 300; i++) first.set(`k${i}`, i);
  assert.equal(first.stats().keys, 200);
  // Without limits in the options, they stay.
  cache.namespace('n').set('last', 1);
  assert.equal(first.stats().keys, 200);
  assert.throws(() => cache.namespace('n', { maxKeys: 0 }), { code: 'bad-argument' });
  await cache.close();
});

test('during a deployment, processes with another version do not read the values of each other', async () => {
  const [before, after] = await connected<unknown>(['a', 'b']);
  const old = before!.namespace<{ name: string }>('users', { version: 1 });
  const present = after!.namespace<{ first: string }>('users', { version: 2 });
  old.set('1', { name: 'Ada' });
  await until('it has arrived', () => after!.stats().keys === 1);
  assert.equal(present.get('1'), undefined);
  assert.deepEqual([old.name, present.name], ['users@v1', 'users@v2']);
  // The names of both are public, so that the old values can be deleted afterwards.
  after!.namespace('users', { version: 1 }).clear();
  await until('they are gone', () => before!.stats().keys === 0);

  const load = async (id: number): Promise<string> => `user ${id}`;
  const wrapped = [undefined, 1, '2.0'].map((version) => after!.wrap(load, { name: '', key: String, version }));
  for (const one of wrapped) assert.equal(await one(7), 'user 7');
  assert.deepEqual([...after!.keys()].sort(), ['7', 'v1:7', 'v2.0:7']);
  wrapped[1]!.delete(7);
  assert.deepEqual([...after!.keys()].sort(), ['7', 'v2.0:7']);
  for (const version of ['', 'a b', 'x'.repeat(65), {} as never, 'a:b'])
    assert.throws(() => after!.namespace('users', { version }), { code: 'bad-argument', message: /version must be/ });
  await Promise.all([before!.close(), after!.close()]);
});
