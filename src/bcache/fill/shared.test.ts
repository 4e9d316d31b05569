import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '#testing';
import { connected, local } from '../test/local.ts';

interface Page {
  readonly list: string[];
}

const mayWrite = (page: Page | undefined): boolean => {
  try {
    page!.list.push('mine');
    return true;
  } catch {
    return false;
  }
};

test('callers before, during and after a fill get the same as with a hit: a frozen value, or their own copy', async () => {
  for (const copy of ['freeze', undefined] as const) {
    const [a, b] = await connected<Page>(['a', 'b'], { copy, ttl: '1h' });
    let finish!: () => void;
    const page: Page = { list: [] };
    const filler = (): Promise<Page> => new Promise((resolve) => (finish = () => resolve(page)));
    const waiting = [a!.getOrSet('k', filler), a!.getOrSet('k', filler), a!.getOrSet('k', filler, { timeout: 10 })];
    await until('the filler runs', () => finish !== undefined);
    waiting.push(b!.getOrSet('k', filler), b!.getOrSet('k', filler));
    finish();
    const pages = [page, ...(await Promise.all(waiting)), await a!.getOrSet('k', filler), a!.get('k'), b!.get('k')];
    const [own, ...given] = pages;
    assert.deepEqual(
      given.map((one) => mayWrite(one)),
      given.map(() => copy === undefined),
      copy,
    );
    assert.deepEqual(own, { list: [] });
    if (copy === undefined) for (const one of given) assert.deepEqual(one, { list: ['mine'] });
    await Promise.all([a!.close(), b!.close()]);
  }
});

test('each caller and the filler get their own copy of an expired value', async () => {
  const { cache, clock } = await local<Page>({ copy: 'clone' });
  const options = { ttl: '1s', grace: '1h' } as const;
  await cache.getOrSet('k', () => ({ list: [] }), options);
  clock.pass(2_000);
  let seen: Page | undefined;
  const filler = (_: string, { stale }: { stale: Page | undefined }): Promise<Page> => {
    seen = stale;
    return new Promise(() => {});
  };
  const [one, other] = await Promise.all([cache.getOrSet('k', filler, options), cache.getOrSet('k', filler, options)]);
  await until('the filler runs', () => seen !== undefined);
  for (const page of [one, other, seen]) assert.ok(mayWrite(page));
  for (const page of [one, other, seen]) assert.deepEqual(page, { list: ['mine'] });
});

test('a result that cannot be cached is not shared: each caller runs its own filler', async () => {
  const { cache } = await local<unknown>();
  const get = (text: string): Promise<unknown> => cache.getOrSet('k', async () => new Response(text));
  const answers = await Promise.all([get('a'), get('b'), get('c')]);
  assert.deepEqual(await Promise.all(answers.map((answer) => (answer as Response).text())), ['a', 'b', 'c']);
  assert.equal(cache.stats().fillsInFlight, 0);
});

test('a missing value is remembered for negativeTtl, and is undefined for all methods', async () => {
  const { cache, clock } = await local<string>();
  let runs = 0;
  const none = (): undefined => void runs++;
  const options = { negativeTtl: '1s' } as const;
  for (let i = 0; i < 3; i++) assert.equal(await cache.getOrSet('k', none, options), undefined);
  assert.deepEqual(
    [runs, cache.get('k'), cache.peek('k'), cache.has('k'), [...cache.keys()]],
    [1, undefined, undefined, false, []],
  );
  clock.pass(1_000);
  assert.equal(await cache.getOrSet('k', () => 'now', options), 'now');
});
