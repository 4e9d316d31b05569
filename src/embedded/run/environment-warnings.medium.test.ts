import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { parseRunCommandLine } from './command-line.ts';

function warningsOf(flags: readonly string[], environment = {}, dotenv = ''): string {
  process.chdir(temporaryDirectory('dcache-warnings-'));
  writeFileSync('.env', dotenv);
  return parseRunCommandLine([...flags, '--', 'app'], environment).warnings.join('\n');
}

test('an address without the generated password causes a warning', () => {
  const address = ['--env', 'CACHE_HOST={host},CACHE_PORT={port}'];
  assert.match(warningsOf(address), /^--env passes the address in CACHE_HOST, CACHE_PORT, but not the password/);
  assert.equal(warningsOf([...address, '--env', 'CACHE_AUTH={password}']), '');
  assert.equal(warningsOf(['--env', 'CACHE={url}']), '');
  assert.equal(warningsOf([...address, '--require-password=false']), '');
  assert.equal(warningsOf(address, { DCACHE_SECRET: 'a-secret-of-this-test' }), '');
});

test('a database in the previous REDIS_URL causes a warning, unless --env selects one', () => {
  const warning = /REDIS_URL selected database 2, .* add --env 'REDIS_URL=\{url\}\/2'/;
  for (const REDIS_URL of ['redis://host/2', 'rediss://:pass@host:6380/2?timeout=1', 'redis://host?db=2']) {
    assert.match(warningsOf([], { REDIS_URL }), warning);
    assert.match(warningsOf([], {}, `REDIS_URL=${REDIS_URL}`), warning);
    assert.doesNotMatch(warningsOf(['--env', 'REDIS_URL={url}/2'], { REDIS_URL }), /database/);
  }
  for (const REDIS_URL of ['redis://host/0', 'redis://host:2', 'redis://2'])
    assert.doesNotMatch(warningsOf([], { REDIS_URL }), /database/);
});

test('the address of another Redis in .env causes a warning', () => {
  assert.match(warningsOf([], {}, 'REDIS_HOST=old\nPORT=3000\n'), /^\.env sets REDIS_HOST; if the command lets/);
});
