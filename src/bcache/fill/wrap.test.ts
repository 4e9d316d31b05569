import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache } from '../cache.ts';
import { local, pair } from '../test/local.ts';

interface User {
  readonly id: number;
  readonly team: string;
  readonly isGuest: boolean;
}

const find = async (id: number, team = 'a'): Promise<User> => ({ id, team, isGuest: id > 100 });

test('wrap: the ttl and the tags are computed from the result and the arguments', async () => {
  const { cache, clock } = await local<User>();
  const user = cache.wrap(find, {
    name: 'user',
    ttl: ({ isGuest }) => (isGuest ? '1 min' : undefined),
    tags: ({ team }, id) => [`team:${team}`, `user:${id}`],
  });
  assert.equal((await user(1)).team, 'a');
  await Promise.all([user(2, 'b'), user(101, 'b')]);
  clock.pass(61_000);
  assert.deepEqual([...cache.keys()].sort(), ['user:[1]', 'user:[2,"b"]']);
  cache.invalidateTags('team:b');
  assert.deepEqual([...cache.keys()], ['user:[1]']);
  cache.invalidateTags('user:1');
  assert.deepEqual([...cache.keys()], []);
  await cache.close();
});

test('wrap: a computed ttl of 0 keeps nothing, a wrong one is an error, and fixed ones still work', async () => {
  const { cache, clock } = await local<string>();
  let runs = 0;
  const load = async (id: string): Promise<string> => `${id} ${++runs}`;
  const none = cache.wrap(load, { name: 'none', ttl: () => 0 });
  assert.deepEqual([await none('a'), await none('a')], ['a 1', 'a 2']);
  const wrong = cache.wrap(load, { name: 'wrong', ttl: () => 'soon' });
  await assert.rejects(wrong('a'), { code: 'bad-argument', message: /"soon"/ });
  const fixed = cache.wrap(load, { name: 'fixed', ttl: '1h30m', tags: ['t'] });
  assert.deepEqual([await fixed('a'), await fixed('a')], ['a 4', 'a 4']);
  clock.pass(5_400_001);
  assert.equal(await fixed('a'), 'a 5');
  cache.invalidateTags('t');
  assert.equal(await fixed('a'), 'a 6');
  await cache.close();
});

test('wrap: delete takes the arguments of a call and deletes its result on all nodes', async () => {
  const [a, b] = await pair<User>();
  const [onA, onB] = [a.wrap(find, { name: 'user' }), b.wrap(find, { name: 'user' })];
  await onA(1);
  await onA(2);
  await onB(1);
  assert.equal(b.stats().fills, 0);
  assert.equal(onB.delete(1), true);
  assert.equal(onB.delete(1), false);
  await b.ready();
  await onA(2);
  while (a.has('user:[1]')) await new Promise(setImmediate);
  assert.deepEqual([...a.keys()], ['user:[2]']);
  const byKey = a.namespace<User>('n').wrap(find, { name: '', key: (id) => `u${id}` });
  await byKey(7);
  assert.equal(byKey.delete(7), true);
  await Promise.all([a.close(), b.close()]);
});

test('wrap: a name replaces the name and the source, so that builds of a minifier share their results', async () => {
  const cache = await createCache<string>();
  // What a minifier makes of one function in two builds.
  const [one, two] = [async (e: number) => `user ${e}`, async (t: number) => `${'user'} ${t}`];
  assert.equal(await cache.wrap(one, { name: 'user' })(1), 'user 1');
  assert.equal(await cache.wrap(two, { name: 'user' })(1), 'user 1');
  assert.deepEqual([...cache.keys()], ['user:[1]']);
  // With a key too, the name begins it.
  await cache.wrap(one, { name: 'by-key', key: (id) => `${id}` })(1);
  assert.equal(cache.get('by-key:1'), 'user 1');
  // Without both, a function without a name is refused with the remedy.
  assert.throws(() => cache.wrap(async (id: number) => `${id}`), /requires the name option for an anonymous function/);
  assert.throws(() => cache.wrap(one, { name: '' }), { code: 'bad-argument', message: /name must be a string/ });
  assert.throws(() => cache.wrap(one, { name: 'x', tags: 'a' as never }), { code: 'bad-argument', message: /tags/ });
  await cache.close();
});

test('wrap: in a cache without a type, the result has the type of the function', async () => {
  const cache = await createCache();
  const user = cache.wrap(find, { name: 'user', grace: '1 min' });
  assert.equal((await user(5, 'c')).team.length, 1);
  const maybe = cache.wrap((id: number): string | undefined => (id > 0 ? 'x' : undefined), { name: 'maybe' });
  assert.deepEqual([(await maybe(1))?.length, await maybe(0)], [1, undefined]);
  const fewer = cache.wrap(async (id: number, _trace: string) => id, {
    name: '',
    key: (id) => `f${id}`,
    tags: () => ['f'],
  });
  assert.equal(await fewer(4, 'x'), 4);
  const none = cache.wrap(async (id: number) => id, { name: '', key: () => 'all', ttl: (id: number) => id * 1_000 });
  assert.equal(await none(4), 4);
  const typed = cache.wrap(async (id: number, _trace?: string) => id, { name: '', key: (id: number) => `t${id}` });
  assert.equal(await typed(4, 'x'), 4);
  const explicit: (id: number) => Promise<unknown> = cache.wrap<[number]>(async (id) => id, { name: 'explicit' });
  assert.equal(await explicit(3), 3);
  // @ts-expect-error The arguments are those of the function.
  await assert.rejects(async () => user('1', Symbol('x')), { code: 'bad-argument' });
  await cache.close();
});

test('key requires a name, so that two functions with equal keys keep their own results', async () => {
  await using cache = await createCache();
  const key = (id: number): string => `${id}`;
  const profile = async (_id: number) => 'profile';
  const payment = async (_id: number) => 'payment';
  assert.throws(() => cache.wrap(profile, { key }), /requires the name option together with key.*or to '' to keep/);
  assert.equal(await cache.wrap(payment, { name: 'payment', key })(7), 'payment');
  assert.equal(await cache.wrap(profile, { name: '', key })(7), 'profile');
  assert.deepEqual([...cache.keys()].sort(), ['7', 'payment:7']);
  assert.throws(() => cache.wrap(profile, { name: '' }), /name must be a string of 1 to/);
});

test('a bound function requires a name, because its source does not identify it', async () => {
  await using cache = await createCache();
  const users = { find: async (id: number) => `user ${id}` };
  assert.throws(() => cache.wrap(users.find.bind(users)), /requires the name option for a bound function/);
  assert.equal(await cache.wrap(users.find.bind(users), { name: 'users.find' })(1), 'user 1');
});
