import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { createCache } from '../index.ts';

test('a cache that other machines can reach warns unless it has a key', async () => {
  const open = { listen: '0.0.0.0:0', advertise: '127.0.0.1' };
  for (const [options, expected] of [
    [open, 1],
    [{ ...open, keyring: [Buffer.alloc(32).toString('base64')] }, 0],
    [{ listen: '127.0.0.1:0' }, 0],
  ] as const) {
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
    await (await createCache({ ...options, logger })).close();
    assert.equal(warnings.filter((message) => /without a key.*keyring/.test(message)).length, expected);
  }
});

test('an error names the prefix of a key, and not the id in it', async (t) => {
  const cache = await createCache();
  t.after(() => cache.close());
  assert.throws(
    () => cache.set('sess:Zk3vQ8pLw1XcT7nB', undefined),
    /cannot store undefined for 'sess:\*', because undefined/,
  );
});
