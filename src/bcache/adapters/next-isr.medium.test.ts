// Compares the ISR handler with that of Next.js, on random sequences: `NEXT_DIR=folder-with-node_modules node --test ...`.
// Next.js is not a dependency, because it has 370 MB. Without NEXT_DIR, only the first tests run.

import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { onlyInFullRun } from '#testing';
import { createCache } from '../cache.ts';
import { nextIsrCacheHandler } from './next.ts';

const nextDir = process.env['NEXT_DIR'];
// The handler reads the version of Next.js from the folder in which a server runs.
if (nextDir !== undefined) process.chdir(nextDir);

test('a fetch with a revalidated tag is stale for every lifetime, and a static page is rendered again', async () => {
  const cache = await createCache();
  const handler = new (nextIsrCacheHandler(cache))();
  await handler.set('hash', { kind: 'FETCH', revalidate: 5 }, { tags: ['a'] });
  await handler.set('/static', { kind: 'APP_PAGE' }, { tags: ['a'], cacheControl: { revalidate: false } });
  await handler.revalidateTag('a', { expire: 31_536_000 });
  const found = await handler.get('hash');
  const hundredYearsMs = 100 * 31_536_000_000;
  assert.ok(found!.lastModified < Date.now() - hundredYearsMs);
  if (nextDir === undefined) assert.equal((await handler.get('/static'))!.lastModified, -1);
  await cache.close();
});

test('while Next.js has another time than the machine, an entry keeps its age', async (context) => {
  const cache = await createCache();
  const handler = new (nextIsrCacheHandler(cache))();
  const now = Date.now;
  // The machine was suspended for an hour, so the time of Next.js is behind.
  context.mock.method(Date, 'now', () => now() + 3_600_000);
  await handler.set('/page', { kind: 'APP_PAGE' }, { cacheControl: { revalidate: 60 } });
  const ageMs = performance.timeOrigin + performance.now() - (await handler.get('/page'))!.lastModified;
  assert.ok(Math.abs(ageMs) < 30_000, `${ageMs}`);
  await cache.close();
});

/** `IncrementalCache` of Next.js, which asks a handler and decides whether an entry is fresh. */
interface IncrementalCache {
  get(key: string, context: object): Promise<{ readonly isStale?: boolean | -1; readonly value: unknown } | null>;
  set(key: string, value: unknown, context: object): Promise<void>;
  revalidateTag(tags: readonly string[], durations?: { expire?: number }): Promise<void>;
}

test('Next.js treats the entries of this handler as those of its own', {
  skip: nextDir === undefined && (onlyInFullRun || 'npm run interop -- next runs it'),
}, async () => {
  const require = createRequire(`${nextDir}/`);
  const { IncrementalCache: Cache } = require('next/dist/server/lib/incremental-cache/index.js') as {
    IncrementalCache: new (options: object) => IncrementalCache;
  };
  const [major = 0, minor = 0] = (require('next/package.json') as { version: string }).version.split('.').map(Number);
  const isEarlier = major < 16 || (major === 16 && minor < 4);
  let passedMs = 0;
  const [wallMs, monotonicMs] = [Date.now, performance.now.bind(performance)];
  Date.now = () => wallMs() + passedMs;
  performance.now = () => monotonicMs() + passedMs;
  const manifest = { version: 4, routes: {}, dynamicRoutes: {}, notFoundRoutes: [], preview: { previewModeId: 'x' } };
  const missing = async (): Promise<never> => {
    throw new Error('there are no files');
  };
  const fs = { readFile: missing, stat: missing, existsSync: () => false };
  const open = (more: object): IncrementalCache =>
    new Cache({
      fs,
      serverDistDir: '/none',
      requestHeaders: {},
      maxMemoryCacheSize: 5e7,
      previewProps: manifest.preview,
      prerenderManifest: manifest,
      getPrerenderManifest: () => manifest,
      ...more,
    });
  const cache = await createCache();
  const both = [open({}), open({ CurCacheHandler: nextIsrCacheHandler(cache) })];
  const random = new SeededRandom(7);
  const seen = new Set<string>();
  for (let i = 0; i < 5_000; i++) {
    passedMs += 2 + (random.below(8) === 0 ? random.below(20) * 1_000 : 0);
    const number = random.below(4);
    const tag = `tag${number % 2}`;
    const isFetch = number < 2;
    const key = isFetch ? `hash${number}` : `/page${number}`;
    const revalidate = [5, 30, 31_536_000][random.below(3)]!;
    const route = { kind: 'APP_PAGE', sourceRoute: key };
    const dice = random.below(10);
    if (dice < 2) {
      const data = { headers: {}, body: 'eA==', url: '', status: 200 };
      const headers = { 'x-next-cache-tags': tag };
      const value = isFetch
        ? { kind: 'FETCH', data, revalidate, tags: [tag] }
        : { kind: 'APP_PAGE', html: 'x', rscData: Buffer.from('r'), headers, status: 200 };
      const cacheControl = { revalidate: random.below(2) === 0 ? false : revalidate, expire: undefined };
      const context = isFetch ? { fetchCache: true, tags: [tag] } : { route, cacheControl };
      for (const one of both) await one.set(key, structuredClone(value), { ...context });
    } else if (dice < 3) {
      const durations = [undefined, { expire: 31_536_000 }, { expire: 10 }][random.below(3)];
      for (const one of both) await one.revalidateTag([tag], durations);
    } else {
      const context = isFetch ? { kind: 'FETCH', revalidate, tags: [tag], softTags: [] } : { kind: 'APP_PAGE', route };
      const [theirs, own] = await Promise.all(
        both.map(async (one) => {
          const found = await one.get(key, { ...context });
          return found === null ? 'none' : `${found.isStale === undefined ? false : found.isStale}`;
        }),
      );
      // Before version 16.4, a static page is rendered again before Next.js answers.
      assert.ok(
        theirs === own || (isEarlier && !isFetch && theirs === 'true' && own === '-1'),
        `${i}: ${key} ${theirs} ${own}`,
      );
      seen.add(`${isFetch} ${theirs}`);
    }
  }
  assert.ok(seen.size >= 5, [...seen].join());
  await cache.close();
});
