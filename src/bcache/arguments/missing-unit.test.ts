import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import type { Cache } from '../cache.ts';
import type { CacheOptions } from '../options.ts';
import { local } from '../test/local.ts';
import { exactMs } from './duration.ts';

async function warningsOf(use: (cache: Cache) => unknown, options: CacheOptions = {}): Promise<string[]> {
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: unknown, message: string) => void warnings.push(message) };
  const { cache } = await local({ ...options, logger });
  await use(cache);
  await use(cache);
  await cache.close();
  return warnings;
}

test('each way to give a TTL warns once of a number that looks like seconds, and keeps the unit', async () => {
  const ttl = 86_400;
  const all = await Promise.all([
    warningsOf((cache) => assert.equal(cache.set('k', 1, ttl).ttl('k'), ttl)),
    warningsOf((cache) => cache.set('k', 1, { ttl })),
    warningsOf((cache) => cache.touch('k', ttl)),
    warningsOf((cache) => cache.increment('k', 1, ttl)),
    warningsOf((cache) => cache.update('k', () => 1, ttl)),
    warningsOf((cache) => cache.getWithFiller('k', () => 1, ttl)),
    warningsOf((cache) => cache.getOrSet('k', (_, { setTtl }) => setTtl(ttl))),
    warningsOf((cache) => cache.namespace('n', { ttl })),
    warningsOf(() => {}, { ttl }),
    warningsOf(() => {}, { deletionDelay: ttl }),
  ]);
  for (const warnings of all) assert.match(warnings.join('\n'), /^.*86400 milliseconds; write '86400s'.*$/);
});

test('usual seconds cause the warning, and usual milliseconds do not', async () => {
  for (const ttl of [10, 60, 300, 1_800, 3_600, 43_200, 604_800, 2_592_000, 31_536_000])
    assert.equal((await warningsOf((cache) => cache.set('k', 1, ttl))).length, 1, `${ttl}`);
  for (const ttl of [0, 250, 1_500, 30_000, 60_000, 3_600_000, 86_400_000, Infinity, '60ms', exactMs(86_400)])
    assert.deepEqual(await warningsOf((cache) => cache.set('k', 1, ttl)), [], `${ttl}`);
});
