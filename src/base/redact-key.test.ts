import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redactKey } from './redact-key.ts';

test('a redacted key keeps the prefix that tells its kind, and no id', () => {
  for (const [key, expected] of [
    ['sess:Zk3vQ8pLw1XcT7nB5yHd0RaUe9JmS2oG', 'sess:*'],
    ['Zk3vQ8pLw1XcT7nB5yHd0RaUe9JmS2oG:cart', '*'],
    ['sess:Zk3vQ8pLw1Xc:cart', 'sess:*'],
    ['0b6f7c1e-52d4-4f0a-9a57-3f1d2c8e7b90', '*'],
    ['reset/ada@example.com', 'reset/*'],
    ['token:lowercase', 'token:*'],
    ['otp:4821', 'otp:*'],
    ['bull:{mail}:73105:lock', 'bull:{mail}:*'],
    ['a:\n', 'a:*'],
    ['user:1', 'user:1'],
    ['counter', 'counter'],
    ['', ''],
  ] as const)
    assert.equal(redactKey(key), expected);
});
