import assert from 'node:assert/strict';
import { test } from 'node:test';
import { toText } from './log-text.ts';

const line = (fields: object): string =>
  `${JSON.stringify({ level: 30, time: '2026-01-02T03:04:05.678Z', ...fields })}\n`;
const time = new Date('2026-01-02T03:04:05.678Z').toTimeString().slice(0, 8);

test('a line for people starts with the message, followed by its other fields', () => {
  assert.equal(toText(line({ leader: 'n1', term: 2, msg: 'n1 leads' })), `${time} n1 leads  (leader=n1 term=2)\n`);
  assert.equal(toText(line({ level: 40, msg: 'slow' })), `${time} WARN  slow\n`);
  assert.equal(
    toText(line({ level: 50, err: { message: 'no disk' }, msg: 'failed' })),
    `${time} ERROR failed: no disk\n`,
  );
});

test('the stack of a fatal error is below it, with one line per call', () => {
  const err = { type: 'Error', stack: '    at open (file:///a.js:1:2)\n    at main (file:///b.js:3:4)' };
  assert.equal(
    toText(line({ level: 60, err, msg: 'the disk is gone' })),
    `${time} FATAL the disk is gone\n  at open (file:///a.js:1:2)\n  at main (file:///b.js:3:4)\n`,
  );
  assert.equal(toText(line({ level: 60, err: { type: 'Error', stack: '' }, msg: 'bye' })), `${time} FATAL bye\n`);
});

test('text from clients cannot control the terminal, and a line that is not JSON is unchanged', () => {
  assert.equal(
    toText(line({ msg: 'a\u001b[2Jb\n', key: '\r\u202e' })),
    `${time} a\\x1b[2Jb\\x0a  (key=\\x0d\\x202e)\n`,
  );
  assert.equal(toText('a text\nof two lines\n'), 'a text\nof two lines\n');
});
