import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Cache, createCache, type Frozen } from '../index.ts';

test('a filled value has the type of the cache, or of its filler if the cache has none', async () => {
  const any: Cache = await createCache();
  const report = await any.getOrSet('report', async (key) => `a slow ${key}`, '1h');
  assert.equal(report.length, 'a slow report'.length);
  assert.equal(any.get<string>('report')?.length, report.length);
  assert.ok(any.ttl('report')! <= 3_600_000);
  const missing = await any.getOrSet('none', (): number | undefined => undefined);
  assert.equal(missing?.toFixed(), undefined);

  const many = await any.getOrSetMany(['1'], async (ids) => ids.map((id) => [id, `user ${id}`]), '1h');
  assert.equal(many.get('1')?.length, 'user 1'.length);

  interface User {
    readonly name: string;
  }
  const users = await createCache<User>();
  const user: User = await users.getOrSet('1', () => ({ name: 'Ada', isAdmin: true }));
  assert.equal(users.get('1')?.name, user.name);
  // @ts-expect-error The value in the cache may be another user.
  assert.equal((await users.getOrSet('1', () => ({ name: 'Ada', isAdmin: true }))).isAdmin, true);
  // @ts-expect-error A number is no user.
  await users.getOrSet('2', () => 5);
  await Promise.all([any.close(), users.close()]);
});

test("with the type Frozen, a change of a cached value does not compile; by default, it changes only the reader's copy", async () => {
  interface Session {
    views: number;
    tags: string[];
    last?: { at: Date; seen: Set<string> };
  }
  const mine: Session = { views: 1, tags: ['a'], last: { at: new Date(0), seen: new Set() } };
  const frozen = await createCache<Frozen<Session>>({ copy: 'freeze' });
  frozen.set('1', mine);
  const session = frozen.get('1')!;
  // @ts-expect-error A cached object is read-only.
  assert.throws(() => session.views++, TypeError);
  // @ts-expect-error An array in it is read-only, too.
  assert.throws(() => session.tags.push('b'), TypeError);
  session.last?.at.setTime(5);
  session.last?.seen.add('x');
  frozen.set('1', { ...session, views: session.views + 1, tags: [...session.tags, 'b'] });
  assert.deepEqual([frozen.get('1')?.views, frozen.get('1')?.tags], [2, ['a', 'b']]);
  const old = await createCache<Session>();
  old.set('1', mine).get('1')?.tags.push('c');
  assert.deepEqual(old.get('1')?.tags, ['a']);
  await Promise.all([frozen.close(), old.close()]);
});

test('an option that is undefined compiles, and means that it is not given', async () => {
  const unset = { ttl: undefined, grace: undefined, tags: undefined, signal: undefined, hardTimeout: undefined };
  const defaults = { ttl: undefined, grace: undefined, jitter: undefined, timeout: undefined, negativeTtl: undefined };
  const tier = { store: undefined, writeThrough: undefined, storeTimeout: undefined };
  const network = { listen: undefined, listenAddr: undefined, advertise: undefined, peers: undefined, tls: undefined };
  const limits = { maxKeys: undefined, maxBytes: undefined, eviction: undefined, copy: undefined, codec: undefined };
  const others = { logger: undefined, clock: undefined, random: undefined, bus: undefined, peerId: undefined };
  const cache = await createCache<number>({ ...defaults, ...tier, ...network, ...limits, ...others });
  const users = cache.namespace<number>('users', { ...defaults, mode: undefined });
  users.set('k', 1, { ttl: undefined, grace: undefined, tags: undefined });
  assert.equal(await users.getOrSet('l', () => 2, unset), 2);
  assert.equal(await users.update('l', (old = 0) => old + 1, unset), 3);
  assert.equal(await users.wrap(async () => 4, { ...unset, name: '', key: () => 'm' })(), 4);
  assert.deepEqual([users.ttl('k'), users.ttl('l'), users.ttl('m')], [Infinity, Infinity, Infinity]);
  await cache.ready({ members: undefined, timeout: undefined, signal: undefined });
  await cache.close({ timeout: undefined });
});
