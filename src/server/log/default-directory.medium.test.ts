import assert from 'node:assert/strict';
import { chown, mkdir, readdir } from 'node:fs/promises';
import { test } from 'node:test';
import { silentLogger, systemClock } from '#base';
import { temporaryDirectory } from '#testing';

// The default directory is chosen when its module loads.
process.env['TMPDIR'] = temporaryDirectory('dcache-default-');
const { defaultDataDir: dataDir } = await import('../config/settings/table.ts');
const { LocalLog } = await import('./local-log.ts');

test('a node stores nothing in a default data directory that another user has created', {
  skip: process.platform === 'win32',
}, async (t) => {
  await mkdir(dataDir, { mode: 0o777 });
  if (process.geteuid!() === 0) await chown(dataDir, 65_534, 65_534);
  else t.mock.method(process as { geteuid(): number }, 'geteuid', () => 0);
  const opening = LocalLog.open({ inMemory: false, dataDir, name: 'n1', clock: systemClock, logger: silentLogger });
  await assert.rejects(opening, { code: 'foreign', message: /belongs to user \d+.* set --data-dir/ });
  assert.deepEqual(await readdir(dataDir), []);
});
