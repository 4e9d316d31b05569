import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connectionLimit, openFileLimit, openFilesWarning } from './open-files.ts';

test('the limit for connections leaves files for the log and other nodes, however low the limit for open files is', () => {
  assert.equal(connectionLimit(undefined), 10_000);
  assert.equal(connectionLimit(1_048_576), 10_000);
  assert.equal(connectionLimit(10_128), 10_000);
  assert.equal(connectionLimit(1_024), 896);
  assert.equal(connectionLimit(100), 50);
  assert.equal(connectionLimit(1_024, 16), 768, 'threads need files, too');
  assert.equal(connectionLimit(200, 16), 36);
  for (const openFiles of [8, 64, 700, 9_999]) assert.ok(connectionLimit(openFiles) <= openFiles - 4);
});

test('a low limit for open files causes a warning with instructions', () => {
  assert.equal(openFilesWarning(10_128), undefined);
  assert.equal(openFilesWarning(undefined), undefined);
  assert.match(
    openFilesWarning(700) ?? '',
    /limit is 700, which allows only 572 concurrent connections; .* raise it to 10128/,
  );
});

test('the limit is read if the system provides it', {
  skip: process.platform !== 'linux' && 'only Linux tells',
}, () => {
  assert.ok((openFileLimit() ?? 0) > 8);
});
