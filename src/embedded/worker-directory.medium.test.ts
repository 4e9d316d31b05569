import assert from 'node:assert/strict';
import { cpSync, existsSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { nodeFileSystem } from '#raft';
import { temporaryDirectory } from '#testing';
import { prepareWorkerDirectory } from './worker-directory.ts';

test('a process id that is unknown here does not remove the data of workers in another container', async () => {
  const parent = temporaryDirectory('dcache-');
  process.env['TMPDIR'] = parent;
  const own = await prepareWorkerDirectory(undefined);
  const pathOf = (name: string): string => join(own, `../${2 ** 30}-${name}`);
  const names = ['ended', 'abandoned', 'reloading', 'serving'];
  for (const name of names) cpSync(own, pathOf(name), { recursive: true });
  for (const name of names.slice(1)) writeFileSync(join(pathOf(name), 'dcache.namespace'), 'pid:[1]');
  const release = await nodeFileSystem.lock(pathOf('serving'));
  for (const name of ['abandoned', 'serving']) utimesSync(pathOf(name), 0, 0);
  await prepareWorkerDirectory(undefined);
  const kept = names.filter((name) => existsSync(pathOf(name)));
  await release();
  assert.deepEqual(kept, ['reloading', 'serving']);
});
