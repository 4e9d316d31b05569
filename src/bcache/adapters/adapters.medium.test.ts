import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import fastify from 'fastify';
import { Keyv } from 'keyv';
import { Keyv as Keyv5 } from 'keyv5';
import { freePort, until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { createCache } from '../cache.ts';
import { pair } from '../test/local.ts';
import { fastifyBcache } from './fastify.ts';
import { KeyvBcache } from './keyv.ts';
import { type NextCacheEntry, type NextCacheHandler, nextCacheHandler, nextIsrCacheHandler } from './next.ts';

for (const [version, KeyvOfVersion] of [
  [5, Keyv5 as unknown as typeof Keyv],
  [6, Keyv],
] as const)
  test(`Keyv ${version} stores, expires and clears its values in a cache, and another node has them`, async () => {
    const [a, b] = await pair<unknown>();
    const users = new KeyvOfVersion({ store: new KeyvBcache(a), namespace: 'users' });
    const elsewhere = new KeyvOfVersion({ store: new KeyvBcache(b), namespace: 'users' });
    const others = new KeyvOfVersion({ store: new KeyvBcache(a), namespace: 'others' });
    await users.set('1', { name: 'Ada' });
    await others.set('1', 'other');
    assert.deepEqual(await users.get('1'), { name: 'Ada' });
    await until('it is elsewhere', () => b.stats().keys === 2);
    assert.deepEqual(await elsewhere.get('1'), { name: 'Ada' });
    assert.deepEqual(await users.getMany(['1', '2']), [{ name: 'Ada' }, undefined]);
    assert.equal(await users.has('1'), true);
    await users.set('short', 1, 20);
    await until('it expired', () => !a.has('users:short') && !a.has('keyv:users:short'));
    assert.equal(await users.get('short'), undefined);
    await users.clear();
    assert.equal(await users.get('1'), undefined);
    assert.equal(await others.get('1'), 'other');
    assert.equal(await others.delete('1'), true);
    await Promise.all([a.close(), b.close()]);
  });

test('the Fastify plugin opens a cache when the server starts, for all routes, and closes it with the server', async () => {
  const server = fastify();
  await server.register(fastifyBcache, { maxKeys: 10 });
  const { cache } = server;
  let loads = 0;
  server.get('/user/:id', async (request) => {
    const { id } = request.params as { id: string };
    return { user: await cache.getOrSet(id, async () => `user ${id}, loaded ${++loads}`) };
  });
  for (let i = 0; i < 2; i++) {
    const answer = await server.inject({ url: '/user/7' });
    assert.deepEqual(answer.json(), { user: 'user 7, loaded 1' });
  }
  await server.close();
  assert.throws(() => cache.set('k', 'v'), /closed/);
});

test('the Fastify plugin has a name for dependencies, and opens no cache if its decorator is already in use', async () => {
  const server = fastify();
  server.decorate('cache', 'taken' as never);
  const address = `127.0.0.1:${await freePort()}`;
  await assert.rejects(async () => server.register(fastifyBcache, { listen: address }), /has a 'cache' decorator/);
  const again = await createCache({ listen: address });
  await again.close({ timeout: 100 });
  const dependent = Object.assign(async () => {}, {
    [Symbol.for('plugin-meta')]: { name: 'dependent', dependencies: ['bcache'] },
  });
  const other = fastify();
  await other.register(fastifyBcache);
  await other.register(dependent);
  await other.close();
});

test('Keyv 6, which leaves the namespace to the store, uses the same keys as Keyv 5', async () => {
  const cache = await createCache();
  const [five, six] = [new KeyvBcache(cache), new KeyvBcache(cache)];
  // The first access of Keyv 6 to a store.
  assert.equal(six.capabilities, undefined);
  for (const store of [five, six]) store.namespace = 'users';
  await six.set('1', 'Ada');
  await cache.set('posts:1', 'a post');
  assert.equal(await five.get('users:1'), 'Ada');
  const all = async (store: KeyvBcache): Promise<unknown[]> => {
    const found: unknown[] = [];
    for await (const pair of store.iterator()) found.push(pair);
    return found;
  };
  assert.deepEqual([await all(five), await all(six)], [[['users:1', 'Ada']], [['1', 'Ada']]]);
  await six.clear();
  assert.deepEqual([...cache.keys()], ['posts:1']);
});

const entry = (text: string, more: Partial<NextCacheEntry> = {}): NextCacheEntry => ({
  value: new Response(text).body!,
  tags: ['posts'],
  stale: 1,
  timestamp: Date.now() - 10,
  expire: 3600,
  revalidate: 60,
  ...more,
});

const textOf = async (entry: NextCacheEntry | undefined): Promise<string | undefined> =>
  entry === undefined ? undefined : new Response(entry.value).text();

/** Waits until the tag has expired. Next.js rounds its time, so this can be half a millisecond after the call. */
async function untilMissed(handler: NextCacheHandler, key: string): Promise<void> {
  await until(`${key} is a miss`, async () => (await handler.get(key, [])) === undefined);
}

test('two handlers of Next.js with the same options have one cache', async () => {
  const bus = new MemoryHub().bus('a');
  let starts = 0;
  const start = bus.start.bind(bus);
  bus.start = (handlers) => {
    starts++;
    return start(handlers);
  };
  const options = { bus, peerId: 'a' };
  const pages = new (nextIsrCacheHandler(options))();
  await nextCacheHandler(options).set('part', Promise.resolve(entry('text')));
  await pages.set('/page', { kind: 'PAGE' });
  assert.deepEqual((await pages.get('/page'))?.value, { kind: 'PAGE' });
  assert.equal(starts, 1);
});

/**
 * The requirements of Next.js 16 for a handler. `NEXT_DIR=folder-with-node_modules node --test ...` runs the same tests
 * against the handler of Next.js. It is not a dependency, because it has 370 MB and one file is needed.
 */
function testNextHandler(name: string, make: () => Promise<NextCacheHandler>): void {
  test(`${name}: a read waits for a pending write of its key, and each caller gets its own stream`, async () => {
    const handler = await make();
    let finish!: (entry: NextCacheEntry) => void;
    const written = handler.set('page', new Promise((resolve) => (finish = resolve)));
    const reading = handler.get('page', []);
    finish(entry('<p>hello</p>'));
    await written;
    assert.equal(await textOf(await reading), '<p>hello</p>');
    const found = (await handler.get('page', []))!;
    assert.equal(await textOf(found), '<p>hello</p>');
    assert.deepEqual([found.tags, found.revalidate, found.expire], [['posts'], 60, 3600]);
    assert.equal(await handler.get('another', []), undefined);
  });

  test(`${name}: an expired, broken or uncacheable entry is a miss`, async () => {
    const handler = await make();
    await handler.set('due', Promise.resolve(entry('old', { timestamp: Date.now() - 3_601_000 })));
    assert.equal(await handler.get('due', []), undefined);
    await handler.set('kept', Promise.resolve(entry('kept')));
    const failing = (): ReadableStream<Uint8Array> =>
      new ReadableStream({ start: (controller) => controller.error(new Error('broken')) });
    for (const key of ['broken', 'kept']) await handler.set(key, Promise.resolve(entry('', { value: failing() })));
    assert.equal(await handler.get('broken', []), undefined);
    assert.equal(await textOf(await handler.get('kept', [])), 'kept');
    await handler.set('dynamic', Promise.resolve(entry('once', { expire: 0 })));
    assert.equal(await handler.get('dynamic', []), undefined);
  });

  test(`${name}: a revalidated tag makes older entries expire, or first stale`, { timeout: 10_000 }, async () => {
    const handler = await make();
    await handler.refreshTags();
    assert.equal(await handler.getExpiration(['never']), 0);
    await handler.set('page', Promise.resolve(entry('before')));
    await handler.set('other', Promise.resolve(entry('other', { tags: ['other'] })));
    await handler.updateTags(['posts']);
    assert.ok((await handler.getExpiration(['posts', 'never'])) > 0);
    await untilMissed(handler, 'page');
    await handler.set('page', Promise.resolve(entry('after', { timestamp: Date.now() + 5 })));
    assert.equal(await textOf(await handler.get('page', [])), 'after');

    await handler.updateTags(['other'], { expire: 60 });
    const stale = (await handler.get('other', []))!;
    assert.deepEqual([await textOf(stale), stale.revalidate], ['other', -1]);
    await handler.updateTags(['other'], { expire: 0 });
    await untilMissed(handler, 'other');
  });
}

testNextHandler('nextCacheHandler', async () => nextCacheHandler((await createCache()).namespace('next')));

if (process.env['NEXT_DIR'] !== undefined) {
  const { createDefaultCacheHandler } = createRequire(`${process.env['NEXT_DIR']}/`)(
    'next/dist/server/lib/cache-handlers/default.js',
  ) as { createDefaultCacheHandler: (maxBytes: number) => NextCacheHandler };
  testNextHandler("Next.js' own handler", async () => createDefaultCacheHandler(1_000_000));
}

test('with the Next.js handler, all servers share rendered entries and revalidated tags', async () => {
  const [a, b] = await pair<unknown>();
  const [one, other] = [nextCacheHandler(a.namespace('next')), nextCacheHandler(b.namespace('next'))];
  await one.set('page', Promise.resolve(entry('<p>hello</p>')));
  await until('it is elsewhere', () => b.stats().keys === 1);
  assert.equal(await textOf(await other.get('page', [])), '<p>hello</p>');
  await other.updateTags(['posts']);
  assert.equal(await other.get('page', []), undefined);
  await until('the tag arrived', () => a.namespace('next').namespace('tags').has('posts'));
  assert.equal(await one.get('page', []), undefined);
  await Promise.all([a.close(), b.close()]);
});

test('the workers of a build do not listen on the address of the Next.js handler', async () => {
  const address = `127.0.0.1:${await freePort()}`;
  process.env['NEXT_PHASE'] = 'phase-production-build';
  try {
    for (let worker = 0; worker < 2; worker++) {
      const handler = nextCacheHandler({ listen: address, peers: ['127.0.0.1:1'], maxKeys: 10 });
      await handler.set('page', Promise.resolve(entry('<p>hello</p>')));
      assert.equal(await textOf(await handler.get('page', [])), '<p>hello</p>');
    }
  } finally {
    delete process.env['NEXT_PHASE'];
  }
  const cache = await createCache({ listen: address });
  await assert.rejects(nextCacheHandler({ listen: address }).get('page', []), { code: 'address-in-use' });
  await cache.close({ timeout: 100 });
});

test('with the ISR handler, all servers share pages, routes and fetches with their bytes, and revalidated tags', async () => {
  const [a, b] = await pair<unknown>();
  const [One, Other] = [nextIsrCacheHandler(a.namespace('next')), nextIsrCacheHandler(b.namespace('next'))];
  const [one, other] = [new One({ revalidatedTags: [] }), new Other()];
  const page = {
    kind: 'APP_PAGE',
    html: '<p>hello</p>',
    rscData: Buffer.from('rsc'),
    headers: { 'x-next-cache-tags': 'posts,_N_T_/' },
    segmentData: new Map([['/_tree', Buffer.from('tree')]]),
    postponed: undefined,
  };
  const fetched = { kind: 'FETCH', data: { headers: {}, body: 'Ym9keQ==', url: '', status: 200 }, revalidate: 60 };
  await one.set('/', page, { cacheControl: { revalidate: 60, expire: 3600 } });
  await one.set('hash', fetched, { fetchCache: true, tags: ['posts'] });
  await one.set('/none', null, {});
  await until('all is elsewhere', () => b.stats().keys === 3);
  const found = await other.get('/', { kind: 'APP_PAGE' });
  assert.deepEqual([found?.value, found?.cacheControl], [page, { revalidate: 60, expire: 3600 }]);
  assert.ok(Buffer.isBuffer((found!.value as typeof page).rscData));
  assert.deepEqual((await other.get('hash', { kind: 'FETCH', softTags: [] }))?.value, fetched);
  assert.equal((await other.get('/none'))?.value, null);
  assert.equal(await other.get('/never'), null);
  assert.equal(await new Other({ revalidatedTags: ['posts'] }).get('hash'), null);

  await other.revalidateTag('posts', { expire: 60 });
  const stale = await other.get('/');
  assert.deepEqual(stale?.value, page);
  // Next.js serves the entry and renders it again: it is stale, but has not expired.
  const ageMs = Date.now() - stale!.lastModified;
  assert.ok(ageMs > Number(stale!.cacheControl!.revalidate) * 1000 && ageMs < stale!.cacheControl!.expire! * 1000);
  await other.revalidateTag(['_N_T_/']);
  assert.equal(await other.get('/'), null);
  await until('the other server has heard of it', async () => (await one.get('/')) === null);
  await Promise.all([a.close(), b.close()]);
});

test('with useKeyPrefix: false, the store separates the namespaces of Keyv 5', async () => {
  const cache = await createCache<unknown>();
  const [users, others] = ['users', 'others'].map(
    (namespace) => new Keyv5({ store: new KeyvBcache(cache), namespace, useKeyPrefix: false }),
  ) as [Keyv5, Keyv5];
  await users.set('1', 'a user');
  await others.set('1', 'another');
  assert.deepEqual([await users.get('1'), await others.get('1')], ['a user', 'another']);
  await users.clear();
  assert.deepEqual([await users.get('1'), await others.get('1')], [undefined, 'another']);
  await cache.close();
});

test('deleteMany returns one result for Keyv 5, and one for each key for Keyv 6', async () => {
  const cache = await createCache<unknown>();
  const [five, six] = [new KeyvBcache(cache), new KeyvBcache(cache)];
  assert.equal(six.capabilities, undefined);
  cache.set('a', 1).set('b', 1);
  assert.equal(await five.deleteMany(['a', 'none']), true);
  assert.deepEqual(await six.deleteMany(['none', 'b']), [false, true]);
  await cache.close();
});

test('KeyvBcache refuses anything but a cache, such as the promise of one', async () => {
  const promise = createCache();
  assert.throws(() => new KeyvBcache(promise as never), { code: 'bad-argument', message: /await createCache first/ });
  assert.throws(() => new KeyvBcache(undefined as never), { code: 'bad-argument', message: /got undefined/ });
  await (await promise).close();
});
