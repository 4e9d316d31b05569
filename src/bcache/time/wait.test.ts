import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';

/** The cache is the only thing that keeps this process alive while it waits. */
const program = `
import { createCache } from ${JSON.stringify(new URL('../index.ts', import.meta.url).href)};

const hangs = () => new Promise(() => {});
const cache = await createCache({ hardTimeout: 50 });
await cache.getOrSet('filler', hangs).catch(({ code }) => console.log(code));

cache.set('stale', 'stale value', { ttl: 1, grace: '1h' });
while (cache.get('stale') !== undefined);
console.log(await cache.getOrSet('stale', hangs, { timeout: 20, hardTimeout: '1h' }));

const store = { get: hangs, set: hangs, delete: hangs };
const tiered = await createCache({ store, storeTimeout: 50 });
console.log(await tiered.getOrSet('store', async () => 'filled without the store'));
await tiered.close({ timeout: 50 });
console.log('end');
`;

test('the process stays alive while a caller waits for a filler, an expired value or a store, and ends after that', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);
  const lines = ['fill-timeout', 'stale value', 'filled without the store', 'end'];
  assert.deepEqual(stdout.trim().split('\n'), lines);
});
