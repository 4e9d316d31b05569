import assert from 'node:assert/strict';
import { test } from 'node:test';
import dotenv from 'dotenv';
import { checkDotenv, parseDotenv } from './dotenv.ts';
import { settingOfKey } from './settings.ts';

const settingOf = (name: string) => (/^DCACHE_/i.test(name) ? settingOfKey(name) : undefined);

/** The warnings about a shared file, or its error. */
function messagesOf(text: string): string[] {
  try {
    return checkDotenv(parseDotenv(text).statements, '.env', true, settingOf);
  } catch (error) {
    return [(error as Error).message];
  }
}

test('values are those of the dotenv package', () => {
  const values = [
    'a#b',
    'a #b',
    '`a`',
    '"a"b',
    '"a" "b"',
    "'a'b'",
    '"a',
    '"a\\"b"',
    '"a\nb"',
    '"a\\nb"',
    '  ',
    '\n"a"',
  ];
  for (const text of [...values.map((value) => `A=${value}\nB=1\n`), 'A: b', 'A:\n  b\nB=1', 'export\tA = 1'])
    assert.deepEqual(parseDotenv(text).variables, { ...dotenv.parse(text) }, text);
});

test('a heading does not swallow the next assignment, and a quoted value keeps such lines', () => {
  for (const end of ['\n', '\r\n']) {
    const text = ['Cache:', 'DCACHE_ID=a', 'TEXT="b', 'c:', 'd=e"'].join(end);
    assert.deepEqual([parseDotenv(text).variables, messagesOf(text)], [{ DCACHE_ID: 'a', TEXT: 'b\nc:\nd=e' }, []]);
  }
  assert.deepEqual(checkDotenv(parseDotenv('Cache:\nDCACHE_ID=a').statements, '.env', false, settingOf), []);
});

test('a line that mentions a setting takes effect, or causes a message with a line number and without its value', () => {
  const neighbors = [
    '',
    'Cache:',
    'Cache: ',
    'A=',
    'A="b',
    "A='b",
    'A=b"',
    "# it's",
    '"',
    '[cache]',
    'export',
    'A=b\\',
  ];
  const prefixes = ['', 'export ', 'set ', '$env:', 'declare -x ', '- ', 'B=1 ', 'ENV ', '\t'];
  const signs = ['=', ':', ': ', ' = ', ':\n'];
  for (const before of neighbors)
    for (const after of neighbors)
      for (const form of prefixes.flatMap((prefix) => signs.map((sign) => `${prefix}DCACHE_SECRET${sign}xyz`))) {
        const text = `${before}\n${form}\n${after}\n`;
        const messages = messagesOf(text).join();
        assert.match(messages, parseDotenv(text).variables['DCACHE_SECRET'] === 'xyz' ? /^$/ : /line [12]\b/, text);
        assert.doesNotMatch(messages, /xyz/);
      }
});

test('a setting whose value is on the line after its colon is an error', () => {
  for (const value of ['a', '"a"']) assert.match(messagesOf(`Cache:\nDCACHE_ID:\n  ${value}`).join(), /line 2 is not/);
});

test('lines are counted across values that span several', () => {
  assert.match(messagesOf('A="a\n\nb"\n\nDCACHE_ID a').join(), /line 5 is not key=value/);
});

test('comments and placeholders may mention a setting', () => {
  assert.deepEqual(messagesOf(`# DCACHE_ID=a\nA=\${DCACHE_ID:-b} # DCACHE_ID=c\nB=$DCACHE_ID:1`), []);
});

test('a host, a user or a secret that begins like a setting appears in no warning', () => {
  for (const text of ['DCACHE_JOIN=dcache_1:9000', 'DB=postgres://dcache_user:x@db', 'A=dcache_xyz='])
    assert.deepEqual(messagesOf(text), [], text);
});
