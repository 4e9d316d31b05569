import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DcacheError } from './errors.ts';
import { parseIdempotencyKey } from './idempotency-key.ts';

test('a key with and without quotes is the same key', () => {
  assert.equal(parseIdempotencyKey('"8e03978e-40d5"'), '8e03978e-40d5');
  assert.equal(parseIdempotencyKey('8e03978e-40d5'), '8e03978e-40d5');
  assert.equal(parseIdempotencyKey('"with a space, a \\" and a \\\\"'), 'with a space, a " and a \\');
  assert.equal(parseIdempotencyKey('x'.repeat(255))?.length, 255);
  assert.equal(parseIdempotencyKey(undefined), undefined);
});

test('an invalid key, or several keys, are refused with the valid format', () => {
  const wrong = ['', '""', '"open', 'a b', 'a, b', '"a", "b"', '"a";p=1', 'é', '"\\x"', 'x'.repeat(256), ['a', 'b']];
  for (const header of wrong)
    assert.throws(
      () => parseIdempotencyKey(header),
      (error) =>
        error instanceof DcacheError &&
        error.code === 'bad-argument' &&
        /^Idempotency-Key must be a single key of 1 to 255 visible ASCII characters.*, got "/.test(error.message),
      JSON.stringify(header),
    );
});
