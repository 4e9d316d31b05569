import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { loadConfiguration } from './config.ts';
import { toOptions } from './effective.ts';

test('a missing YAML value does not switch off authentication, encryption or the storage of data', async () => {
  const path = join(temporaryDirectory('dcache-config-'), 'missing.yaml');
  const load = async (text: string) => {
    writeFileSync(path, text);
    return toOptions((await loadConfiguration(['--conf', path], {}, '1.2.3')).effective);
  };
  const keys = ['auth-token-file', 'server-tls-ca-file', 'encrypt', 'engine', 'backup', 'data-dir', 'first-start-file'];
  for (const key of keys)
    await assert.rejects(load(`${key}:\n`), new RegExp(`${key} has no value; set one, or remove the key`));
  assert.equal((await load('backup: ""\n')).backup, '');
  assert.deepEqual(await load('zone:\n'), await load('zone: ""\n'));
});
