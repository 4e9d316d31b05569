import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { settingsTable } from '../../test/settings-table.ts';
import { defaultDataDir } from './table.ts';

test('the table in docs/configuration.md equals the settings (UPDATE=1 writes it)', () => {
  const page = new URL('../../../../docs/configuration.md', import.meta.url);
  const text = readFileSync(page, 'utf8');
  const table = settingsTable().replace(defaultDataDir, '/tmp/dcache');
  const start = text.indexOf('## Settings\n\n') + '## Settings\n\n'.length;
  if (process.env['UPDATE']) writeFileSync(page, text.slice(0, start) + table);
  else assert.equal(text.slice(start), table);
});
