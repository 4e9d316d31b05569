import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { ByteReader, ByteWriter } from '#base';
import { DcacheError, type ErrorCode, errorTable } from './errors.ts';
import { defaultLimits, maxManyKeys } from './limits.ts';
import { readError } from './reply-codec.ts';

const page = readFileSync(new URL('../../docs/http.md', import.meta.url), 'utf8');

/** Answers to gRPC calls only. */
const notInHttp = new Set(['not-leader', 'session-expired', 'out-of-order']);

test('the manual of HTTP has each error code with its status', () => {
  const statuses = new Map<string, readonly string[]>();
  for (const [, numbers = '', codes = ''] of page.matchAll(/^\| ([\d, ]+) \| ((?:`[\w-]+`(?:, )?)+) \|/gm))
    for (const code of codes.replaceAll('`', '').split(', ')) statuses.set(code, numbers.split(', '));
  for (const [code, { http }] of Object.entries(errorTable))
    if (!notInHttp.has(code)) assert.ok(statuses.get(code)?.includes(String(http)), `${code} is ${http}`);
  for (const code of statuses.keys()) assert.ok(code in errorTable, `${code} exists`);
});

test('the manual of HTTP has the limits of keys', () => {
  assert.ok(page.includes(`up to ${maxManyKeys.toLocaleString('en')} keys`));
  assert.ok(page.includes(`a key above ${defaultLimits.maxKeyBytes / 1_024} KiB`));
});

test('the manual for Redis clients has the first word of each error', () => {
  const manual = readFileSync(new URL('../../docs/redis-errors.md', import.meta.url), 'utf8');
  const [section = ''] = /^## Errors$[\s\S]*?^## /m.exec(manual) ?? [];
  for (const { resp } of Object.values(errorTable)) assert.match(section, new RegExp(`^\\|[^|]*\`${resp}\``, 'm'));
});

test('exactly the errors with an unknown outcome say that the write may have been applied, and say it once', () => {
  for (const code of Object.keys(errorTable) as ErrorCode[]) {
    const { message } = new DcacheError(code, 'index 7 was not applied in time');
    const doubt = errorTable[code].resp === 'UNKNOWN' ? '; the write may or may not have been applied' : '';
    assert.equal(message, `index 7 was not applied in time${doubt}`, code);
    for (const sent of [message, 'another version has other words']) {
      const received = readError(new ByteReader(new ByteWriter().text(code).text(sent).finish()));
      assert.equal(received.message, sent, 'another node or thread creates the error again');
    }
  }
});
