import assert from 'node:assert/strict';
import { realpathSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { resolveOptions } from './resolved-options.ts';
import { SharedDirectory } from './shared-directory.ts';

const skip = process.platform === 'win32';

test('other users cannot read the owner file, which holds the key of the query port', { skip }, async (t) => {
  const dataDir = temporaryDirectory('dcache-');
  const directory = (await SharedDirectory.open(resolveOptions({ dataDir }, /* hasSiblings */ false)))!;
  await directory.writeOwnerFile({ pid: process.pid, address: '127.0.0.1:1', questions: { port: 1, key: 'key' } });
  t.after(() => directory.removeOwnerFiles());
  assert.equal(statSync(join(dataDir, 'dcache.private/owner')).mode & 0o077, 0);
  // Version 0.13.0 finds the file under this name.
  assert.equal(realpathSync(join(dataDir, 'dcache.owner')), realpathSync(join(dataDir, 'dcache.private/owner')));
});
