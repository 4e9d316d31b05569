import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withReadLimit } from './read-limit.ts';

test('one request cannot read more than the limit, even if it names a key several times', () => {
  const found = { value: new Uint8Array(10), revision: 1, expiresAtMs: 0, flags: 0 };
  const find = withReadLimit((key) => (key.length > 0 ? found : undefined), 30);
  const key = new Uint8Array(1);
  for (let i = 0; i < 3; i++) assert.equal(find(key), found);
  assert.equal(find(new Uint8Array()), undefined);
  assert.throws(() => find(key), { code: 'too-large', message: /more than 30 bytes; request fewer keys/ });
});
