import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startRedis } from '../../node/solo/redis.ts';
import { resolveOptions } from './options.ts';

test('neither a node nor the test server starts on a Node.js that is too old', async (t) => {
  t.mock.property(process, 'versions', { ...process.versions, node: '24.20.0' });
  const message = /dcache requires Node\.js 26, but this is v\d/;
  assert.throws(() => resolveOptions({ http: true }), message);
  await assert.rejects(startRedis(), message);
});
