// scripts/interop/interop-next.mjs tests deployments with Next.js itself. These tests cover eviction and long times.

import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { mock, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { HandClock, temporaryDirectory } from '#testing';
import type { Namespace } from '../api/namespace.ts';
import { MemoryHub } from '../bus/memory-bus.ts';
import { type Cache, createCache } from '../cache.ts';
import { type NextIsrCacheHandler, nextCacheHandler, nextIsrCacheHandler } from './next.ts';
import { NextBuild } from './next-build.ts';
import { NextTags } from './next-tags.ts';

const root = temporaryDirectory('bcache-next-');
const page = (html: string) => ({ kind: 'APP_PAGE', html, headers: { 'x-next-cache-tags': 'tag' } });
mock.method(NextBuild.prototype, 'readPage', async (_: unknown, key: string) =>
  key === '/built' ? { lastModified: Date.now(), value: page('prerendered') } : null,
);

function build(id: string, { deploymentId = '', builtMs = Date.now() - 60_000 } = {}): string {
  const directory = mkdtempSync(join(root, 'build-'));
  mkdirSync(join(directory, 'server'));
  writeFileSync(join(directory, 'BUILD_ID'), id);
  utimesSync(join(directory, 'BUILD_ID'), builtMs / 1000, builtMs / 1000);
  writeFileSync(join(directory, 'required-server-files.json'), JSON.stringify({ config: { deploymentId } }));
  return join(directory, 'server');
}

const serve = (cache: Namespace, serverDistDir: string) =>
  new (nextIsrCacheHandler(cache))({ serverDistDir, flushToDisk: true });
const html = async (handler: NextIsrCacheHandler, key = '/built') =>
  ((await handler.get(key, { kind: 'APP_PAGE' }))?.value as { html: string } | undefined)?.html;

function evictAll(cache: Cache): void {
  for (let i = 0; i < 20; i++) cache.set(`other${i}`, i);
}

test('only servers with the same build ID and deployment ID share pages', async () => {
  const cache = await createCache();
  await serve(cache, build('a')).set('/', page('a'));
  const builds = [build('a'), build('b'), build('a', { deploymentId: '2' })];
  assert.deepEqual(await Promise.all(builds.map((one) => html(serve(cache, one), '/'))), ['a', undefined, undefined]);
});

test('a replaced prerendered page does not return after an eviction or a restart', async () => {
  const cache = await createCache({ maxKeys: 10 });
  const directory = build('a');
  const handler = serve(cache, directory);
  assert.equal(await html(handler), 'prerendered');
  await handler.set('/built', page('new'));
  evictAll(cache);
  assert.equal(await html(serve(cache, build('a'))), undefined);
  assert.equal(await html(serve(await createCache(), directory)), undefined);
});

test('a revalidation outlasts evictions, new file times and a flood of tags, but does not affect later builds', async () => {
  const cache = await createCache({ maxKeys: 10 });
  const handler = serve(cache, build('a'));
  assert.equal(await html(handler), 'prerendered');
  await handler.revalidateTag('tag');
  evictAll(cache);
  const later = { builtMs: Date.now() + 3_600_000 };
  assert.equal(await html(serve(cache, build('a', later))), undefined);
  await handler.revalidateTag(Array.from({ length: 51_000 }, (_, i) => `tag${i}`));
  assert.equal(await html(handler), undefined);
  assert.equal(await html(serve(cache, build('b', later))), 'prerendered');
});

for (const kind of ['cache', 'namespace'])
  test(`a new server with an existing ${kind} does not serve a revalidated prerendered page`, async () => {
    const sourceOf = (node: Cache): Namespace => (kind === 'cache' ? node : node.namespace('next'));
    const hub = new MemoryHub();
    const options = { maxKeys: 10, clock: new HandClock() };
    const old = await createCache({ ...options, bus: hub.bus('old') });
    const handler = serve(sourceOf(old), build('a'));
    assert.equal(await html(handler), 'prerendered');
    await handler.revalidateTag(['tag', ...Array.from({ length: 50 }, (_, i) => `tag${i}`)]);
    const cache = await createCache({ ...options, bus: hub.bus('new') });
    await cache.ready();
    // The deployment has reset the file times, so only the peer knows the real build time.
    assert.equal(await html(serve(sourceOf(cache), build('a', { builtMs: Date.now() + 60_000 }))), undefined);
    await Promise.all([old, cache].map((node) => node.close({ timeout: 0 })));
  });

test('a new server serves no revalidated entry while it fetches the tags again', async () => {
  const hub = new MemoryHub();
  const old = await createCache({ maxKeys: 1_000, bus: hub.bus('old') });
  const handler = serve(old, build('a'));
  const times = { stale: 60, timestamp: Date.now() - 1_000, expire: 3_600, revalidate: 600 };
  await nextCacheHandler(old).set('k', Promise.resolve({ value: new Response('old').body!, tags: ['tag'], ...times }));
  await handler.set('k', { kind: 'FETCH' }, { tags: ['tag'] });
  // These entries separate the first two from their tag in the transfer.
  for (let i = 0; i < 300; i++) await handler.set(`k${i}`, { kind: 'FETCH', body: 'x'.repeat(10_000) }, {});
  await handler.revalidateTag('tag');
  await handler.revalidateTag(Array.from({ length: 650 }, (_, i) => `tag${i}`));
  const cache = await createCache({ maxKeys: 1_000, bus: hub.bus('new') });
  await cache.ready();
  const [isr, useCache] = [serve(cache, build('a')), nextCacheHandler(cache)];
  let isReady = false;
  void cache.ready().then(() => (isReady = true));
  const reads: Promise<unknown>[] = [];
  while (!isReady) {
    reads.push(isr.get('k'), useCache.get('k', []));
    await setImmediate();
  }
  const hits = (await Promise.all(reads)).filter(Boolean);
  await Promise.all([old, cache].map((node) => node.close({ timeout: 0 })));
  assert.equal(hits.length, 0);
});

test('a new server receives the revalidations before the entries that they outdate', async () => {
  const hub = new MemoryHub();
  const old = await createCache({ bus: hub.bus('old') });
  const handler = serve(old, build('a'));
  for (let i = 0; i < 300; i++)
    await handler.set(`k${i}`, { kind: 'FETCH', body: 'x'.repeat(10_000) }, { tags: ['tag'] });
  await handler.revalidateTag('tag');
  await old.flush();
  const clock = new HandClock();
  const starting = createCache({ clock, bus: hub.bus('new') });
  await setImmediate();
  // After this time, `createCache` stops waiting for the copy.
  clock.pass(1_000);
  const cache = await starting;
  const [tags, entries] = [new NextTags(cache), cache.namespace('isr')];
  const states = new Set<string>();
  for (; entries.stats().keys < 300; await setImmediate())
    if (entries.stats().keys > 0) states.add(tags.freshnessOf(['tag'], 1));
  await Promise.all([old, cache].map((node) => node.close({ timeout: 0 })));
  assert.deepEqual([...states], ['expired']);
});

test('a full cache that loads a file before it opens a handler keeps the latest revalidations', async () => {
  const [old, cache] = [await createCache({ maxKeys: 100 }), await createCache({ maxKeys: 100 })];
  for (let i = 0; i < 100; i++) old.set(`other${i}`, i);
  new NextTags(old).mark('latest', 7);
  const file = join(root, 'saved');
  await old.save(file);
  await cache.load(file);
  assert.equal(new NextTags(cache).markedAt('latest'), 7);
});

test('the pages of a retired build expire, while pages in use stay', async () => {
  let nowMs = 0;
  const clock = Object.assign(new HandClock(), { monotonicMs: () => nowMs, wallMs: () => 1.8e12 + nowMs });
  const cache = await createCache({ clock });
  const retired = serve(cache, build('a'));
  const current = serve(cache, build('b'));
  for (const handler of [retired, current]) await handler.set('/', page('page'));
  for (let i = 0; i < 3; i++) {
    nowMs += 5 * 86_400_000;
    assert.equal(await html(current, '/'), 'page');
  }
  assert.equal(await html(retired, '/'), undefined);
});

test("a 'use cache' entry is served between revalidate and expire, however long its key is", async () => {
  const handler = nextCacheHandler({});
  const key = 'argument'.repeat(10_000);
  const times = { stale: 0, revalidate: 60, expire: 3_600, timestamp: Date.now() - 90_000 };
  await handler.set(key, Promise.resolve({ ...times, tags: [], value: new Response('42').body! }));
  assert.equal(await new Response((await handler.get(key, []))?.value).text(), '42');
});

test("a handler on the application's cache does not use namespaces with common names", async () => {
  const cache = await createCache();
  const own = ['pages', 'prerendered', 'marks'].map((name) => cache.namespace(name, { maxKeys: 1 }).set('own', 1));
  const handler = serve(cache, build('a'));
  await handler.set('/', page('a'));
  assert.equal(await html(handler), 'prerendered');
  for (const namespace of own) assert.deepEqual([...namespace.keys()], ['own']);
});

test('a page that was not found in the build is rendered again whenever it has no entry', async () => {
  const cache = await createCache({ maxKeys: 10 });
  const directory = build('a');
  writeFileSync(join(directory, '../prerender-manifest.json'), JSON.stringify({ notFoundRoutes: ['/', '/post'] }));
  const handler = serve(cache, directory);
  const expired = { lastModified: -1, value: null };
  for (const key of ['/post', '/index', '/route-cache/PAGES/0a/$/post', '/route-cache/PAGES/0a/$/index']) {
    assert.deepEqual(await handler.get(key), expired, key);
    await handler.set(key, page('published'));
    assert.equal(await html(handler, key), 'published');
    evictAll(cache);
    assert.deepEqual(await handler.get(key), expired, key);
  }
  await handler.set('/post', page('published'));
  assert.deepEqual(
    await new (nextIsrCacheHandler(cache))({ serverDistDir: directory, revalidatedTags: ['tag'] }).get('/post'),
    expired,
  );
  assert.equal(await handler.get('/other'), null);
});
