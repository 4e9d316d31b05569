import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkKnownOptions, show } from './argument.ts';
import { ArgumentError } from './argument-error.ts';

test('any value is shown in one short line', () => {
  const odd = { toString: () => assert.fail('it is not asked') };
  assert.deepEqual([undefined, null, 5, 7n, true, 'a\n"b"', [1, 2], odd, () => 1, Symbol('s')].map(show), [
    'undefined',
    'null',
    '5',
    '7',
    'true',
    '"a\\n\\"b\\""',
    'an array of length 2',
    'an object',
    'a function',
    'Symbol(s)',
  ]);
  assert.equal(show('x'.repeat(1_000)), `"${'x'.repeat(80)}…"`);
});

test('an argument error is a TypeError with a code', () => {
  const error = new ArgumentError('ttl is 0');
  assert.ok(error instanceof TypeError);
  assert.equal(error.code, 'bad-argument');
});

test('a shown URL omits its login, also a long one', () => {
  assert.equal(show(`rediss://user:${'p/@'.repeat(50)}@host:6379`), '"rediss://(secret)@host:6379"');
  assert.equal(show('mail:ada@example.com'), '"mail:ada@example.com"');
});

const check = (options: unknown) => () => checkKnownOptions(options, { dataDir: true, drainMs: true }, 'start');

test('an unknown option is rejected, with the valid name that is closest', () => {
  for (const name of ['datadir', 'data-dir', 'DATA_DIR'])
    assert.throws(check({ [name]: 'x' }), { code: 'bad-argument', message: /; did you mean dataDir\?$/ });
  assert.throws(check({ drain: 1 }), /did you mean drainMs, in milliseconds\?$/);
  assert.throws(check(Object.create({ path: 'x' })), {
    message: 'start has no option "path"; valid options are dataDir, drainMs; correct or remove it',
  });
});

test('options must be an object, which may be an instance, a module or have no prototype', async () => {
  for (const options of [null, 6379, './data', true, [], new Map(), new URL('redis://h'), Promise.resolve({}), check])
    assert.throws(check(options), /options for start must be an object, got /);
  const module = 'data:text/javascript,export const dataDir = "x"';
  for (const options of [{ dataDir: 'x' }, Object.create(null), new (class {})(), await import(module)])
    check(options)();
});
