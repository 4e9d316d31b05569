import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseEngine } from './address.ts';

test('the credentials of an engine are percent-decoded', () => {
  const { username, password } = parseEngine('redis://a%3Ab:%C3%A4%25%40@host:6379');
  assert.deepEqual([username, password], ['a:b', 'ä%@']);
});

test('a percent sign that starts no UTF-8 escape is rejected with advice', () => {
  for (const login of [':100%', ':%zz', ':pa%dead', '%ff:password'])
    assert.throws(() => parseEngine(`redis://${login}@host:6379`), { name: 'TypeError', message: /write % as %25/ });
});
