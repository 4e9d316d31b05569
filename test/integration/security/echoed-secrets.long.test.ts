import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

const server = fileURLToPath(new URL('../../../src/bin/dcache.ts', import.meta.url));
const client = fileURLToPath(new URL('../../../src/bin/dcache-client.ts', import.meta.url));

test('the error for a mistyped command line does not repeat a password', () => {
  const url = 'redis://:hunter2@127.0.0.1:1';
  for (const [args, expected] of [
    [[server, url], /unknown command 'redis:\/\/\(secret\)@127/],
    [[server, '--encrpyt=hunter2'], /unknown option '--encrpyt'/],
    [[client, url], /unknown command 'redis:/],
    [[client, 'import', url.replace('//', '/'), '--dry-run'], /cannot be read/],
  ] as const) {
    const { stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
    assert.match(stderr, expected);
    assert.doesNotMatch(stderr, /hunter2/);
  }
});
