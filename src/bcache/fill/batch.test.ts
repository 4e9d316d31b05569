import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '#testing';
import { connected, local } from '../test/local.ts';

const pairs = (keys: readonly string[], by = 'db'): [string, string][] => keys.map((key) => [key, `${key} of ${by}`]);

test('getOrSetMany calls its filler once, for the missing keys, and stores the results', async () => {
  const { cache, clock } = await local<string>();
  cache.set('a', 'held');
  const asked: (readonly string[])[] = [];
  const filler = async (keys: readonly string[]): Promise<Map<string, string>> => {
    asked.push(keys);
    return new Map(pairs(keys.filter((key) => key !== 'none')));
  };
  const options = { ttl: '1m', negativeTtl: '1s' } as const;
  const expected = new Map([
    ['c', 'c of db'],
    ['a', 'held'],
    ['b', 'b of db'],
  ]);
  assert.deepEqual([...(await cache.getOrSetMany(['c', 'a', 'none', 'b', 'c'], filler, options))], [...expected]);
  assert.deepEqual(await cache.getOrSetMany(new Set(['c', 'a', 'none', 'b']), filler, options), expected);
  assert.deepEqual(asked, [['c', 'none', 'b']]);
  clock.pass(1_000);
  await cache.getOrSetMany(['none', 'b'], filler, options);
  assert.deepEqual(asked[1], ['none']);
  assert.deepEqual(await cache.getOrSetMany([], filler), new Map());
});

test('a key that another call is filling is not filled twice, whichever call was first', async () => {
  const { cache } = await local<string>();
  let finish!: () => void;
  const asked: string[][] = [];
  const filler = async (keys: readonly string[]): Promise<[string, string][]> => {
    asked.push([...keys]);
    await new Promise<void>((resolve) => (finish = resolve));
    return pairs(keys);
  };
  const one = cache.getOrSet('a', () => 'a alone');
  const many = cache.getOrSetMany(['a', 'b', 'c'], filler);
  const other = cache.getOrSetMany(['c', 'b'], filler);
  const last = cache.getOrSet('c', () => assert.fail('it is filled already'));
  await until('the filler runs', () => finish !== undefined);
  finish();
  assert.equal(await one, 'a alone');
  assert.deepEqual(await many, new Map([['a', 'a alone'], ...pairs(['b', 'c'])]));
  assert.deepEqual([await other, await last, asked], [new Map(pairs(['c', 'b'])), 'c of db', [['b', 'c']]]);
});

test('if several nodes request the same keys, each key is filled once, with at most one call per node', async () => {
  const ids = ['a', 'b', 'c'];
  const caches = await connected<string>(ids);
  const keys = Array.from({ length: 50 }, (_, i) => `k${i}`);
  const filled: string[] = [];
  const calls: string[] = [];
  const answers = await Promise.all(
    caches.map((cache, index) =>
      cache.getOrSetMany(keys, async (missing) => {
        calls.push(ids[index]!);
        filled.push(...missing);
        return pairs(missing);
      }),
    ),
  );
  for (const answer of answers) assert.deepEqual(answer, new Map(pairs(keys)));
  assert.deepEqual(filled.sort(), [...keys].sort());
  assert.equal(new Set(calls).size, calls.length);
  for (const cache of caches) await cache.close();
});

test('all callers that wait for keys of a batch get the error of its filler; an invalid result is an error that says what is allowed', async () => {
  const { cache } = await local<string>();
  const failing = async (): Promise<never> => {
    throw new Error('no database');
  };
  const waiting = [cache.getOrSetMany(['a', 'b'], failing), cache.getOrSet('b', () => 'not now')];
  for (const one of waiting) await assert.rejects(one, /no database/);
  for (const wrong of [undefined, { a: 1 }, 'ab', ['a'], [['a', 1], null], [undefined]])
    await assert.rejects(
      cache.getOrSetMany(['a'], () => wrong as never),
      /must return a Map or \[key, value\]/,
    );
  const recursive = cache.getOrSetMany(['a', 'b', 'c'], async () => [['a', await cache.getOrSet('c', () => 'c')]]);
  await assert.rejects(recursive, { code: 'recursive-fill' });
  await assert.rejects(cache.getOrSetMany('ab' as never, failing), { code: 'bad-argument' });
  await assert.rejects(cache.getOrSetMany([1 as never], failing), { code: 'bad-argument' });
  assert.deepEqual([cache.stats().keys, cache.stats().fillsInFlight], [0, 0]);
});

test('the filler of a batch is aborted when no caller waits for any of its keys', async () => {
  const { cache } = await local<string>();
  let signal!: AbortSignal;
  const never = (_: readonly string[], context: { signal: AbortSignal }): Promise<never> => {
    signal = context.signal;
    return new Promise(() => {});
  };
  const leaving = new AbortController();
  const many = cache.getOrSetMany(['a', 'b'], never, { signal: leaving.signal });
  const staying = new AbortController();
  const one = cache.getOrSet('b', () => '', { signal: staying.signal });
  await until('the filler runs', () => signal !== undefined);
  leaving.abort(new Error('went away'));
  await assert.rejects(many, /went away/);
  assert.equal(signal.aborted, false);
  staying.abort(new Error('went away too'));
  await assert.rejects(one, /went away too/);
  assert.equal(signal.aborted, true);
});

test('a Map by numeric id is rejected, unless it also has each such row under its string', async () => {
  const { cache } = await local<string>();
  const fill = (...ids: unknown[]) => cache.getOrSetMany(['1'], () => new Map(ids.map((id) => [id as string, 'Ada'])));
  for (const id of [1, 1n]) await assert.rejects(fill(id), /must return its keys as strings.*String\(id\)/);
  assert.deepEqual([...(await fill(1, '1', null, Object.create(null)))], [['1', 'Ada']]);
  await cache.close();
});
