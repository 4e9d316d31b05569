import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { setLogAside } from './replaced-log.ts';

test('only three unsaved logs stay, always including the last one, and other directories are left alone', async () => {
  const dataDir = temporaryDirectory('dcache-replaced-');
  const nameOf = (day: number): string => `replaced-2030-01-0${day}T000000.000Z`;
  const renamed = `${nameOf(1)}.keep`;
  writeFileSync(join(dataDir, 'dcache.json'), '{}');
  mkdirSync(join(dataDir, renamed));
  // The clock goes back at the end.
  for (const day of [3, 4, 5, 6, 7, 2]) {
    mkdirSync(join(dataDir, 'raft'));
    await setLogAside(dataDir, day === 7, Date.UTC(2030, 0, day));
  }
  assert.deepEqual(readdirSync(dataDir).sort(), ['dcache.json', 'replaced', renamed, ...[2, 5, 6].map(nameOf)]);
});
