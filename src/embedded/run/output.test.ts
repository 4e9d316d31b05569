import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startupLine } from './output.ts';

test('the startup line calls a backup encrypted only if its first key encrypts', () => {
  const key = Buffer.alloc(32, 7).toString('base64');
  const line = (backupKey: string | string[]): string =>
    startupLine({ backup: 's3://bucket/shop', backupKey }, { host: '127.0.0.1', port: 6379 } as never, undefined);
  for (const keys of ['', ' ', ',', 'none', ` none,${key}`, ['', 'none', key]])
    assert.match(line(keys), /, backup to s3:/, JSON.stringify(keys));
  for (const keys of [key, `${key},none`, ['', key]])
    assert.match(line(keys), /, encrypted backup to s3:/, JSON.stringify(keys));
});
