import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache } from './index.ts';

const key = 'sess:secret-0123456789';
const otherKey = 'sess:secret-9876543210';

const isRedacted = (code: string) => (error: Error & { code: string }) => {
  assert.equal(error.code, code);
  assert.match(error.message, /sess:\*/);
  assert.doesNotMatch(error.message, /secret/);
  return true;
};

test('recursive-fill redacts its keys, but still distinguishes keys with the same prefix', async () => {
  await using cache = await createCache<number>();
  const fillKey = () => cache.getOrSet(key, () => 1);
  await assert.rejects(cache.getOrSet(key, fillKey), isRedacted('recursive-fill'));
  const cycle = cache.getOrSet(key, () => cache.getOrSet(otherKey, fillKey));
  await assert.rejects(cycle, isRedacted('recursive-fill'));
  await assert.rejects(cycle, /whose filler/);
});

test('writes-lost redacts the keys in its message', async () => {
  await using cache = await createCache<string>({ store: new Map(), maxKeys: 1, maxQueueBytes: 100_000 });
  cache.on('error', () => {});
  for (let i = 0; i < 100; i++) cache.set(`${key}-${i}`, 'x'.repeat(100_000));
  await assert.rejects(cache.flush(), isRedacted('writes-lost'));
});

test('a key that is passed instead of a list or a function is redacted', async () => {
  await using cache = await createCache<number>();
  assert.throws(() => cache.deleteMany(key as never), isRedacted('bad-argument'));
  assert.throws(() => cache.wrap(key as never), isRedacted('bad-argument'));
  assert.throws(() => cache.wrap(() => 1, { key: key as never }), isRedacted('bad-argument'));
});
