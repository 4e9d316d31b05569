import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withoutSecrets } from './secret-text.ts';

test('a message loses the login of a URL, but keeps the example of a login', () => {
  assert.equal(withoutSecrets('no redis://ada:p@ss@host:1/2 here'), 'no redis://(secret)@host:1/2 here');
  assert.equal(withoutSecrets('redis://user:password@hostile'), 'redis://(secret)@hostile');
  assert.equal(withoutSecrets('redis://:hidden@/x'), 'redis://(secret)@/x');
  assert.equal(withoutSecrets('as in redis://user:password@host:port'), 'as in redis://user:password@host:port');
});
