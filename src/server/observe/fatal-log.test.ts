import assert from 'node:assert/strict';
import { test } from 'node:test';
import { logFatal } from './fatal-log.ts';

/** The log lines and the standard error output for a fatal error, similar to one of a disk. */
function said(isTTY: boolean, isEnabled: boolean): { logged: [object, string][]; written: string } {
  const result = { logged: [] as [object, string][], written: '' };
  const logger = {
    isLevelEnabled: () => isEnabled,
    fatal: (fields: object, message: string) => void result.logged.push([fields, message]),
  };
  const write = (text: string): void => {
    result.written += text;
  };
  logFatal(new RangeError('the disk failed'), logger, { isTTY, write });
  return result;
}

test('the last line of the log contains the message once, with its stack', () => {
  const { logged, written } = said(false, true);
  assert.equal(written, '');
  assert.equal(logged.length, 1);
  const [fields, message] = logged[0]!;
  assert.equal(message, 'the disk failed');
  assert.match(JSON.stringify(fields), /^\{"err":\{"type":"RangeError","stack":" +at /);
  assert.doesNotMatch(JSON.stringify(fields), /the disk failed/);
});

test('on a terminal, or with logging disabled, the error is printed as text', () => {
  for (const [isTTY, isEnabled] of [
    [true, true],
    [true, false],
    [false, false],
  ] as const)
    assert.deepEqual(said(isTTY, isEnabled), { logged: [], written: 'dcache: the disk failed\n' });
});
