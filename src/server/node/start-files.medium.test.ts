import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { unreadableFileError } from '#base/text-file';
import { temporaryDirectory } from '#testing';
import { readConfigFile } from '../config/settings/config-file.ts';
import { Server } from './server.ts';

const directory = temporaryDirectory('dcache-start-files-');

test('a missing file, a directory and an empty file fail the start with a code, the path and a remedy', async () => {
  mkdirSync(join(directory, 'directory.json'));
  writeFileSync(join(directory, 'empty.json'), '');
  for (const [name, message] of [
    ['missing.json', /missing\.json .*; (correct the path|start once with encrypt KEY)/],
    ['directory.json', /directory\.json .*; specify a file/],
    ['empty.json', /empty\.json .*(; it must|; each line must|; add settings|in PEM format)/],
  ] as const) {
    const file = join(directory, name);
    await assert.rejects(readConfigFile(file), { message });
    for (const files of [
      { authTokenFile: file },
      { keyringFile: file },
      { serverTlsCertFile: file, serverTlsKeyFile: file },
    ])
      await assert.rejects(async () => new Server({ http: true, standalone: true, ...files }).start(), {
        code: 'bad-argument',
        message,
      });
  }
});

test('the error for a file without read permission has a remedy', () => {
  // Tests may run as root, which can read every file.
  const denied = Object.assign(new Error('permission denied'), { code: 'EACCES' });
  assert.match(unreadableFileError('--conf a.json', denied).message, /permission denied; grant this user read access/);
});
